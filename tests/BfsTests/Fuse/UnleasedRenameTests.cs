using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>A rename of names that are not cached invalidates everything but its directories' attributes.</summary>
public sealed class UnleasedRenameTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_directories_stay_leased_only_if_the_result_is(bool isLeased)
    {
        ClientCache cache = new(new Validity(new UnbrokenLease(), ttlMicros: 1, () => 0), new FailureLog(Assert.Fail),
            maxInodes: 16, maxDataBytes: 0);
        CacheUpdater updater = new(cache);
        FileAttributes directory = new() { Handle = FileHandle.Root, Mode = ModeBits.Directory, CtimeNanos = 1 };
        RenameMutation rename = new(new Credentials(0, 0, []), FileHandle.Root, [1], FileHandle.Root, [2],
            RenameFlags.None, new FilesInUse([], Expected: default));

        PendingMutation pending = updater.Begin(rename);
        rename.Result = new MutationResult(default, default, IsOrphaned: false, directory, directory);
        updater.End(pending, rename, Errno.Ok, isLeased);

        Assert.True(pending.First.TryGetValid(out _));
        Assert.Equal(isLeased, pending.First.TryGetLeased(out _));
    }

    /// <summary>A lease that is granted after a time without one keeps its stamp.</summary>
    private sealed class UnbrokenLease : ICacheLease
    {
        public EventQueue<long> Breaks { get; } = new();

        public long TakeStamp() => 0;

        public bool Holds(uint part, long stamp) => true;
    }
}
