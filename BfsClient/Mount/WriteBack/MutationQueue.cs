using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The write-back queue of mutations under the delegation. The replicas execute them in queue order. Several batches
/// are in flight at a time; what is added meanwhile coalesces into the next.
/// </summary>
/// <param name="self">The credentials of the batches; each mutation has its own.</param>
internal sealed class MutationQueue(RpcClient rpc, Credentials self, Action<TimeSpan, Action> after)
{
    /// <summary>How long a mutation is delayed so that others can join its batch, unless it is flushed.</summary>
    private static readonly TimeSpan s_coalesceTime = TimeSpan.FromMilliseconds(5);

    /// <summary>A group commit stops waiting when no fsync has joined it for this long.</summary>
    private static readonly TimeSpan s_groupCommitWindow = TimeSpan.FromMicroseconds(500);

    private const int MaxInFlight = 8;

    /// <summary>Backpressure: beyond these bounds a mutation waits until the first batch has its result.</summary>
    private const int MaxBatches = 16;
    private const int MaxMutations = 8 * FileLimits.MaxChanges;

    /// <summary>How often a batch is resent before it waits for all earlier ones.</summary>
    private const int MaxRetries = 3;

    /// <summary>A sync is handed on to at most this many later batches.</summary>
    private const int MaxHandOffs = 4;

    private readonly byte[] _head = self.Encode(FileOp.Changes);
    private readonly Queue<MutationBatch> _batches = new();
    private readonly Stack<MutationBatch> _pool = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly BackgroundWork _work = new();
    private readonly RollbackBarrier _barrier = new(rpc, self);

    // The last batch, and whether it still takes mutations.
    private MutationBatch? _last;
    private bool _isCoalescing;

    private readonly Queue<MutationBatch> _toSend = new();
    private int _inFlight;

    // The last mutation that is known to be durable.
    private long _lastDurable;

    // How many syncs were waiting when the last durable batch ended.
    private int _groupSize;

    // Mutations sent under the current delegation.
    private ulong _sent;

    // When that was granted or last extended, on the agreed clock.
    private long _grantedNanos;

    public LossGuard Guard { get; } = new();

    public EventQueue<Mismatch> Mismatches { get; } = new();

    /// <summary>Posted when a batch is resent as late: it may follow other mounts' mutations.</summary>
    public EventQueue<Unit> LateBatches { get; } = new();

    /// <summary>All mutations have their results.</summary>
    public bool IsEmpty => _batches.Count == 0;

    /// <summary>
    /// The number of the first mutation without a result; <see cref="long.MaxValue"/> if there is none.
    /// </summary>
    public long First => _batches.TryPeek(out MutationBatch? batch) ? batch.First : long.MaxValue;

    /// <summary>Mutations without a result.</summary>
    public int Count { get; private set; }

    /// <summary>A lower bound on the drive's free blocks, from the last result.</summary>
    public ulong BlocksAvailable { get; private set; }

    /// <summary>No mutation outside the queue has followed that result.</summary>
    public bool KnowsBlocksAvailable { get; private set; }

    /// <param name="number">Later mutations have higher ones.</param>
    /// <param name="timeNanos">Its change time.</param>
    /// <param name="created">The reserved inode that it uses; zero if none.</param>
    /// <param name="mutation">With its predicted result. It is encoded at once.</param>
    /// <param name="awaited">Receives the outcome if it was not predicted.</param>
    public void Add(long number, long timeNanos, FileHandle created, Mutation mutation, AwaitedMutation? awaited = null)
    {
        if (!_isCoalescing || !_last!.TryAdd(number, timeNanos, created, mutation, awaited))
        {
            BeginBatch();
            bool fits = _last!.TryAdd(number, timeNanos, created, mutation, awaited);
            BfsAssert.That(fits);
        }
        Count++;
        Send();
    }

    /// <summary>Queues a mutation that was not predicted, and waits for its result.</summary>
    public async ValueTask<(Errno Status, bool IsLeased)> AddAndWaitAsync(long number, long timeNanos,
        Mutation mutation)
    {
        AwaitedMutation awaited = new();
        Add(number, timeNanos, created: default, mutation, awaited);
        await FlushAsync();
        return (awaited.Status, awaited.IsLeased);
    }

    private void BeginBatch()
    {
        if (!_pool.TryPop(out MutationBatch? batch))
        {
            batch = new MutationBatch(_head);
        }
        if (_isCoalescing && _last is { IsDurable: true, IsLate: false, HandOffs: < MaxHandOffs })
        {
            // Concurrent syncs that do not fit in one batch can still share one disk write.
            batch.TakeOverWaiters(_last);
        }
        _batches.Enqueue(batch);
        (_last, _isCoalescing) = (batch, true);
        long generation = batch.Generation;
        after(s_coalesceTime, () =>
        {
            batch.IsLate |= batch.Generation == generation;
            MarkDue(batch, generation);
        });
    }

    /// <summary>A delegation begins: nothing has been sent under it.</summary>
    /// <param name="grantedNanos">When it was granted, on the agreed clock.</param>
    public void Begin(long grantedNanos)
    {
        BfsAssert.That(IsEmpty);
        (_sent, _grantedNanos) = (0, grantedNanos);
    }

    /// <summary>
    /// The delegation was still held at this time. Others' earlier changes to the inodes that it gained then are known
    /// here, so they must not count against late mutations.
    /// </summary>
    public void NoteExtended(long grantedNanos) => _grantedNanos = grantedNanos;

    /// <summary>
    /// The grant may be undone, so its time says nothing about what others changed since: late mutations are refused
    /// for every file that another mount changed last.
    /// </summary>
    public void NoteRollback()
    {
        _grantedNanos = 0;
        Guard.NoteRollback();
    }

    /// <summary>A result has reported the free blocks.</summary>
    public void NoteAvailable(ulong blocks) => (BlocksAvailable, KnowsBlocksAvailable) = (blocks, true);

    /// <summary>A mutation outside the queue has taken at most this many blocks.</summary>
    public void NoteTaken(ulong blocks) =>
        (BlocksAvailable, KnowsBlocksAvailable) = (BlocksAvailable - Math.Min(blocks, BlocksAvailable), false);

    private bool HasCapacity => _batches.Count <= MaxBatches && Count <= MaxMutations;

    /// <summary>Backpressure: waits until the queue is within its bounds.</summary>
    public ValueTask ThrottleAsync()
    {
        if (HasCapacity)
        {
            return default;
        }
        var signal = Signal.Rent();
        _throttled.Enqueue(signal);
        return signal.Task;
    }

    /// <summary>Sends all queued mutations, and waits for their results.</summary>
    public ValueTask FlushAsync()
    {
        if (IsEmpty)
        {
            return default;
        }
        var signal = Signal.Rent();
        ValueTask done = signal.Task;
        _last!.Waiters.Add(signal);
        MarkDue(_last, _last.Generation);
        return done;
    }

    /// <summary>A flush whose last batch is a durable request, unless it was sent already.</summary>
    /// <returns>Whether the mutations are durable.</returns>
    public async ValueTask<bool> SyncAsync()
    {
        if (IsEmpty)
        {
            return false;
        }
        long last = _last!.Last;
        _last.IsDurable |= !_last.IsInFlight;
        await FlushAsync();
        return _lastDurable >= last;
    }

    private void MarkDue(MutationBatch batch, long generation)
    {
        if (batch.Generation == generation)
        {
            batch.IsDue = true;
            Send();
        }
    }

    /// <summary>Group commit: fsyncs that arrive during a durable batch share the next one.</summary>
    private bool WaitsForDurableBatch(MutationBatch batch) =>
        batch is { IsDurable: true, IsLate: false } && _batches.Any(b => b is { IsDurable: true, IsInFlight: true });

    /// <summary>
    /// Programs that shared a group commit sync again together, and one disk write for all takes no longer than for
    /// some.
    /// </summary>
    private bool WaitsForGroupCommit(MutationBatch batch)
    {
        if (batch is not { IsDurable: true, IsLate: false } || CountSyncWaiters() >= _groupSize)
        {
            return false;
        }
        if (!batch.WaitsForGroup)
        {
            batch.WaitsForGroup = true;
            ArmGroupCommitTimer(batch, batch.Generation);
        }
        return true;
    }

    private void ArmGroupCommitTimer(MutationBatch batch, long generation)
    {
        int waiting = batch.Waiters.Count;
        after(s_groupCommitWindow, () =>
        {
            if (batch.Generation != generation || batch.IsInFlight)
            {
                return;
            }
            if (batch.Waiters.Count > waiting)
            {
                ArmGroupCommitTimer(batch, generation);
                return;
            }
            batch.IsLate = true;
            Send();
        });
    }

    private int CountSyncWaiters() => _batches.Sum(b => b.IsDurable ? b.Waiters.Count : 0);

    private void Send()
    {
        foreach (MutationBatch batch in _batches)
        {
            if (batch.Retries > 0 || _barrier.IsWaiting)
            {
                // New batches would overtake the resent ones endlessly, or follow a loss that is not settled yet.
                break;
            }
            if (batch.IsInFlight)
            {
                continue;
            }
            // Only the last batch can still coalesce.
            bool isDue = batch != _last || batch.IsFull
                || (batch.IsDue && !WaitsForDurableBatch(batch) && !WaitsForGroupCommit(batch));
            if (_inFlight == MaxInFlight || !isDue)
            {
                break;
            }
            _isCoalescing &= batch != _last;
            batch.Before = _sent;
            _sent += (ulong)batch.Count;
            batch.IsInFlight = true;
            _inFlight++;
            _toSend.Enqueue(batch);
        }
        while (_toSend.TryDequeue(out MutationBatch? next))
        {
            _work.Start(SendAsync(next));
        }
    }

    private static Delivery DeliveryOf(MutationBatch batch)
    {
        if (batch.IsDurable)
        {
            return Delivery.Durable;
        }
        return batch.Waiters.Count > 0 ? Delivery.Normal : Delivery.Background;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(MutationBatch batch)
    {
        batch.MayOvertake = batch != _batches.Peek();
        // Without some of its mutations a batch is out of turn.
        InvokeResult reply = batch.HasBlocked(Guard) ? new InvokeResult(Errno.EAGAIN, 0)
            : await InvokeAsync(batch, batch.Count, DeliveryOf(batch));
        if (reply.Status == Errno.EAGAIN && ++batch.Retries <= MaxRetries && batch.MayOvertake && !_barrier.IsWaiting)
        {
            // The batch that it overtook arrives meanwhile.
            _work.Start(SendAsync(batch));
            return;
        }
        if (reply.Status != Errno.EAGAIN)
        {
            _barrier.NoteExecutedInTurn();
        }
        batch.Result = reply;
        SettleInOrder();
    }

    /// <summary>Sends the first so many unsettled mutations.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<InvokeResult> InvokeAsync(MutationBatch batch, int count, Delivery delivery)
    {
        InvokeResult reply =
            await rpc.InvokeAsync(batch.OperationOf(count), readOnly: false, batch.Body, call: null, delivery);
        // EAGAIN loses nothing yet, and after EIO the barrier would fail too.
        if (reply.Status is not (Errno.EAGAIN or Errno.EIO) && batch.WouldStop(reply, count, Guard))
        {
            await _barrier.PassAsync();
        }
        return reply;
    }

    private void SettleInOrder()
    {
        while (_batches.TryPeek(out MutationBatch? first) && first.Result is { } result)
        {
            if (result.Status != Errno.EAGAIN)
            {
                Settle(first);
                continue;
            }
            // A batch in flight would be in turn after the late one, and execute whatever that has lost.
            if (!_batches.Any(batch => batch is { IsInFlight: true, Result: null }))
            {
                first.Result = null;
                // Late requests wait for the disks, which a holder must not: its recall could expire meanwhile.
                _work.Start(first.MayOvertake ? SendAsync(first) : SendLateAsync(first));
            }
            return;
        }
    }

    /// <summary>
    /// Resends a batch that was refused although all earlier ones had their results, as after the delegation's end. It
    /// is executed whatever the replicas' count, but not over what others have changed since the grant.
    /// </summary>
    private async ValueTask SendLateAsync(MutationBatch batch)
    {
        LateBatches.Post(default);
        bool hasPassed = await _barrier.PassOnceAsync(batch.Last, _batches.Last(sent => sent.IsInFlight).Last);
        batch.Result = hasPassed ? await SendPartsAsync(batch) : new InvokeResult(Errno.EIO, 0);
        SettleInOrder();
    }

    /// <returns>The result of the last part, which is not settled yet.</returns>
    private async ValueTask<InvokeResult> SendPartsAsync(MutationBatch batch)
    {
        while (true)
        {
            batch.CancelBlocked(Guard, Mismatches);
            if (batch.Unsettled == 0)
            {
                return new InvokeResult(Errno.ECANCELED, 0);
            }
            int count = batch.CountNextPart(Guard);
            bool isLast = count == batch.Unsettled;
            batch.Before = FileLimits.Late + (ulong)_grantedNanos;
            // No count stops the next late part if a power failure undoes this one, on which it may rely.
            bool isDurable = (isLast && batch.IsDurable) || !batch.OnlyRemoves(count);
            InvokeResult reply = await InvokeAsync(batch, count, isDurable ? Delivery.Durable : Delivery.Normal);
            if (isLast || reply.Status == Errno.EAGAIN)
            {
                return reply;
            }
            batch.Settle(reply, count, Guard, Mismatches);
        }
    }

    private void Settle(MutationBatch batch)
    {
        if (batch.IsDurable)
        {
            _groupSize = CountSyncWaiters();
        }
        _batches.Dequeue();
        _inFlight--;
        Count -= batch.Count;
        if (batch is { IsDurable: true, Result.Status: Errno.Ok })
        {
            _lastDurable = batch.Last;
        }
        if (batch.Settle(batch.Result!.Value, batch.Unsettled, Guard, Mismatches) is { } available)
        {
            NoteAvailable(available);
        }
        Send();
        Signal[] waiting = [.. batch.Waiters];
        batch.Clear();
        _pool.Push(batch);
        foreach (Signal signal in waiting)
        {
            signal.Set();
        }
        while (HasCapacity && _throttled.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }
}
