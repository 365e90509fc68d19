using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Messages;
using BfsCore.State;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>Operations whose blocks are hashed on other threads.</summary>
public sealed class HashingQueueTests : IDisposable
{
    private readonly LoopMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Fact]
    public void Hashed_operations_keep_their_order_and_only_priority_operations_pass_them()
    {
        TestInvoker invoker = _mount.Invoker;
        invoker.Held = true;
        TaskCompletionSource<Digest[]> first = new();
        Invoke(invoker, first.Task);
        Invoke(invoker, Task.FromResult(new Digest[2]));
        Invoke(invoker, hashing: null);
        invoker.Flush();
        Assert.Empty(invoker.BlockCounts);

        Invoke(invoker, hashing: null, delivery: Delivery.Priority);
        first.SetResult(new Digest[1]);
        invoker.Flush();
        Assert.Equal([0, 1, 2, 0], invoker.BlockCounts);
    }

    [Fact]
    public void A_cancelled_operation_leaves_no_digests_to_the_next()
    {
        TestInvoker invoker = _mount.Invoker;
        invoker.Held = true;
        CallToken call = new();
        Task<InvokeResult> cancelled = Invoke(invoker, new TaskCompletionSource<Digest[]>().Task, call);
        invoker.CancelQueued(call);
        Assert.True(cancelled.IsCompletedSuccessfully);

        Invoke(invoker, hashing: null);
        invoker.Flush();
        Assert.Equal([0], invoker.BlockCounts);
    }

    [Fact]
    public async Task The_loop_hashes_when_no_thread_is_free()
    {
        byte[] operation = new byte[100 * ContentDigest.BlockBytes];
        new Random(1).NextBytes(operation);
        var expected = new Digest[ContentDigest.BlocksIn(operation.Length)];
        ContentDigest.DigestBlocks(operation, expected);

        Task<Digest[]> hashing = BlockHashing.Start(_mount.Loop, operation, new BlockedPool());
        for (int i = 0; !hashing.IsCompleted; i++)
        {
            Assert.InRange(i, 0, 10);
            _mount.Loop.RunOnce();
        }
        Assert.Equal(expected, await hashing);
        Assert.Equal(expected, await BlockHashing.Start(_mount.Loop, operation, TaskScheduler.Default));
    }

    [Fact]
    public void A_request_s_digest_can_be_made_from_its_blocks()
    {
        byte[] operation = new byte[(100 * ContentDigest.BlockBytes) + 29];
        new Random(1).NextBytes(operation);
        var format = MessageFormat.Macs(4);
        byte[] message = new byte[Request.SizeFor(operation.Length, format)];
        _ = Request.Write(message, format, new ClientId(1024), 0, false, 5, 6, 0, RequestFlags.None, operation,
            withDigest: false);
        var blocks = new Digest[100];
        ContentDigest.DigestBlocks(operation, blocks);

        Request.WriteDigest(message, operation.Length, blocks);
        Assert.True(Request.TryParse(message, format, out Request request) && request.DigestIsRight());
    }

    private static Task<InvokeResult> Invoke(TestInvoker invoker, Task<Digest[]>? hashing, CallToken? call = null,
        Delivery delivery = Delivery.Normal)
    {
        invoker.Hashing = hashing;
        byte[] operation = [(byte)FileOp.Write];
        return ((IRpcInvoker)invoker).InvokeAsync(operation, readOnly: false, default, call, delivery).AsTask();
    }

    private sealed class BlockedPool : TaskScheduler
    {
        protected override void QueueTask(Task task)
        {
        }

        protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

        protected override IEnumerable<Task> GetScheduledTasks() => [];
    }
}
