using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// The right to change the drive first and tell the replicas afterwards, as long as no other mount uses it
/// (docs/client-cache.md, "Delegation"). Asked for when there is work, and given back when others want to
/// use the drive, or there is none.
/// </summary>
internal sealed class Delegation
{
    /// <summary>There is no inode 0: as a part of the state its number stands for the delegation.</summary>
    private const uint Part = 0;

    /// <summary>So many changes have to be made before it is worth asking.</summary>
    private const int MinMutations = 4;

    /// <summary>Inodes kept ready.</summary>
    private const int WantedInodes = 2 * FileLimits.MaxReserved;

    /// <summary>
    /// Free blocks, 32 MB, without which nothing is promised: more than the changes can take that the replicas do not
    /// know of yet.
    /// </summary>
    private const ulong SpareBlocks = 8192;

    /// <summary>What one change can take at most: the data, and blocks that point to it.</summary>
    public const int MaxBlocks = (FileLimits.MaxTransferBytes / 4096) + 8;

    /// <summary>The same if the data does not come with the operation.</summary>
    private const int MaxBlocksWithoutData = (FileLimits.MaxCopyBytes / 4096) + 8;

    private static readonly TimeSpan s_idleTime = TimeSpan.FromSeconds(5);

    /// <summary>After a refusal it is not asked for again for so long.</summary>
    private const long RefusedMicros = 2_000_000;

    /// <summary>
    /// The same after it was given without a lease, as replicas promise again soon after they stopped; doubled each
    /// time.
    /// </summary>
    private const long UnleasedMicros = 400_000;

    private readonly IInvoker _invoker;
    private readonly IResultLease _lease;
    private readonly Credentials _self;
    private readonly MutationQueue _queue;
    private readonly Func<long> _nowMicros;
    private readonly Action<TimeSpan, Action> _after;
    private readonly byte[] _return;
    private readonly Queue<FileHandle> _inodes = new();
    private readonly BackgroundWork _work = new();
    private long _stamp;
    private bool _isGranted;

    // One after the other, since the replicas may take what is under way together in any order.
    private bool _isRequesting;
    private bool _isReturning;
    private bool _mayBeUndone;
    private bool _isClosed;
    private int _mutations;
    private int _rollbacks;
    private long _notBeforeMicros = long.MinValue;
    private long _backoffMicros = UnleasedMicros;

    // The agreed time at some moment, and the last time that was given to a change.
    private long _agreedNanos;
    private long _agreedMicros;
    private long _lastNanos;

    /// <param name="lease">Breaks when the delegation is recalled.</param>
    /// <param name="queue">The mutations that were acknowledged under the delegation.</param>
    /// <param name="nowMicros">A monotonic clock.</param>
    /// <param name="after">Runs an action after a delay.</param>
    public Delegation(IInvoker invoker, IResultLease lease, Credentials self, MutationQueue queue, Func<long> nowMicros,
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

    /// <summary>By how much the times of mutations are ahead of their dates.</summary>
    public long ShiftNanos { get; private set; }

    /// <summary>The replicas accepted fencing tokens when it was last given.</summary>
    public bool HasFencing { get; private set; }

    /// <summary>Changes may be answered before the replicas know of them.</summary>
    public bool IsHeld => _isGranted && _queue.BlocksAvailable > SpareBlocks && _lease.Holds(Part, _stamp);

    /// <summary>A change is made: it will be worth having, and inodes are needed.</summary>
    public void Use()
    {
        _mutations++;
        ReturnIfRecalled();
        if (_isGranted && !_isRequesting && _queue.BlocksAvailable <= SpareBlocks)
        {
            // Maybe more is free than is known here: the next one tells.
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

    /// <summary>An inode that nobody else can use, to make something of.</summary>
    public bool TryTakeInode(out FileHandle inode) => _inodes.TryDequeue(out inode);

    /// <summary>The time of a change that is made now: as the replicas have it, and later than all before.</summary>
    public long NextTime() =>
        _lastNanos = Math.Max(_lastNanos + 1, _agreedNanos + ((_nowMicros() - _agreedMicros) * 1000));

    /// <summary>A change was made that the replicas were asked for: they did not say what is free now.</summary>
    /// <param name="status">What became of it.</param>
    /// <returns>How many blocks it took at most.</returns>
    public int NoteUnpredicted(FileOp op, Errno status)
    {
        int max = op is FileOp.Copy or FileOp.Allocate ? MaxBlocksWithoutData : MaxBlocks;
        _queue.NoteTaken(status == Errno.ENOSPC ? ulong.MaxValue : (ulong)max);
        return max;
    }

    /// <summary>A change has happened at this time.</summary>
    public void NoteTime(long changeNanos) => _lastNanos = Math.Max(_lastNanos, changeNanos);

    /// <summary>Others want it back, or replicas promise nothing any more.</summary>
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

    /// <summary>It is not asked for again.</summary>
    public async ValueTask CloseAsync()
    {
        _isClosed = true;
        Return();
        while (_work.Count > 0 || !_queue.IsEmpty)
        {
            // One after the other: what is under way, the changes, the return.
            var signal = Signal.Rent();
            ValueTask passed = signal.Task;
            _after(TimeSpan.FromMilliseconds(1), signal.Set);
            await passed;
        }
    }

    private async ValueTask RequestAsync()
    {
        // Those of an earlier delegation are still reserved.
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
            // Without a lease it is of no use, and costs others all that they know.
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

    /// <returns>Whether there are limits.</returns>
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

    /// <summary>Who does nothing need not be asked by others.</summary>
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
