using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Sends read and control requests after the queued mutations that they depend on.</summary>
internal sealed class OrderedRpc(RpcClient rpc, MutationQueue queue, InodeTable inodes)
{
    /// <summary>The replicas have all mutations.</summary>
    public bool IsFlushed => queue.IsEmpty;

    /// <summary>The replicas have all mutations of this file.</summary>
    public bool IsFlushedFor(FileHandle file) =>
        queue.IsEmpty || file.IsOfSnapshot() || inodes.LastMutationOf(file) < queue.First;

    /// <summary>The replicas have all mutations of what a lookup or a listing in this directory may return.</summary>
    public bool IsFlushedIn(FileHandle directory) => queue.IsEmpty || directory.IsOfSnapshot();

    public ValueTask FlushAsync() => queue.FlushAsync();

    /// <summary>A buffer for one of the requests below, each of which returns it to the pool.</summary>
    public OpBuffer Rent() => rpc.Rent();

    /// <summary>For a request that is not sent after all.</summary>
    public void Return(OpBuffer request) => rpc.Return(request);

    /// <summary>Sends a read request whose reply is not cached.</summary>
    /// <param name="body">Receives the reply's body.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<InvokeResult> ReadAsync(OpBuffer request, Memory<byte> body, CallToken? call,
        Delivery delivery = Delivery.Normal)
    {
        if (!(DependsOnOneFile(request.Op) ? IsFlushedFor(request.File) : IsFlushed))
        {
            await FlushAsync();
        }
        InvokeResult result = await rpc.InvokeAsync(request.Operation, readOnly: true, body, call, delivery);
        rpc.Return(request);
        return result;
    }

    /// <summary>Sends a control request: one that is ordered, but changes nothing that is cached.</summary>
    /// <param name="body">Receives the reply's body, if that is needed.</param>
    public async ValueTask<Errno> ControlAsync(OpBuffer request, Delivery delivery, byte[]? body = null)
    {
        // The heartbeat does not depend on any mutation.
        if (request.Op != FileOp.KeepOpen && !IsFlushed)
        {
            await FlushAsync();
        }
        InvokeResult result =
            await rpc.InvokeAsync(request.Operation, readOnly: false, body ?? request.Body, call: null, delivery);
        rpc.Return(request);
        return result.Status;
    }

    /// <summary>Sends all locks on one file, ahead of the queue: only a change of them needs a flush.</summary>
    public async ValueTask<LockReply> SetLocksAsync(OpBuffer request)
    {
        InvokeResult result =
            await rpc.InvokeAsync(request.Operation, readOnly: false, request.Body, call: null, Delivery.Priority);
        var reply = LockReply.Read(result.Status, request.Result(result));
        rpc.Return(request);
        return reply;
    }

    private static bool DependsOnOneFile(FileOp op) => op is FileOp.Read or FileOp.Access or FileOp.GetLocks
        or FileOp.GetExtended or FileOp.ListExtended or FileOp.Seek or FileOp.MapChunks or FileOp.ReadMasked;
}
