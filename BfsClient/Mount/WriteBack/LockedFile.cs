using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The locks on a file that is open here, and the calls that wait for them. The mutexes are taken in the order
/// <see cref="Requests"/>, <see cref="Exchange"/>, <see cref="InFlight"/>.
/// </summary>
internal sealed class LockedFile
{
    private readonly List<Latch> _waiters = [];

    /// <summary>
    /// Open files that own locks and have had a descriptor closed. If that was the last, their release is on its way.
    /// </summary>
    private readonly HashSet<OpenFile> _closed = [];

    /// <summary>Orders the requests of programs. Its holder may wait for the file's writes.</summary>
    public AsyncMutex Requests { get; } = new();

    /// <summary>
    /// Held while the locks change or are sent again. Its holder may wait for the queue, and writes may wait for it.
    /// </summary>
    public AsyncMutex Exchange { get; } = new();

    /// <summary>
    /// Held for one round trip, since each operation replaces all locks on the file. A renewal waits for nothing else.
    /// </summary>
    public AsyncMutex InFlight { get; } = new();

    public ProgramLocks Locks { get; set; } = ProgramLocks.None;

    /// <summary>The open file through which it was last locked, whose credentials send the locks.</summary>
    public OpenFile? User { get; set; }

    /// <summary>
    /// No other client holds a lock on it, and none can get one before this mount has returned the delegation.
    /// </summary>
    public bool IsDelegated { get; set; }

    /// <summary>The locks have changed since they were last sent.</summary>
    public bool IsUnsent { get; set; }

    /// <summary>The set that renewals send: the last one that was sent, unless its additions were refused.</summary>
    public ProgramLocks Sent { get; set; } = ProgramLocks.None;

    /// <summary>When the last successful SetLocks was sent.</summary>
    public long SentMicros { get; set; }

    /// <summary>Its share of the <see cref="LockBudget"/>.</summary>
    public int Reserved { get; set; }

    /// <summary>The locks' serial number at the replicas; 0 if these have none, or do not fence.</summary>
    public uint Serial { get; set; }

    /// <summary>
    /// The file's change time when the locks were last sent, or when it was created here; 0 if the replicas did not
    /// fence then.
    /// </summary>
    public long CtimeNanos { get; set; }

    /// <summary>
    /// The locks are no longer valid, and their programs have not released them all. Until then the file is fenced: no
    /// program here changes its content or gets a lock, as the kernel does not say whose dirty pages it writes.
    /// </summary>
    public bool IsLost { get; set; }

    public int Losses { get; set; }

    /// <summary>What must hold at the replicas for the locks to be valid.</summary>
    public LockFence Fence => Locks.Held.Count == 0 ? default : new(Serial, IsUnsent ? CtimeNanos : 0);

    /// <summary>
    /// The file's change time when a lock was released under the delegation, if the kernel may still have dirty pages
    /// from that lock; else 0. They must not overwrite what others write if the delegation is revoked first.
    /// </summary>
    public long DirtyPagesCtimeNanos { get; set; }

    /// <summary>The token for mutations of the file's data.</summary>
    public LockFence WriteFence => DirtyPagesCtimeNanos == 0 ? Fence : Fence with { CtimeNanos = DirtyPagesCtimeNanos };

    /// <summary>No program holds a lock, or is about to.</summary>
    public bool IsIdle =>
        !Requests.IsHeld && !Exchange.IsHeld && !InFlight.IsHeld && !IsUnsent && Locks.Held.Count == 0;

    /// <summary>Whether a lost lock was taken through this open file.</summary>
    public bool HasLost(OpenFile file) =>
        IsLost && file.HasLocks && Locks.Held.Any(held => file.LockOwners.Contains(held.Owner));

    /// <summary>
    /// Ties an owner's locks to this open file, and detaches the owner from closed ones: the kernel may reuse an
    /// owner's number before it has sent the release of the old file.
    /// </summary>
    public void NoteOwner(OpenFile file, ulong owner)
    {
        foreach (OpenFile earlier in _closed)
        {
            earlier.LockOwners.Remove(owner);
        }
        file.LockOwners.Add(owner);
    }

    /// <summary>
    /// A process closes a descriptor, which ends its locks. Detaches the process from this open file, so that its later
    /// locks survive the file's release, which a child or a mapping may delay for long.
    /// </summary>
    public void NoteClosing(OpenFile file, ulong process)
    {
        if (!file.HasLocks)
        {
            return;
        }
        file.LockOwners.Remove(process);
        if (file.LockOwners.Count > 0)
        {
            _closed.Add(file);
        }
        else
        {
            _closed.Remove(file);
        }
    }

    public void NoteRelease(OpenFile file) => _closed.Remove(file);

    /// <summary>
    /// Whether another open file that owns locks may be fully closed, with its release still to come from the kernel.
    /// </summary>
    public bool MayBeReleasedBeside(OpenFile file) => _closed.Count > (_closed.Contains(file) ? 1 : 0);

    /// <summary>Waits for a local unlock, or for a timeout: other clients' unlocks are not announced.</summary>
    public ValueTask WaitForReleaseAsync(TimeSpan atMost, Action<TimeSpan, Action> after)
    {
        Latch waiter = new();
        _waiters.Add(waiter);
        after(atMost, () => End(waiter));
        return waiter.WaitAsync();
    }

    public void WakeWaiters()
    {
        foreach (Latch waiter in _waiters.ToArray())
        {
            End(waiter);
        }
    }

    private void End(Latch waiter)
    {
        if (_waiters.Remove(waiter))
        {
            waiter.Set();
        }
    }
}
