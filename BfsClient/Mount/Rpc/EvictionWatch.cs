using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// Fails every operation with EIO once the replicas have said that this mount is evicted. It sends nothing more.
/// </summary>
internal sealed class EvictionWatch(IRpcInvoker inner) : IRpcInvoker
{
    private bool _isEvicted;

    /// <summary>Posted once.</summary>
    public EventQueue<Unit> Evictions { get; } = new();

    public int Outstanding => inner.Outstanding;

    public void CancelQueued(CallToken call) => inner.CancelQueued(call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        if (_isEvicted)
        {
            return new InvokeResult(Errno.EIO, 0);
        }
        InvokeResult result = await inner.InvokeAsync(operation, readOnly, body, call, delivery);
        if (result.Status != Errno.EEVICTED)
        {
            return result;
        }
        if (!_isEvicted)
        {
            _isEvicted = true;
            Evictions.Post(default);
        }
        return new InvokeResult(Errno.EIO, 0);
    }
}
