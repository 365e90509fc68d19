using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>Sends the file protocol's operations, and pools the buffers that they are encoded in.</summary>
internal sealed class RpcClient(IRpcInvoker invoker) : IRpcInvoker
{
    private readonly Stack<OpBuffer> _buffers = new();

    public int Outstanding => invoker.Outstanding;

    public OpBuffer Rent() => _buffers.TryPop(out OpBuffer? buffer) ? buffer : new OpBuffer();

    public void Return(OpBuffer buffer) => _buffers.Push(buffer);

    public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal) =>
        invoker.InvokeAsync(operation, readOnly, body, call, delivery);

    /// <summary>Sends an Fsync at once, whatever mutations are queued.</summary>
    public async ValueTask<Errno> FsyncAsync(Credentials cred, FileHandle file, Delivery delivery)
    {
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Fsync, cred, file);
        InvokeResult result =
            await InvokeAsync(buffer.Written(writer).Operation, readOnly: false, buffer.Body, call: null, delivery);
        Return(buffer);
        return result.Status;
    }

    public void CancelQueued(CallToken call) => invoker.CancelQueued(call);
}
