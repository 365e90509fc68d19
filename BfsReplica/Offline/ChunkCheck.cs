using BfsDrive.Chunks;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline;

/// <summary>A check counts each chunk once. A rescue counts it for each file, and calls none damaged.</summary>
/// <param name="MissingBytes">The content of the missing chunks; in a rescue, what was written as zeros.</param>
/// <param name="DataFragments">The most of any chunk; 0 if there is no chunk.</param>
internal readonly record struct ChunkCounts(long Intact, long Damaged, long Missing, long MissingBytes,
    int DataFragments)
{
    public ChunkCounts Add(in ChunkId chunk, FragmentCondition condition, int missingBytes)
    {
        ChunkCounts next = this with { DataFragments = Math.Max(DataFragments, chunk.DataFragments) };
        return condition switch
        {
            FragmentCondition.Intact => next with { Intact = Intact + 1 },
            FragmentCondition.Damaged => next with { Damaged = Damaged + 1 },
            _ => next with { Missing = Missing + 1, MissingBytes = MissingBytes + missingBytes },
        };
    }
}

/// <summary>Verifies a directory's fragment of every attached chunk, on all cores.</summary>
internal sealed class ChunkCheck
{
    /// <summary>Guards the volume and the results.</summary>
    private readonly Lock _lock = new();

    public ChunkCheck(Volume volume, SavedFragments fragments, bool isRunning, Workspace workspace, Progress progress)
    {
        DamagedSlots = new LargeSet(workspace);
        var attached = new LargeSet(workspace);
        long bytes = 0;
        foreach (SlotState slot in SavedChunks.SlotsOf(volume).Where(slot => SavedChunks.IsAttached(slot)))
        {
            attached.Add(slot.Chunk.Slot);
            bytes += slot.Chunk.Shape.DiskBytes;
        }
        progress.Begin("verifying the chunks", bytes);
        Cores.ForEach(attached, number =>
        {
            SlotState slot = StateOf(volume, number);
            Record(slot.Chunk, fragments.Check(slot, isRunning));
            progress.Advance(slot.Chunk.Shape.DiskBytes);
        });
    }

    public ChunkCounts Totals { get; private set; }

    public LargeSet DamagedSlots { get; }

    private SlotState StateOf(Volume volume, long slot)
    {
        lock (_lock)
        {
            return volume.Chunks.StateOf((uint)slot);
        }
    }

    private void Record(in ChunkId chunk, FragmentCondition condition)
    {
        lock (_lock)
        {
            Totals = Totals.Add(chunk, condition, chunk.Bytes);
            if (condition == FragmentCondition.Damaged)
            {
                DamagedSlots.Add(chunk.Slot);
            }
        }
    }
}
