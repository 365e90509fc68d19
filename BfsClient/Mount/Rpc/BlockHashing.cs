using BfsCore;
using BfsCore.Hosting;
using BfsCore.State;

namespace BfsClient.Mount.Rpc;

/// <summary>Hashes a bulk operation's blocks on another thread, or on the loop's if none is free.</summary>
internal static class BlockHashing
{
    /// <summary>
    /// After this the loop's thread does the hashing. All pool threads may be invalidating pages, and so waiting for
    /// calls that are queued behind this operation.
    /// </summary>
    private static readonly TimeSpan s_maxWaitForThread = TimeSpan.FromMilliseconds(20);

    /// <summary>The loop wakes up when the task has ended.</summary>
    public static Task<Digest[]> Start(EventLoop loop, ReadOnlyMemory<byte> operation, TaskScheduler pool)
    {
        TaskCompletionSource<Digest[]> hashed = new();
        bool isTaken = false;
        _ = Task.Factory.StartNew(Hash, CancellationToken.None, TaskCreationOptions.None, pool);
        loop.AddTimer(s_maxWaitForThread, Hash);
        return hashed.Task;

        void Hash()
        {
            if (!Interlocked.Exchange(ref isTaken, true))
            {
                var blocks = new Digest[ContentDigest.BlocksIn(operation.Length)];
                ContentDigest.DigestBlocks(operation.Span, blocks);
                hashed.SetResult(blocks);
                loop.Post(() => { });
            }
        }
    }
}
