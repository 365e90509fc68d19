using BfsCore;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline;

/// <summary>
/// Finds the setting "data" that a cluster was founded with, if its file is lost. The state does not have it, but each
/// Reserve and Attach depends on it, so the log is executed with each value, and the results are compared.
/// </summary>
/// <param name="imageNanos">The agreed time of the state before the log.</param>
internal sealed class DataGuess(ClusterConfig config, long imageNanos, FragmentSources fragments)
{
    public static IEnumerable<DataLayout> LayoutsOf(ClusterConfig config) =>
        Enum.GetValues<DataLayout>().Where(layout => (config with { Data = layout }).DataProblem is null);

    /// <summary>How well the result of an execution fits the evidence: the greater, the better.</summary>
    /// <returns>
    /// Whether the checkpoints have the logged digests; how many new chunks have their labels on disk; how many there
    /// are; and whether the last reservation before the log was of this layout.
    /// </returns>
    public (bool, long, long, bool) FitOf(DataLayout layout, LogExecution execution, Volume volume)
    {
        (long found, long attached) = (0, 0);
        SlotState last = default;
        foreach (SlotState slot in SavedChunks.SlotsOf(volume).Where(slot => slot.Use != SlotUse.Free))
        {
            if (slot.ReservedNanos <= imageNanos)
            {
                last = slot.ReservedNanos > last.ReservedNanos ? slot : last;
            }
            else if (SavedChunks.IsAttached(slot))
            {
                attached++;
                if (fragments.ReadLabel(slot.Chunk) is not null)
                {
                    found++;
                }
            }
        }
        return (execution.Diverged is null, found, attached,
            last.Chunk.DataFragments == (config with { Data = layout }).DataFragments);
    }
}
