using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// The right to acknowledge mutations before the replicas have them, while no other mount uses the drive
/// (docs/client-cache.md, "Delegation"). It is requested when there is work, and returned when it is recalled or idle.
/// </summary>
internal sealed class Delegation
{
    /// <summary>There is no inode 0, so that part of the state stands for the delegation.</summary>
    private const uint Part = 0;

    /// <summary>It is requested after this many mutations.</summary>
    private const int MinMutations = 4;

    /// <summary>How many reserved inodes to hold.</summary>
    private const int WantedInodes = 2 * FileLimits.MaxReserved;

    /// <summary>
    /// With fewer free blocks, 32 MB, nothing is predicted. That is more than all queued mutations can take.
    /// </summary>
    private const ulong SpareBlocks = 8192;

    /// <summary>The most that one mutation can take: its data, and indirect blocks.</summary>
    public const int MaxBlocks = (FileLimits.MaxTransferBytes / 4096) + 8;

    /// <summary>The same for Copy and Allocate, which carry no data.</summary>
    private const int MaxBlocksWithoutData = (FileLimits.MaxCopyBytes / 4096) + 8;

    private static readonly TimeSpan s_idleTime = TimeSpan.FromSeconds(5);

    /// <summary>The backoff after a refusal.</summary>
    private const long RefusedMicros = 2_000_000;

    /// <summary>
    /// The first backoff after a grant without a lease, as replicas soon resume granting leases; it doubles each time.
    /// </summary>
    private const long UnleasedMicros = 400_000;

    private readonly IInvoker _invoker;
    private readonly ICacheLease _lease;
    private readonly Credentials _self;
    private readonly MutationQueue _queue;
    private readonly Func<long> _nowMicros;
    private readonly Action<TimeSpan, Action> _after;
    private readonly byte[] _return;
    private readonly Queue<FileHandle> _inodes = new();
    private readonly BackgroundWork _work = new();
    private long _stamp;
    private bool _isGranted;

    // Request and return exclude each other, since the replicas order concurrent operations arbitrarily.
    private bool _isRequesting;
    private bool _isReturning;
    private bool _mayBeUndone;
    private bool _isClosed;
    private int _mutations;
    private int _rollbacks;
    private long _notBeforeMicros = long.MinValue;
    private long _backoffMicros = UnleasedMicros;

    // The agreed time at a point of the local clock, and the last time that was given to a mutation.
    private long _agreedNanos;
    private long _agreedMicros;
    private long _lastNanos;

    /// <param name="lease">Breaks when the delegation is recalled.</param>
    /// <param name="queue">The mutations that were acknowledged under the delegation.</param>
    /// <param name="nowMicros">A monotonic clock.</param>
    /// <param name="after">Runs an action after a delay.</param>
    public Delegation(IInvoker invoker, ICacheLease lease, Credentials self, MutationQueue queue, Func<long> nowMicros,
        Action<TimeSpan, Action> after)
    {
        (_invoker, _lease, _self, _queue, _nowMicros, _after) = (invoker, lease, self, queue, nowMicros, after);
        _return = self.Encode(FileOp.Return);
        EventPump.Drain(lease.Breaks, _ => ReturnIfRecalled());
    }

    /// <summary>Posted for each grant, with whether the drive has quotas.</summary>
    public EventQueue<bool> Grants { get; } = new();

    /// <summary>Posted when the queue is flushed and the delegation is about to be returned, which waits.</summary>
    public RequestQueue<Unit> Returns { get; } = new();

    /// <summary>Posted when the replicas had revoked the delegation before it was returned.</summary>
    public EventQueue<Unit> Revocations { get; } = new();

    /// <summary>How far change times are ahead of their wall-clock dates.</summary>
    public long ShiftNanos { get; private set; }

    /// <summary>The replicas accepted fencing tokens at the last grant.</summary>
    public bool HasFencing { get; private set; }

    /// <summary>Mutations may be acknowledged before the replicas have them.</summary>
    public bool IsHeld => _isGranted && _queue.BlocksAvailable > SpareBlocks && _lease.Holds(Part, _stamp);

    /// <summary>Counts a mutation, and requests the delegation or more inodes when that pays.</summary>
    public void Use()
    {
        _mutations++;
        ReturnIfRecalled();
        if (_isGranted && !_isRequesting && _queue.BlocksAvailable <= SpareBlocks)
        {
            // More may be free than the local estimate; the next grant says how much.
            _notBeforeMicros = _nowMicros() + RefusedMicros;
            Return();
        }
        if (!_isClosed && !_isRequesting && !_isReturning && _nowMicros() >= _notBeforeMicros
            && (_isGranted ? _inodes.Count < WantedInodes - FileLimits.MaxReserved : _mutations >= MinMutations
            && _lease.Holds(Part, _lease.TakeStamp())))
        {
            _isRequesting = true;
            _work.Start(RequestAsync());
        }
    }

    /// <summary>Takes an inode that is reserved for this mount.</summary>
    public bool TryTakeInode(out FileHandle inode) => _inodes.TryDequeue(out inode);

    /// <summary>A change time for now: on the agreed clock, and later than all before.</summary>
    public long NextTime() =>
        _lastNanos = Math.Max(_lastNanos + 1, _agreedNanos + ((_nowMicros() - _agreedMicros) * 1000));

    /// <summary>Accounts for a mutation outside the queue, whose result does not report the free blocks.</summary>
    /// <returns>The most blocks that it can have taken.</returns>
    public int NoteUnpredicted(FileOp op, Errno status)
    {
        int max = op is FileOp.Copy or FileOp.Allocate ? MaxBlocksWithoutData : MaxBlocks;
        _queue.NoteTaken(status == Errno.ENOSPC ? ulong.MaxValue : (ulong)max);
        return max;
    }

    /// <summary>Later change times must exceed this one.</summary>
    public void NoteTime(long changeNanos) => _lastNanos = Math.Max(_lastNanos, changeNanos);

    /// <summary>Returns the delegation if another mount has recalled it, or the lease has ended.</summary>
    public void ReturnIfRecalled()
    {
        if (_isGranted && !_lease.Holds(Part, _stamp))
        {
            Return();
        }
    }

    public void Return()
    {
        if (_isGranted)
        {
            BeginReturn();
        }
    }

    /// <summary>
    /// A power failure has undone operations: the delegation and the reservation of inodes may be among them, and so
    /// may its return.
    /// </summary>
    public void NoteRollback()
    {
        _inodes.Clear();
        _rollbacks++;
        _mayBeUndone = true;
        _queue.NoteRollback();
        _notBeforeMicros = _nowMicros() + RefusedMicros;
        if (!_isReturning)
        {
            BeginReturn();
        }
    }

    private void BeginReturn()
    {
        (_isGranted, _isReturning) = (false, true);
        if (!_isRequesting)
        {
            _work.Start(ReturnAsync());
        }
    }

    /// <summary>Returns the delegation, and never requests it again.</summary>
    public async ValueTask CloseAsync()
    {
        _isClosed = true;
        Return();
        while (_work.Count > 0 || !_queue.IsEmpty)
        {
            // Polls until the request in flight, the queue and the return have ended.
            var signal = Signal.Rent();
            ValueTask passed = signal.Task;
            _after(TimeSpan.FromMilliseconds(1), signal.Set);
            await passed;
        }
    }

    private async ValueTask RequestAsync()
    {
        // Inodes from an earlier delegation are still reserved.
        int inodes = Math.Min(FileLimits.MaxReserved, WantedInodes - _inodes.Count);
        const byte knowsQuotas = 1, knowsShift = 1, knowsClientLimits = 1, knowsFencing = 1;
        byte[] operation = [.. _self.Encode(FileOp.Delegate), (byte)inodes, 0, knowsQuotas, knowsShift,
            knowsClientLimits, knowsFencing];
        byte[] body = new byte[Limits.MaxResultBytes];
        (long stamp, int rollbacks) = (_lease.TakeStamp(), _rollbacks);
        // Times predicted under an earlier delegation may be from a clock that has been set back since.
        _lastNanos = _isGranted ? _lastNanos : 0;
        InvokeResult result = await _invoker.InvokeAsync(operation, readOnly: false, body);
        _isRequesting = false;
        if (result.Status != Errno.Ok)
        {
            _notBeforeMicros = _nowMicros() + RefusedMicros;
        }
        else if (result.IsLeased)
        {
            _backoffMicros = UnleasedMicros;
        }
        else
        {
            // Without a lease it is useless, and invalidates other mounts' caches.
            _notBeforeMicros = _nowMicros() + _backoffMicros;
            _backoffMicros = Math.Min(2 * _backoffMicros, RefusedMicros);
        }
        if (result.Status == Errno.Ok)
        {
            bool hasQuotas = ReadGrant(new WireReader(body.AsSpan(0, result.BodyBytes)));
            if (rollbacks != _rollbacks)
            {
                // The reply may be from before the power failure.
                _inodes.Clear();
            }
            if (!_isGranted && !_isReturning)
            {
                (_isGranted, _stamp) = (true, result.IsLeased ? stamp : -1);
                _queue.Begin(_agreedNanos);
                Grants.Post(hasQuotas);
                ReturnWhenIdle(_mutations);
            }
        }
        if (_isReturning)
        {
            await ReturnAsync();
        }
        if (_isClosed)
        {
            Return();
        }
        ReturnIfRecalled();
    }

    /// <returns>Whether the drive has quotas.</returns>
    private bool ReadGrant(WireReader body)
    {
        (_agreedNanos, _agreedMicros) = (body.I64(), _nowMicros());
        NoteTime(_agreedNanos);
        ulong available = body.U64();
        _queue.NoteAvailable(available & ~(FileLimits.HasQuotas | FileLimits.HasShift | FileLimits.HasFencing));
        HasFencing = (available & FileLimits.HasFencing) != 0;
        ShiftNanos = (available & FileLimits.HasShift) != 0 ? body.I64() : 0;
        while (body.Remaining > 0)
        {
            _inodes.Enqueue(body.Handle());
        }
        return (available & FileLimits.HasQuotas) != 0;
    }

    /// <summary>An idle mount returns it, which saves other mounts the recall.</summary>
    private void ReturnWhenIdle(int mutations) => _after(s_idleTime, () =>
    {
        if (_isGranted && _mutations != mutations)
        {
            ReturnWhenIdle(_mutations);
        }
        else
        {
            Return();
        }
    });

    private async ValueTask ReturnAsync()
    {
        await _queue.FlushAsync();
        await Returns.PostAsync(default);
        InvokeResult result = await _invoker.InvokeAsync(_return, readOnly: false, default);
        if (result.Status == Errno.ESTALE && !_mayBeUndone)
        {
            Revocations.Post(default);
        }
        (_isReturning, _mayBeUndone, _mutations) = (false, false, 0);
    }
}
