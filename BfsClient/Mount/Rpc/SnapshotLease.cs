using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// The lease of a snapshot's mount. A snapshot cannot change, so any reply from it confirms all that is cached. The
/// replicas promise nothing, and so no writer waits for this mount to acknowledge an invalidation.
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class SnapshotLease(IRpcInvoker inner, Func<long> nowMicros) : IRpcInvoker, ICacheLease
{
    /// <summary>For this long a snapshot is still served from the cache after its deletion.</summary>
    private const long TermMicros = 1_000_000;

    private long _untilMicros = long.MinValue;

    public EventQueue<long> Breaks { get; } = new();

    public long TakeStamp() => 0;

    public bool Holds(uint part, long stamp) => new FileHandle(part, 0).IsOfSnapshot() && nowMicros() < _untilMicros;

    public int Outstanding => inner.Outstanding;

    public void CancelQueued(CallToken call) => inner.CancelQueued(call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        bool readsFile = (FileOp)new WireReader(operation.Span).U16()
            is FileOp.Lookup or FileOp.GetAttr or FileOp.Open or FileOp.Read or FileOp.Readdir or FileOp.Readlink
            or FileOp.MapChunks;
        InvokeResult result = await inner.InvokeAsync(operation, readOnly, body, call, delivery);
        if (readsFile && result.Status is Errno.Ok or Errno.ENOENT)
        {
            _untilMicros = nowMicros() + TermMicros;
        }
        return result with { IsLeased = readsFile };
    }
}
