using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// A power failure may be why the replicas refuse a batch or a mutation. Then what follows must destroy nothing, and
/// the losses must not stop the mount. Only a durable reply is certain to follow the report of that rollback.
/// </summary>
internal sealed class RollbackBarrier(RpcClient rpc, Credentials self)
{
    private int _waiting;

    // The last mutation whose refusal preceded a durable request.
    private long _checkedThrough;

    public bool IsWaiting => _waiting > 0;

    /// <summary>Waits until each rollback that preceded a reply so far has been reported.</summary>
    /// <returns>False if the mount is evicted, or its key is superseded.</returns>
    public async ValueTask<bool> PassAsync()
    {
        _waiting++;
        Errno status = await rpc.FsyncAsync(self, FileHandle.Root, Delivery.Durable | Delivery.NoRecall);
        _waiting--;
        return status != Errno.EIO;
    }

    /// <summary>Like <see cref="PassAsync"/>, but batches that were refused together share one disk write.</summary>
    /// <param name="last">The batch's last mutation.</param>
    /// <param name="lastAnswered">The last mutation that has a reply.</param>
    public async ValueTask<bool> PassOnceAsync(long last, long lastAnswered)
    {
        if (last > _checkedThrough && await PassAsync())
        {
            _checkedThrough = lastAnswered;
        }
        return last <= _checkedThrough;
    }

    /// <summary>A power failure may undo that batch, so later refusals cannot share an earlier barrier.</summary>
    public void NoteExecutedInTurn() => _checkedThrough = 0;
}
