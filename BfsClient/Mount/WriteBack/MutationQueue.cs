using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The write-back queue of mutations under the delegation. The replicas execute them in queue order. Several batches
/// are in flight at a time; what is added meanwhile coalesces into the next. Executed mutations are kept until they are
/// durable. If the replicas refuse a batch or lack a kept change, the queue <em>recovers</em>: it stops, and hands all
/// that is not durable to the <see cref="LateDelivery"/>.
/// </summary>
internal sealed class MutationQueue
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

    /// <summary>Beyond this a mutation waits for the replicas' disks.</summary>
    private const int MaxKeptBytes = 32 << 20;

    private readonly IRpcInvoker _rpc;
    private readonly Credentials _self;
    private readonly KeptChanges _kept;
    private readonly LateDelivery _late;
    private readonly QueueWindow _window;
    private readonly Action<TimeSpan, Action> _after;
    private readonly Queue<MutationBatch> _batches = new();
    private readonly Stack<MutationBatch> _pool = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly BackgroundWork _work = new();

    // The last batch, and whether it still takes mutations.
    private MutationBatch? _last;
    private bool _isCoalescing;

    private readonly Queue<MutationBatch> _toSend = new();
    private int _inFlight;

    // The last mutation that is known to be durable.
    private long _lastDurable;

    // How many syncs were waiting when the last durable batch ended.
    private int _groupSize;

    // The bytes of the mutations without a result.
    private long _bytes;

    // The number that the replicas will give the next mutation that is sent.
    private uint _next;

    // When the delegation was granted or last extended, on the agreed clock.
    private long _grantedNanos;

    // Set when the recovery in progress has ended; null if there is none.
    private Latch? _recovered;
    private bool _isDelivering;

    /// <param name="rpc">Below the <see cref="DurableInvoker"/>.</param>
    /// <param name="self">The credentials of the batches; each mutation has its own.</param>
    /// <param name="nowMicros">A monotonic clock.</param>
    public MutationQueue(IRpcInvoker rpc, Credentials self, KeptChanges kept, LateDelivery late, Func<long> nowMicros,
        Action<TimeSpan, Action> after)
    {
        _rpc = rpc;
        _self = self;
        _kept = kept;
        _late = late;
        _window = new QueueWindow(nowMicros);
        _after = after;
        EventPump.Serve(kept.Gaps, _ => RecoverAsync());
        EventPump.Drain(kept.Syncs, _ => ResumeThrottled());
    }

    public EventQueue<Mismatch> Mismatches { get; } = new();

    /// <summary>Posted when a batch has executed, and its mutations are kept.</summary>
    public EventQueue<Unit> Executions { get; } = new();

    /// <summary>The replicas have all mutations, as far as this mount knows.</summary>
    public bool IsEmpty => _batches.Count == 0 && _recovered is null;

    /// <summary>The replicas' count is known, and no recovery is in progress.</summary>
    public bool IsOpen => _recovered is null && HasCount;

    public bool HasCount { get; private set; }

    /// <summary>
    /// The number of the first mutation that the replicas may lack; <see cref="long.MaxValue"/> if there is none.
    /// </summary>
    public long First => (_recovered, _batches.Count) switch
    {
        (not null, _) => 0,
        (_, 0) => long.MaxValue,
        _ => _batches.Peek().First,
    };

    /// <summary>Mutations without a result.</summary>
    public int Count { get; private set; }

    /// <summary>A lower bound on the drive's free blocks, from the last result.</summary>
    public ulong BlocksAvailable { get; private set; }

    /// <summary>No mutation outside the queue has followed that result.</summary>
    public bool KnowsBlocksAvailable { get; private set; }

    /// <summary>Encodes the mutation at once.</summary>
    public void Add(in QueuedMutation queued)
    {
        BfsAssert.That(IsOpen);
        int bytesBefore = _last?.Bytes ?? 0;
        if (!_isCoalescing || !_last!.TryAdd(queued))
        {
            BeginBatch();
            bytesBefore = 0;
            bool fits = _last!.TryAdd(queued);
            BfsAssert.That(fits);
        }
        _bytes += _last.Bytes - bytesBefore;
        Count++;
        Send();
    }

    /// <summary>Queues a mutation that was not predicted, and waits for its result.</summary>
    public async ValueTask<(Errno Status, bool IsLeased)> AddAndWaitAsync(QueuedMutation queued)
    {
        AwaitedMutation awaited = new();
        Add(queued with { Awaited = awaited });
        await FlushAsync();
        return (awaited.Status, awaited.IsLeased);
    }

    private void BeginBatch()
    {
        if (!_pool.TryPop(out MutationBatch? batch))
        {
            batch = new MutationBatch(_self);
        }
        if (_isCoalescing && _last is { IsDurable: true, IsOverdue: false, HandOffs: < MaxHandOffs })
        {
            // Move the waiting syncs to the new batch, so that both batches share one disk write.
            batch.TakeOverWaiters(_last);
        }
        _batches.Enqueue(batch);
        (_last, _isCoalescing) = (batch, true);
        long generation = batch.Generation;
        _after(s_coalesceTime, () =>
        {
            batch.IsOverdue |= batch.Generation == generation;
            MarkDue(batch, generation);
        });
    }

    /// <summary>
    /// Asks the replicas for their count of this client's changes, and delivers what earlier mounts have saved. A
    /// delegation needs that count.
    /// </summary>
    /// <returns>Whether no saved change is left.</returns>
    public async ValueTask<bool> OpenAsync()
    {
        BfsAssert.That(IsEmpty && _kept.IsEmpty);
        Restart(await _late.DeliverSavedAsync());
        return !_late.HasPending;
    }

    /// <summary>
    /// Records a time, on the agreed clock, at which the delegation was held. This mount knew all earlier changes to
    /// the covered inodes, so those do not conflict with late mutations.
    /// </summary>
    public void NoteGranted(long grantedNanos) => _grantedNanos = grantedNanos;

    /// <summary>Sends a small ordered request that waits for nothing, not even for a recovery.</summary>
    public async ValueTask ShowLifeAsync() => await _rpc.InvokeAsync(_self.Encode(FileOp.CountChanges),
        readOnly: false, new byte[sizeof(uint)], call: null, Delivery.Priority | Delivery.Background);

    /// <summary>A result has reported the free blocks.</summary>
    public void NoteAvailable(ulong blocks) => (BlocksAvailable, KnowsBlocksAvailable) = (blocks, true);

    /// <summary>A mutation outside the queue has taken at most this many blocks.</summary>
    public void NoteTaken(ulong blocks) =>
        (BlocksAvailable, KnowsBlocksAvailable) = (BlocksAvailable - Math.Min(blocks, BlocksAvailable), false);

    public bool HasCapacity => _batches.Count <= MaxBatches && Count <= MaxMutations && _window.Admits(_bytes)
        && _kept.Bytes <= MaxKeptBytes;

    /// <summary>Backpressure: waits until the queue is within its bounds.</summary>
    public ValueTask ThrottleAsync()
    {
        if (HasCapacity)
        {
            return default;
        }
        var signal = Signal.Rent();
        ValueTask room = signal.Task;
        _throttled.Enqueue(signal);
        if (_batches.Count == 1)
        {
            MarkDue(_last!, _last!.Generation);
        }
        return room;
    }

    /// <summary>Sends all queued mutations, and waits until the replicas have them.</summary>
    public ValueTask FlushAsync()
    {
        if (_batches.Count == 0 || _recovered is not null)
        {
            return _recovered?.WaitAsync() ?? default;
        }
        var signal = Signal.Rent();
        ValueTask done = signal.Task;
        _last!.Waiters.Add(signal);
        MarkDue(_last, _last.Generation);
        return done;
    }

    /// <summary>Saves all that is not known to be durable, for the next mount.</summary>
    /// <returns>How many changes are saved, including those for which no conflict file could be created.</returns>
    public int SaveUndelivered() => _late.Save(_isDelivering || (IsEmpty && _kept.IsEmpty) ? null : Undelivered());

    /// <summary>A flush whose last batch is a durable request, unless it was sent already.</summary>
    /// <returns>Whether the mutations are durable.</returns>
    public async ValueTask<bool> SyncAsync()
    {
        if (_batches.Count == 0 || _recovered is not null)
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
        batch is { IsDurable: true, IsOverdue: false } && _batches.Any(b => b is { IsDurable: true, IsInFlight: true });

    /// <summary>
    /// Whether a batch waits for more fsyncs. Programs that shared the last group commit tend to sync together again,
    /// and one disk write serves them all.
    /// </summary>
    private bool WaitsForGroupCommit(MutationBatch batch)
    {
        if (batch is not { IsDurable: true, IsOverdue: false } || CountSyncWaiters() >= _groupSize)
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
        _after(s_groupCommitWindow, () =>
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
            batch.IsOverdue = true;
            Send();
        });
    }

    private int CountSyncWaiters() => _batches.Sum(b => b.IsDurable ? b.Waiters.Count : 0);

    private void Send()
    {
        foreach (MutationBatch batch in _batches)
        {
            if (batch.Retries > 0 || _recovered is not null)
            {
                // New batches would overtake the resent ones endlessly.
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
            batch.Seal(_next);
            _next += (uint)batch.Count;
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
        InvokeResult reply =
            await _rpc.InvokeAsync(batch.Operation, readOnly: false, batch.Body, call: null, DeliveryOf(batch));
        if (reply.Status == Errno.EOUTOFTURN && ++batch.Retries <= MaxRetries && batch.MayOvertake
            && _recovered is null)
        {
            // It has overtaken an earlier batch, which should arrive before this second attempt.
            _work.Start(SendAsync(batch));
            return;
        }
        batch.Result = reply;
        SettleInOrder();
    }

    private void SettleInOrder()
    {
        while (!_isDelivering && _batches.TryPeek(out MutationBatch? first) && first.Result is { } result)
        {
            if (result.Status == Errno.EOUTOFTURN && first.MayOvertake && _recovered is null)
            {
                first.Result = null;
                _work.Start(SendAsync(first));
                return;
            }
            if (result.Status != Errno.Ok || !TrySettle(first, result))
            {
                _recovered ??= new Latch();
                break;
            }
        }
        if (_recovered is not null && !_isDelivering && !_batches.Any(b => b is { IsInFlight: true, Result: null }))
        {
            _isDelivering = true;
            _work.Start(DeliverLateAsync());
        }
    }

    /// <returns>False if the replicas have stopped within the batch.</returns>
    private bool TrySettle(MutationBatch batch, InvokeResult result)
    {
        // A mismatch returns the delegation, which flushes. That must not settle this batch a second time.
        batch.Result = null;
        if (!batch.Settle(result, _kept, Mismatches, out ulong available))
        {
            batch.Result = new InvokeResult(Errno.EOUTDATED, 0);
            return false;
        }
        NoteAvailable(available);
        _window.NoteConfirmed(batch.Bytes);
        if (batch.IsDurable)
        {
            _groupSize = CountSyncWaiters();
            _lastDurable = batch.Last;
        }
        bool isDurable = batch.IsDurable;
        Signal[] waiting = RemoveFirst();
        if (isDurable)
        {
            _kept.MarkDurable(_kept.Executed);
        }
        Send();
        Executions.Post(default);
        Array.ForEach(waiting, signal => signal.Set());
        ResumeThrottled();
        return true;
    }

    /// <returns>The batch's waiters.</returns>
    private Signal[] RemoveFirst()
    {
        MutationBatch batch = _batches.Dequeue();
        if (batch.IsInFlight)
        {
            _inFlight--;
        }
        _isCoalescing &= batch != _last;
        Count -= batch.Count;
        _bytes -= batch.Bytes;
        Signal[] waiting = [.. batch.Waiters];
        batch.Clear();
        _pool.Push(batch);
        return waiting;
    }

    private void ResumeThrottled()
    {
        while (HasCapacity && _throttled.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }

    /// <summary>
    /// Starts or joins a recovery, because the replicas lack a kept change. Does nothing if a recovery has ended since
    /// they said so.
    /// </summary>
    private ValueTask RecoverAsync()
    {
        if (_kept.IsEmpty && _recovered is null)
        {
            return default;
        }
        ValueTask recovered = (_recovered ??= new Latch()).WaitAsync();
        SettleInOrder();
        return recovered;
    }

    private QueuedChanges Undelivered() => new(_kept.First, (int)(_kept.Executed - _kept.First), _grantedNanos,
        [.. _kept.All.Select(change => (change, (AwaitedMutation?)null)), .. _batches.SelectMany(b => b.Unexecuted)]);

    private async ValueTask DeliverLateAsync()
    {
        uint? count = await _late.DeliverAsync(Undelivered());
        List<Signal> waiting = [];
        while (_batches.Count > 0)
        {
            waiting.AddRange(RemoveFirst());
        }
        Restart(count);
        KnowsBlocksAvailable = false;
        // Before the queue opens, so that nothing is predicted from the old cache.
        Mismatches.Post(Mismatch.Late);
        Latch recovered = _recovered!;
        _recovered = null;
        _isDelivering = false;
        waiting.ForEach(signal => signal.Set());
        recovered.Set();
        ResumeThrottled();
    }

    /// <param name="count">The replicas' count of this client's changes; null if they refused to tell it.</param>
    private void Restart(uint? count)
    {
        HasCount = count is not null;
        _next = count ?? _kept.Executed;
        _kept.Reset(_next);
    }
}
