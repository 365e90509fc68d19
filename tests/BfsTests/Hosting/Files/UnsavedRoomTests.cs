using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting.Files;

/// <summary>During a save, writers are paced long before checkpoints are held back, which stops everybody.</summary>
public sealed class UnsavedRoomTests
{
    private const int SaveAfterBytes = 16 * PagedState.PageBytes;

    [Theory]
    [InlineData(false, 4)]
    [InlineData(true, 6)]
    public void Credit_ends_before_checkpoints_wait_for_a_save(bool logGrows, int thresholds)
    {
        using var directory = new TempDirectory();
        using var cluster = new InMemoryCluster(config => config with { Durability = Durability.Disk });
        var host = new StorageHost(SystemStorage.Instance, directory.Path, () => 1L << 40, SaveAfterBytes);
        // Nothing that is posted runs, so a save never ends.
        using var storage = new NoRepStorage(host, cluster.Config, NullLogger.Instance, _ => { });
        ((VoteLogFile)storage.Saver.Votes!).Sync();
        long dirty = 0, logged = 0;
        while (dirty <= SaveAfterBytes)
        {
            Modify();
        }
        Assert.Equal(long.MaxValue, storage.Saver.UnsavedRoomBytes());
        storage.OnSecond(executed: 1);
        Assert.InRange(storage.Saver.UnsavedRoomBytes(), 1, 4 * SaveAfterBytes);

        Action write = logGrows ? Log : Modify;
        while (storage.Saver.UnsavedRoomBytes() > 0 && !storage.Saver.MustWaitForSave())
        {
            write();
        }
        Assert.Equal(thresholds, (Math.Max(dirty, logged) + PagedState.PageBytes) / SaveAfterBytes);
        while (!storage.Saver.MustWaitForSave())
        {
            write();
        }
        Assert.Equal(8, (Math.Max(dirty, logged) + PagedState.PageBytes) / SaveAfterBytes);

        void Modify()
        {
            storage.Pages.Window(0, storage.Pages.SizeBytes).Modify(dirty, 1)[0] = 1;
            dirty += PagedState.PageBytes;
        }

        void Log()
        {
            storage.Saver.Votes!.Reserve(PagedState.PageBytes).Fill(1);
            storage.Saver.Votes.Append();
            logged = storage.Saver.Votes.Bytes;
        }
    }

    [Fact]
    public void Cleared_pages_end_large_steps_first_then_credit_and_then_checkpoints()
    {
        const int Pages = 300;
        using var directory = new TempDirectory();
        using StateFile file = StateFile.Open(directory.Path, Pages * PagedState.PageBytes);
        file.State.Modify(0, Pages * PagedState.PageBytes).Fill(1);
        file.State.TakeCheckpoint(new SeqNum(1));
        file.Save(new SeqNum(1));
        var host = new StorageHost(SystemStorage.Instance, directory.Path, () => 1L << 40, PagedState.PageBytes);
        var space = new SpaceWatch(host, file, votes: null, libraryBytes: 0);
        long cleared = 0;

        Assert.Equal(1, ClearUntil(() => space.HasSpaceToReturn));
        Assert.Equal(64, ClearUntil(() => !space.HasRoomForLargeStep));
        Assert.Equal(128, ClearUntil(() => space.UnsavedRoomBytes <= 0));
        Assert.Equal(257, ClearUntil(() => space.NeedsBackpressure));

        long ClearUntil(Func<bool> isReached)
        {
            for (; cleared < Pages && !isReached(); cleared++)
            {
                file.State.ClearPage(cleared * PagedState.PageBytes);
            }
            return cleared;
        }
    }
}
