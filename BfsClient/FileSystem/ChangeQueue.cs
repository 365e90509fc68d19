using System.Runtime.CompilerServices;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// Changes that were answered here, on their way to the replicas, which execute them in the order in which they were
/// made. Some batches are under way at a time; what comes meanwhile makes up the next.
/// </summary>
/// <param name="inner">Executes them.</param>
/// <param name="caller">Who they are sent as; each has its own caller.</param>
/// <param name="settled">Told of changes whose results are not what was foreseen, or may not be kept.</param>
/// <param name="late">Told when changes may come after others' that did not wait for them.</param>
/// <param name="after">Runs an action when a time has passed.</param>
internal sealed class ChangeQueue(IInvoker inner, Asker caller, ChangeSettled settled, Action late,
    Action<TimeSpan, Action> after)
{
    /// <summary>How long a change waits for others to go with it, unless somebody waits for it.</summary>
    private static readonly TimeSpan s_gatherTime = TimeSpan.FromMilliseconds(5);

    /// <summary>Who waits for others that synced lately goes on when none has come for so long.</summary>
    private static readonly TimeSpan s_patience = TimeSpan.FromMicroseconds(500);

    private const int MostUnderWay = 8;

    /// <summary>Beyond so many, who makes a change waits until the first has its result.</summary>
    private const int MostBatches = 16;
    private const int MostChanges = 8 * FileLimits.MaxChanges;

    /// <summary>How often a batch is sent again before it waits for all that come before it.</summary>
    private const int MostOvertakings = 3;

    /// <summary>Who asks for the disks waits for so many later batches at most.</summary>
    private const int MostFollowed = 4;

    private readonly byte[] _head = caller.Encode(FileOp.Changes);
    private readonly Queue<ChangeBatch> _batches = new();
    private readonly Stack<ChangeBatch> _pool = new();
    private readonly Queue<Signal> _waitingForRoom = new();
    private readonly BackgroundWork _work = new();

    // The last one, and whether it takes more.
    private ChangeBatch? _last;
    private bool _gathers;

    private readonly Queue<ChangeBatch> _toSend = new();
    private int _underWay;

    // The last change that is known to be on the disks.
    private long _onDisks;

    // How many waited for the disks when they had last written.
    private int _together;

    // Changes sent under the present delegation.
    private ulong _sent;

    // When that was given, on the agreed clock.
    private long _givenNanos;

    /// <summary>All have their results.</summary>
    public bool IsEmpty => _batches.Count == 0;

    /// <summary>The number of the first change without a result; none is as high if there is none.</summary>
    public long First => _batches.TryPeek(out ChangeBatch? batch) ? batch.First : long.MaxValue;

    /// <summary>Changes without a result.</summary>
    public int Count { get; private set; }

    /// <summary>Free blocks of the drive: as a result told last, or fewer.</summary>
    public ulong BlocksAvailable { get; private set; }

    /// <summary>Nothing was changed since a result told.</summary>
    public bool KnowsBlocksAvailable { get; private set; }

    /// <param name="number">Later changes have higher ones.</param>
    /// <param name="timeNanos">When the change was made.</param>
    /// <param name="made">The inode that it makes something of; zero if none.</param>
    /// <param name="change">With the result that is foreseen. It is encoded at once.</param>
    public void Add(long number, long timeNanos, FileHandle made, Change change) =>
        Add(number, timeNanos, made, change, awaited: null);

    /// <summary>The same where the result is not foreseen, and has to be waited for.</summary>
    public async ValueTask<(Errno Status, bool IsPromised)> AddAndWaitAsync(long number, long timeNanos, Change change)
    {
        AwaitedChange awaited = new();
        Add(number, timeNanos, made: default, change, awaited);
        await DrainAsync();
        return (awaited.Status, awaited.IsPromised);
    }

    private void Add(long number, long timeNanos, FileHandle made, Change change, AwaitedChange? awaited)
    {
        if (!_gathers || !_last!.TryAdd(number, timeNanos, made, change, awaited))
        {
            BeginBatch();
            BfsAssert.That(_last!.TryAdd(number, timeNanos, made, change, awaited));
        }
        Count++;
        Send();
    }

    private void BeginBatch()
    {
        if (!_pool.TryPop(out ChangeBatch? batch))
        {
            batch = new ChangeBatch(_head);
        }
        if (_gathers && _last is { IsDurable: true, IsLate: false, Followed: < MostFollowed })
        {
            // It has no room for all who sync together, and one write to the disks has.
            batch.TakeOverWaiting(_last);
        }
        _batches.Enqueue(batch);
        (_last, _gathers) = (batch, true);
        long life = batch.Life;
        after(s_gatherTime, () =>
        {
            batch.IsLate |= batch.Life == life;
            Urge(batch, life);
        });
    }

    /// <summary>A delegation begins: nothing has been sent under it.</summary>
    /// <param name="givenNanos">When it was given, on the agreed clock.</param>
    public void Begin(long givenNanos)
    {
        BfsAssert.That(IsEmpty);
        (_sent, _givenNanos) = (0, givenNanos);
    }

    /// <summary>
    /// The state in which the delegation was given may be undone, so its time says nothing about what others changed
    /// since: late changes are refused for every file that another mount changed last.
    /// </summary>
    public void NoteRollback() => _givenNanos = 0;

    /// <summary>A result tells how many blocks are free.</summary>
    public void NoteAvailable(ulong blocks) => (BlocksAvailable, KnowsBlocksAvailable) = (blocks, true);

    /// <summary>A change whose result does not tell took so many blocks at most.</summary>
    public void NoteTaken(ulong blocks) =>
        (BlocksAvailable, KnowsBlocksAvailable) = (BlocksAvailable - Math.Min(blocks, BlocksAvailable), false);

    private bool HasRoom => _batches.Count <= MostBatches && Count <= MostChanges;

    /// <summary>Waits until there is room for more.</summary>
    public ValueTask WhenRoomAsync()
    {
        if (HasRoom)
        {
            return default;
        }
        var signal = Signal.Rent();
        _waitingForRoom.Enqueue(signal);
        return signal.Task;
    }

    /// <summary>Waits until all changes made so far have their results.</summary>
    public ValueTask DrainAsync()
    {
        if (IsEmpty)
        {
            return default;
        }
        var signal = Signal.Rent();
        ValueTask done = signal.Task;
        _last!.Waiting.Add(signal);
        Urge(_last, _last.Life);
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
        _last.IsDurable |= !_last.IsUnderWay;
        await DrainAsync();
        return _onDisks >= last;
    }

    private void Urge(ChangeBatch batch, long life)
    {
        if (batch.Life == life)
        {
            batch.IsDue = true;
            Send();
        }
    }

    /// <summary>
    /// Who asks for the disks while they are busy with others' changes shares the next write with all who do so
    /// meanwhile.
    /// </summary>
    private bool MayWaitForDisks(ChangeBatch batch) =>
        batch is { IsDurable: true, IsLate: false } && _batches.Any(b => b is { IsDurable: true, IsUnderWay: true });

    /// <summary>
    /// Programs that sync at the same time come back at the same time: one write for all takes no longer than for some.
    /// </summary>
    private bool MayWaitForOthers(ChangeBatch batch)
    {
        if (batch is not { IsDurable: true, IsLate: false } || WaitingForDisks() >= _together)
        {
            return false;
        }
        if (!batch.WaitsForOthers)
        {
            batch.WaitsForOthers = true;
            GoOnWhenAlone(batch, batch.Life);
        }
        return true;
    }

    private void GoOnWhenAlone(ChangeBatch batch, long life)
    {
        int waiting = batch.Waiting.Count;
        after(s_patience, () =>
        {
            if (batch.Life != life || batch.IsUnderWay)
            {
                return;
            }
            if (batch.Waiting.Count > waiting)
            {
                GoOnWhenAlone(batch, life);
                return;
            }
            batch.IsLate = true;
            Send();
        });
    }

    private int WaitingForDisks() => _batches.Sum(b => b.IsDurable ? b.Waiting.Count : 0);

    private void Send()
    {
        foreach (ChangeBatch batch in _batches)
        {
            if (batch.Overtakings > 0)
            {
                // New ones would overtake those that are sent again, and so on for ever.
                break;
            }
            if (batch.IsUnderWay)
            {
                continue;
            }
            // What others have followed waits for nothing more.
            bool isDue = batch != _last || batch.IsFull
                || (batch.IsDue && !MayWaitForDisks(batch) && !MayWaitForOthers(batch));
            if (_underWay == MostUnderWay || !isDue)
            {
                break;
            }
            _gathers &= batch != _last;
            batch.Before = _sent;
            _sent += (ulong)batch.Count;
            batch.IsUnderWay = true;
            _underWay++;
            _toSend.Enqueue(batch);
        }
        while (_toSend.TryDequeue(out ChangeBatch? next))
        {
            _work.Start(SendAsync(next));
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(ChangeBatch batch)
    {
        CallToken? call = batch.IsDurable ? CallToken.Durable : batch.Waiting.Count > 0 ? null : CallToken.Nobody;
        InvokeResult answer = await inner.InvokeAsync(batch.Operation, readOnly: false, batch.Body, call);
        if (answer.Status == Errno.EAGAIN && batch != _batches.Peek() && batch.Overtakings++ < MostOvertakings)
        {
            // What it overtook arrives meanwhile.
            _work.Start(SendAsync(batch));
            return;
        }
        batch.Result = answer;
        while (_batches.TryPeek(out ChangeBatch? first) && first.Result is { } result)
        {
            if (result.Status == Errno.EAGAIN)
            {
                // It came before its turn, or after the delegation had ended. Now it is its turn, whatever the replicas
                // count; but what others have changed since then stays.
                late();
                (first.Result, first.Before) = (null, FileLimits.Late + (ulong)_givenNanos);
                _work.Start(SendAsync(first));
                return;
            }
            Settle(first);
        }
    }

    private void Settle(ChangeBatch batch)
    {
        _together = batch.IsDurable ? WaitingForDisks() : _together;
        _batches.Dequeue();
        _underWay--;
        Count -= batch.Count;
        _onDisks = batch is { IsDurable: true, Result.Status: Errno.Ok } ? batch.Last : _onDisks;
        if (batch.Settle(settled) is { } available)
        {
            NoteAvailable(available);
        }
        Send();
        Signal[] waiting = [.. batch.Waiting];
        batch.Clear();
        _pool.Push(batch);
        foreach (Signal signal in waiting)
        {
            signal.Set();
        }
        while (HasRoom && _waitingForRoom.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }
}

/// <summary>A change that was answered here has its result.</summary>
/// <param name="made">The inode that it was to make something of.</param>
/// <param name="status">What became of it.</param>
/// <param name="isForeseen">The result is what was foreseen.</param>
internal delegate void ChangeSettled(Change change, FileHandle made, Errno status, bool isForeseen);
