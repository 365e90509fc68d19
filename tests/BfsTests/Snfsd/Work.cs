using BfsCore;
using BfsCore.State;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>The cost of a request, the same on every machine.</summary>
/// <param name="Reads">How often it read an inode or a block.</param>
/// <param name="Dirtied">Pages that it changed.</param>
internal readonly record struct Work(long Reads, long Dirtied)
{
    public static Work Of(TestVolume volume, Action request) => Of(volume.Pages, volume.Service.Volume, request);

    public static Work Of(PagedState pages, Volume volume, Action request)
    {
        Checkpoint(pages);
        long before = volume.InodeReads + volume.BlockReads;
        request();
        return new Work(volume.InodeReads + volume.BlockReads - before, pages.ModifiedPagesInEpoch);
    }

    /// <returns>The digest of the state.</returns>
    public static Digest Checkpoint(PagedState pages)
    {
        var next = new SeqNum(pages.LastCheckpoint.Value + 1);
        pages.TakeCheckpoint(next);
        pages.DiscardBefore(next);
        return pages.CheckpointDigest(next);
    }

    public void AssertAtMost(long reads, long dirtied) =>
        Assert.True(Reads <= reads && Dirtied <= dirtied, $"{this}, but at most {reads} and {dirtied}");
}
