using System.Buffers;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Hides power failures of the replicas from all that is sent outside the queue (docs/internals/client-cache.md,
/// "Power failures"). An operation that changes anything is a durable request, so no failure undoes it after its reply.
/// And no operation executes while the replicas lack a change that the queue has completed.
/// </summary>
internal sealed class DurableInvoker(IRpcInvoker inner, KeptChanges kept) : IRpcInvoker
{
    public int Outstanding => inner.Outstanding;

    public void CancelQueued(CallToken call) => inner.CancelQueued(call);

    public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        if (!readOnly && !MayBeUndone((FileOp)new WireReader(operation.Span).U16()))
        {
            delivery |= Delivery.Durable;
        }
        return kept.IsEmpty ? inner.InvokeAsync(operation, readOnly, body, call, delivery)
            : InvokeAfterKeptAsync(operation, readOnly, body, call, delivery);
    }

    /// <summary>
    /// These need not be durable, because no program relies on their effect. If a reservation is undone, the chunk's
    /// data goes to pages.
    /// </summary>
    private static bool MayBeUndone(FileOp op) => op is FileOp.Statfs or FileOp.Reserve;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<InvokeResult> InvokeAfterKeptAsync(ReadOnlyMemory<byte> operation, bool readOnly,
        Memory<byte> body, CallToken? call, Delivery delivery)
    {
        while (!kept.IsEmpty)
        {
            uint count = kept.Executed;
            byte[] counted = ArrayPool<byte>.Shared.Rent(operation.Length + sizeof(uint));
            int length = CountedOperation.Write(operation.Span, count, counted);
            InvokeResult result = await inner.InvokeAsync(counted.AsMemory(0, length), readOnly, body, call, delivery);
            ArrayPool<byte>.Shared.Return(counted);
            if (result.Status != Errno.EOUTOFTURN)
            {
                if (result.Status == Errno.Ok && !readOnly && (delivery & Delivery.Durable) != 0)
                {
                    kept.MarkDurable(count);
                }
                return result;
            }
            if (!kept.AreDurable(count))
            {
                await kept.Gaps.PostAsync(default);
            }
        }
        return await inner.InvokeAsync(operation, readOnly, body, call, delivery);
    }
}
