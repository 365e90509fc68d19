using System.Runtime.CompilerServices;
using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// Changes that were answered here, on their way to the replicas, which execute them in the order in which they were
/// made. Some batches are under way at a time; what comes meanwhile makes up the next.
/// </summary>
/// <param name="inner">Executes them.</param>
/// <param name="self">Who they are sent as; each has its own caller.</param>
/// <param name="after">Runs an action when a time has passed.</param>
internal sealed class MutationQueue(IInvoker inner, Credentials self, Action<TimeSpan, Action> after)
{
    /// <summary>How long a change waits for others to go with it, unless somebody waits for it.</summary>
    private static readonly TimeSpan s_coalesceTime = TimeSpan.FromMilliseconds(5);

    /// <summary>Who waits for others that synced lately goes on when none has come for so long.</summary>
    private static readonly TimeSpan s_groupCommitWindow = TimeSpan.FromMicroseconds(500);

    private const int MaxInFlight = 8;

    /// <summary>Beyond so many, who makes a change waits until the first has its result.</summary>
    private const int MaxBatches = 16;
    private const int MaxMutations = 8 * FileLimits.MaxChanges;

    /// <summary>How often a batch is sent again before it waits for all that come before it.</summary>
    private const int MaxRetries = 3;

    /// <summary>Who asks for the disks waits for so many later batches at most.</summary>
    private const int MaxHandOffs = 4;

    private readonly byte[] _head = self.Encode(FileOp.Changes);
    private readonly Queue<MutationBatch> _batches = new();
    private readonly Stack<MutationBatch> _pool = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly BackgroundWork _work = new();

    // The last one, and whether it takes more.
    private MutationBatch? _last;
    private bool _isCoalescing;

    private readonly Queue<MutationBatch> _toSend = new();
    private int _inFlight;

    // The last change that is known to be on the disks.
    private long _lastDurable;

    // How many waited for the disks when they had last written.
    private int _groupSize;

    // Changes sent under the present delegation.
    private ulong _sent;

    // When that was given, on the agreed clock.
    private long _grantedNanos;

    public EventQueue<Mismatch> Mismatches { get; } = new();

    /// <summary>Posted when a batch is resent as late: it may follow other mounts' mutations.</summary>
    public EventQueue<Unit> LateBatches { get; } = new();

    /// <summary>All have their results.</summary>
    public bool IsEmpty => _batches.Count == 0;

    /// <summary>The number of the first change without a result; none is as high if there is none.</summary>
    public long First => _batches.TryPeek(out MutationBatch? batch) ? batch.First : long.MaxValue;

    /// <summary>Changes without a result.</summary>
    public int Count { get; private set; }

    /// <summary>Free blocks of the drive: as a result told last, or fewer.</summary>
    public ulong BlocksAvailable { get; private set; }

    /// <summary>Nothing was changed since a result told.</summary>
    public bool KnowsBlocksAvailable { get; private set; }

    /// <param name="number">Later changes have higher ones.</param>
    /// <param name="timeNanos">When the change was made.</param>
    /// <param name="created">The inode that it makes something of; zero if none.</param>
    /// <param name="mutation">With the result that is foreseen. It is encoded at once.</param>
    public void Add(long number, long timeNanos, FileHandle created, Mutation mutation) =>
        Add(number, timeNanos, created, mutation, awaited: null);

    /// <summary>The same where the result is not foreseen, and has to be waited for.</summary>
    public async ValueTask<(Errno Status, bool IsLeased)> AddAndWaitAsync(long number, long timeNanos, Mutation mutation)
    {
        AwaitedMutation awaited = new();
        Add(number, timeNanos, created: default, mutation, awaited);
        await FlushAsync();
        return (awaited.Status, awaited.IsLeased);
    }

    private void Add(long number, long timeNanos, FileHandle created, Mutation mutation, AwaitedMutation? awaited)
    {
        if (!_isCoalescing || !_last!.TryAdd(number, timeNanos, created, mutation, awaited))
        {
            BeginBatch();
            BfsAssert.That(_last!.TryAdd(number, timeNanos, created, mutation, awaited));
        }
        Count++;
        Send();
    }

    private void BeginBatch()
    {
        if (!_pool.TryPop(out MutationBatch? batch))
        {
            batch = new MutationBatch(_head);
        }
        if (_isCoalescing && _last is { IsDurable: true, IsLate: false, HandOffs: < MaxHandOffs })
        {
            // It has no room for all who sync together, and one write to the disks has.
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
    /// <param name="grantedNanos">When it was given, on the agreed clock.</param>
    public void Begin(long grantedNanos)
    {
        BfsAssert.That(IsEmpty);
        (_sent, _grantedNanos) = (0, grantedNanos);
    }

    /// <summary>
    /// The state in which the delegation was given may be undone, so its time says nothing about what others changed
    /// since: late changes are refused for every file that another mount changed last.
    /// </summary>
    public void NoteRollback() => _grantedNanos = 0;

    /// <summary>A result tells how many blocks are free.</summary>
    public void NoteAvailable(ulong blocks) => (BlocksAvailable, KnowsBlocksAvailable) = (blocks, true);

    /// <summary>A change whose result does not tell took so many blocks at most.</summary>
    public void NoteTaken(ulong blocks) =>
        (BlocksAvailable, KnowsBlocksAvailable) = (BlocksAvailable - Math.Min(blocks, BlocksAvailable), false);

    private bool HasCapacity => _batches.Count <= MaxBatches && Count <= MaxMutations;

    /// <summary>Waits until there is room for more.</summary>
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

    /// <summary>Waits until all changes made so far have their results.</summary>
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

    /// <summary>
    /// Waits until all changes made so far have their results. The last of them asks for the disks, unless it was sent
    /// already.
    /// </summary>
    /// <returns>Whether the disks have them.</returns>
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

    /// <summary>
    /// Who asks for the disks while they are busy with others' changes shares the next write with all who do so
    /// meanwhile.
    /// </summary>
    private bool WaitsForDurableBatch(MutationBatch batch) =>
        batch is { IsDurable: true, IsLate: false } && _batches.Any(b => b is { IsDurable: true, IsInFlight: true });

    /// <summary>
    /// Programs that sync at the same time come back at the same time: one write for all takes no longer than for some.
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
            if (batch.Retries > 0)
            {
                // New ones would overtake those that are sent again, and so on for ever.
                break;
            }
            if (batch.IsInFlight)
            {
                continue;
            }
            // What others have followed waits for nothing more.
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

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(MutationBatch batch)
    {
        CallToken? call = batch.IsDurable ? CallToken.Durable : batch.Waiters.Count > 0 ? null : CallToken.Background;
        InvokeResult reply = await inner.InvokeAsync(batch.Operation, readOnly: false, batch.Body, call);
        if (reply.Status == Errno.EAGAIN && batch != _batches.Peek() && batch.Retries++ < MaxRetries)
        {
            // What it overtook arrives meanwhile.
            _work.Start(SendAsync(batch));
            return;
        }
        batch.Result = reply;
        while (_batches.TryPeek(out MutationBatch? first) && first.Result is { } result)
        {
            if (result.Status == Errno.EAGAIN)
            {
                // It came before its turn, or after the delegation had ended. Now it is its turn, whatever the replicas
                // count; but what others have changed since then stays.
                LateBatches.Post(default);
                (first.Result, first.Before) = (null, FileLimits.Late + (ulong)_grantedNanos);
                _work.Start(SendAsync(first));
                return;
            }
            Settle(first);
        }
    }

    private void Settle(MutationBatch batch)
    {
        _groupSize = batch.IsDurable ? CountSyncWaiters() : _groupSize;
        _batches.Dequeue();
        _inFlight--;
        Count -= batch.Count;
        _lastDurable = batch is { IsDurable: true, Result.Status: Errno.Ok } ? batch.Last : _lastDurable;
        if (batch.Settle(Mismatches) is { } available)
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
