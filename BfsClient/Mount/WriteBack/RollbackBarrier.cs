using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// A power failure may have made a batch late. Then the batch must destroy nothing, and its losses must not stop the
/// mount. Only a durable reply is certain to follow the report of that rollback.
/// </summary>
internal sealed class RollbackBarrier(IRpcInvoker inner, Credentials self)
{
    // The last mutation whose refusal preceded a durable request.
    private long _checkedThrough;

    /// <summary>Waits until a rollback that preceded the refusal of a batch has been reported.</summary>
    /// <param name="last">The batch's last mutation.</param>
    /// <param name="lastAnswered">The last mutation that has a reply. Their batches share one disk write.</param>
    public async ValueTask PassAsync(long last, long lastAnswered)
    {
        if (last > _checkedThrough)
        {
            _checkedThrough = lastAnswered;
            await inner.InvokeAsync(EncodeFsync(), readOnly: false, new byte[FileLimits.MaxTransferBytes], call: null,
                Delivery.Durable | Delivery.NoRecall);
        }
    }

    private byte[] EncodeFsync()
    {
        byte[] operation = new byte[self.EncodedBytes + FileHandle.SizeBytes];
        WireWriter writer = new(operation);
        self.Write(ref writer, FileOp.Fsync);
        writer.Handle(FileHandle.Root);
        return operation;
    }
}
