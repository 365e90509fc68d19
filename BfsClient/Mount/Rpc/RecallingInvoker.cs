using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// Retries operations that are refused because another mount holds a delegation, and has that recalled
/// (docs/internals/client-cache.md, "Delegation").
/// </summary>
/// <param name="self">The credentials of recalls.</param>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class RecallingInvoker(IRpcInvoker inner, Credentials self, Func<long> nowMicros,
    Action<TimeSpan, Action> after) : IRpcInvoker
{
    /// <summary>
    /// Longer than the replicas wait for a dead holder. An operation that is still refused after this may be losing a
    /// race against new grants. It then recalls all delegations, which suspends grants.
    /// </summary>
    private const long StarvedMicros = (DelegationWire.SilenceSeconds + 1) * 1_000_000;

    /// <summary>With fewer retries in that time, the cause is slow replicas and not a race.</summary>
    private const int StarvedRetries = 3;

    private static readonly TimeSpan s_minBackoff = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan s_maxBackoff = TimeSpan.FromMilliseconds(32);

    private readonly byte[] _recallDrive = [.. self.Encode(FileOp.Recall), DelegationWire.Selective];
    private readonly byte[] _recallAll = self.Encode(FileOp.Recall);
    private Latch? _driveRecalled;
    private int _retrying;

    public bool IsRecalling => _retrying > 0;

    public int Outstanding => inner.Outstanding;

    public void CancelQueued(CallToken call) => inner.CancelQueued(call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        InvokeResult result = await inner.InvokeAsync(operation, readOnly, body, call, delivery);
        if (result.Status != Errno.EDELEGATED || (delivery & Delivery.NoRecall) != 0
            || (readOnly && (delivery & Delivery.Background) != 0))
        {
            return result;
        }
        _retrying++;
        try
        {
            if (readOnly)
            {
                // Only an ordered operation can recall the inodes that it needs.
                result = await inner.InvokeAsync(operation, readOnly: false, body, call, delivery);
            }
            return result.Status == Errno.EDELEGATED ? await RetryAsync(operation, body, call, delivery) : result;
        }
        finally
        {
            _retrying--;
        }
    }

    private static TimeSpan Longer(TimeSpan backoff) => backoff < s_maxBackoff ? 2 * backoff : backoff;

    private async ValueTask<InvokeResult> RetryAsync(ReadOnlyMemory<byte> operation, Memory<byte> body, CallToken? call,
        Delivery delivery)
    {
        long begunMicros = nowMicros();
        TimeSpan backoff = s_minBackoff;
        for (int retries = 0; ; retries++, backoff = Longer(backoff))
        {
            // A delegation of the whole drive ends only by a Recall, and the refusal does not say which kind it met.
            Errno error = retries >= StarvedRetries && nowMicros() - begunMicros > StarvedMicros
                ? await RecallAsync(_recallAll) : await RecallDriveAsync(call);
            InvokeResult result = error != Errno.Ok ? new InvokeResult(error, 0)
                : await inner.InvokeAsync(operation, readOnly: false, body, call, delivery);
            if (result.Status != Errno.EDELEGATED)
            {
                return result;
            }
            await Signal.After(after, backoff);
        }
    }

    /// <summary>Concurrent callers share one recall.</summary>
    private async ValueTask<Errno> RecallDriveAsync(CallToken? call)
    {
        if (_driveRecalled is not null)
        {
            await _driveRecalled.WaitAsync();
            return call is { Interrupted: true } ? Errno.EINTR : Errno.Ok;
        }
        Latch recalled = _driveRecalled = new Latch();
        Errno status = await RecallAsync(_recallDrive);
        // A waiter that resumes may be refused again, and then joins the next recall.
        _driveRecalled = null;
        recalled.Set();
        return status;
    }

    private async ValueTask<Errno> RecallAsync(byte[] recall)
    {
        for (TimeSpan backoff = s_minBackoff; ; backoff = Longer(backoff))
        {
            InvokeResult result =
                await inner.InvokeAsync(recall, readOnly: false, default, call: null, Delivery.Priority);
            if (result.Status != Errno.EDELEGATED)
            {
                return result.Status;
            }
            await Signal.After(after, backoff);
        }
    }
}
