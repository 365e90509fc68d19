using BfsCore;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsReplica.Succession;

/// <summary>
/// Writes the files of a new cluster's first checkpoint. It saves in steps, so that its memory is bounded.
/// </summary>
internal sealed class FirstState(string directory, ClusterConfig config) : IDisposable
{
    private const int PageBytes = PagedState.PageBytes;

    private readonly StateFile _file = StateFile.Open(directory, Replica.StateBytes(config));

    public ReplyTable Replies => new(Pages.Window(0, ReplyTable.SizeFor(config)), config);

    public StateRegion Region =>
        Pages.ServiceWindow(ReplyTable.SizeFor(config), config.ServiceStateBytes, config.LayoutBytes);

    private PagedState Pages => _file.State;

    /// <summary>Copies the pages of a region into another that is blank.</summary>
    /// <param name="next">The first page from a given one on that may not be blank; negative if there is none.</param>
    public void Fill(StateRegion target, StateRegion source, Func<long, long> next, Action<long> onBytes)
    {
        for (long page = next(0); page >= 0 && page < source.SizeBytes / PageBytes; page = next(page + 1))
        {
            ReadOnlySpan<byte> content = source.Read(page * PageBytes, PageBytes);
            if (content.ContainsAnyExcept((byte)0))
            {
                target.SetPage(page * PageBytes, content);
                SaveIfDue();
            }
            onBytes(PageBytes);
        }
    }

    /// <param name="finished">Another replica's first state, after its <see cref="Finish"/>.</param>
    public void CopyFrom(FirstState finished, Action<long> onBytes) => Fill(Pages.Window(0, Pages.SizeBytes),
        finished.Pages.Window(0, Pages.SizeBytes), finished.Pages.NextUsedPage, onBytes);

    /// <summary>Saves if much is unsaved. That invalidates all spans into the state.</summary>
    public void SaveIfDue()
    {
        if (_file.UnsavedBytes >= StateFile.LargeBytes)
        {
            Save(Pages.LastCheckpoint.Next, isLast: false);
        }
    }

    /// <returns>The digest of the state.</returns>
    public Digest Finish()
    {
        Save(Origin.Checkpoint, isLast: true);
        return Pages.CheckpointDigest(Origin.Checkpoint);
    }

    public void Dispose() => _file.Dispose();

    private void Save(SeqNum checkpoint, bool isLast)
    {
        Pages.TakeCheckpoint(checkpoint);
        Pages.DiscardBefore(checkpoint);
        _file.Save(checkpoint, cleanStop: isLast);
    }
}
