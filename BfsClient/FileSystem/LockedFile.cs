namespace BfsClient.FileSystem;

/// <summary>The locks on a file that is open here, and who waits for some of them.</summary>
internal sealed class LockedFile
{
    private readonly Queue<Signal> _turns = new();
    private readonly List<Waiter> _waiters = [];

    /// <summary>Openings whose locks end with them, and of which a descriptor was closed: the last, perhaps.</summary>
    private readonly HashSet<OpenFile> _closed = [];

    private bool _isTaken;

    public ProgramLocks Locks { get; set; } = ProgramLocks.None;

    /// <summary>Through which it was locked last: who may use the file may lock it.</summary>
    public OpenFile? User { get; set; }

    /// <summary>
    /// No other client holds a lock on it, and none can get one before this mount has returned the delegation.
    /// </summary>
    public bool IsOurs { get; set; }

    /// <summary>The locks have changed, and the replicas were not told.</summary>
    public bool IsAhead { get; set; }

    /// <summary>How many they were told of last.</summary>
    public int Told { get; set; }

    /// <summary>What it takes of the <see cref="LockRoom"/>.</summary>
    public int Room { get; set; }

    /// <summary>The entry of the <see cref="UnsyncedLog"/> for the last change of the locks.</summary>
    public long LastEntry { get; set; }

    /// <summary>The file's change time as it was known at the first unsynced change of the locks.</summary>
    public long CtimeNanos { get; set; }

    /// <summary>Nobody holds a lock, or is about to.</summary>
    public bool IsIdle => !_isTaken && !IsAhead && Locks.Held.Count == 0;

    /// <summary>
    /// The owner's locks end with this opening, and with no earlier one: the kernel gives the number of an opening to
    /// the next before it has told of the end.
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
    /// A process closes a descriptor, which ends its locks. What it locks later outlasts this opening, which a child or
    /// a map may keep for long.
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

    /// <summary>Whether another opening may have ended with its locks, of which the kernel has yet to tell.</summary>
    public bool MayBeReleasedBeside(OpenFile file) => _closed.Count > (_closed.Contains(file) ? 1 : 0);

    /// <summary>
    /// Waits for one's turn to change the locks: the replicas are told of all locks on a file at a time.
    /// </summary>
    public ValueTask TakeTurnAsync()
    {
        if (!_isTaken)
        {
            _isTaken = true;
            return default;
        }
        var signal = Signal.Rent();
        _turns.Enqueue(signal);
        return signal.Task;
    }

    public void EndTurn()
    {
        _isTaken = _turns.TryDequeue(out Signal? next);
        next?.Set();
    }

    /// <summary>Waits until locks on it were given up here, or for a time: other clients' do not tell.</summary>
    public ValueTask WhenSomeAreFreeAsync(TimeSpan atMost, Action<TimeSpan, Action> after)
    {
        var waiter = new Waiter(Signal.Rent());
        _waiters.Add(waiter);
        after(atMost, () => End(waiter));
        return waiter.Signal.Task;
    }

    public void WakeWaiters()
    {
        foreach (Waiter waiter in _waiters.ToArray())
        {
            End(waiter);
        }
    }

    private void End(Waiter waiter)
    {
        if (_waiters.Remove(waiter))
        {
            waiter.Signal.Set();
        }
    }

    private sealed class Waiter(Signal signal)
    {
        public Signal Signal => signal;
    }
}
