namespace BfsCore.Hosting;

/// <summary>What is driven by the loop's time: an engine and its transport.</summary>
public interface ILoopClient
{
    /// <summary>Called before the inputs of a wake-up are read, and again after them.</summary>
    void Tick(Instant now);

    /// <summary>When <see cref="Tick"/> is wanted at the latest, monotonic microseconds.</summary>
    long NextDeadlineMicros { get; }

    /// <summary>Whether input is due at any moment, because something is under way that others take part in.</summary>
    bool ExpectsInput { get; }

    /// <summary>The last thing in a wake-up: whatever was gathered goes out.</summary>
    void Flush();
}

/// <summary>
/// One thread that waits for descriptors, timers and posted work, and runs everything to completion in turn. In each
/// wake-up: time, all inputs that are there, time again (which ends the batch of inputs, §5.1.4), output. While it
/// waits, other threads may take its place for an input of theirs (<see cref="Visit"/>).
/// </summary>
public sealed class EventLoop : IDisposable
{
    private const long LongestWaitMicros = 1_000_000;

    /// <summary>
    /// So long after the last input a loop that expects more gives the processor to others instead of sleeping. To
    /// sleep and to be woken costs both sides more than most messages do, above all where processors are virtual.
    /// </summary>
    private const long PatienceMicros = 100;

    /// <summary>
    /// A loop that slept so long has patience only when it has gone on for <see cref="WarmUpMicros"/> since. An
    /// operation that comes alone is done sooner without: the patient keep processors from processes that were woken to
    /// do their part, as sched_yield gives way only to those to which the scheduler owes time.
    /// </summary>
    private const long RestMicros = 500;

    private const long WarmUpMicros = 1000;

    private readonly WaitSet _waits = new();
    private readonly List<Action> _readers = [];
    private readonly List<ILoopClient> _clients = [];
    private readonly PriorityQueue<Action, long> _timers = new();
    private readonly Lock _lock = new();
    private readonly long _startMicros = WaitSet.ClockMicros;
    private List<Action> _posted = [];
    private List<Action> _running = [];
    private readonly Queue<Action> _deferred = new();

    /// <summary>Held by whoever acts as the loop, while it admits visitors.</summary>
    private readonly Lock _turn = new();

    private bool _admitsVisitors;
    private long _waitsUntil;
    private bool _hadInput;
    private long _goingOnSince;
    private volatile bool _stopped;

    public EventLoop() => _readers.Add(_waits.TakeWake);

    /// <summary>
    /// How long this loop waits awake after an input when it expects no other, microseconds. For a process whose
    /// callers often come again as soon as they have their answer.
    /// </summary>
    public long LingerMicros { get; init; }

    /// <summary>Asked before each time that it would: not if the callers still wait for their answers.</summary>
    public Func<bool> MayLinger { get; set; } = () => true;

    /// <summary>The time now.</summary>
    public Instant Now => new(Micros, (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * 100);

    /// <summary>The monotonic half of it, which alone costs half as much.</summary>
    private long Micros => WaitSet.ClockMicros - _startMicros;

    /// <summary>
    /// Calls <paramref name="onReadable"/> whenever the descriptor has input; it is to read all there is, up to a
    /// bound.
    /// </summary>
    public void AddReader(int fd, Action onReadable)
    {
        _waits.Add(fd);
        _readers.Add(onReadable);
    }

    /// <summary>Not to be called from within a reader's action.</summary>
    public void RemoveReader(int fd)
    {
        int at = _waits.Remove(fd);
        if (at >= 0)
        {
            _readers.RemoveAt(at);
        }
    }

    public void AddClient(ILoopClient client) => _clients.Add(client);

    public void RemoveClient(ILoopClient client) => _clients.Remove(client);

    /// <summary>Runs an action once after a time, on the loop's thread.</summary>
    public void AddTimer(TimeSpan after, Action action) =>
        _timers.Enqueue(action, Micros + (after.Ticks / 10));

    /// <summary>
    /// Runs an action in the present wake-up, after its inputs were handled; only from the loop's own thread.
    /// </summary>
    public void Defer(Action action) => _deferred.Enqueue(action);

    /// <summary>Runs an action on the loop's thread, from any thread.</summary>
    public void Post(Action action)
    {
        lock (_lock)
        {
            _posted.Add(action);
        }
        _waits.Wake();
    }

    /// <summary>Ends <see cref="Run"/> after the present wake-up; from any thread.</summary>
    public void Stop()
    {
        _stopped = true;
        _waits.Wake();
    }

    /// <summary>Allows <see cref="Visit"/>; from the loop's own thread.</summary>
    public void AdmitVisitors()
    {
        if (!_admitsVisitors)
        {
            _turn.Enter();
            _admitsVisitors = true;
        }
    }

    /// <summary>Turns them away, also those that wait; from the loop's own thread.</summary>
    public void DismissVisitors()
    {
        if (_admitsVisitors)
        {
            _admitsVisitors = false;
            _turn.Exit();
        }
    }

    /// <summary>
    /// A wake-up on the calling thread, with this as its only input, as soon as the loop's own thread waits. The input
    /// may do what those of the loop do, but not add or remove readers. It spares waking the loop. Nothing is done
    /// unless visitors are admitted.
    /// </summary>
    public void Visit(Action input)
    {
        lock (_turn)
        {
            if (!_admitsVisitors)
            {
                return;
            }
            TickAll();
            input();
            EndInputs();
            long deadline = DeadlineMicros(_waitsUntil);
            if (deadline == _waitsUntil)
            {
                return;
            }
            _waitsUntil = deadline;
        }
        _waits.Wake();
    }

    /// <summary>Runs until <see cref="Stop"/>.</summary>
    public void Run()
    {
        while (!_stopped)
        {
            RunOnce();
        }
    }

    /// <summary>One wake-up: waits for something to happen and handles it.</summary>
    public void RunOnce()
    {
        int count = Wait();
        TickAll();
        for (int i = 0; i < _waits.Count && count > 0; i++)
        {
            if (_waits.TakeReady(i))
            {
                count--;
                _readers[i]();
            }
        }
        RunPosted();
        RunTimers();
        EndInputs();
    }

    private void EndInputs()
    {
        while (_deferred.TryDequeue(out Action? action))
        {
            action();
        }
        TickAll();
        foreach (ILoopClient client in _clients)
        {
            client.Flush();
        }
    }

    private int Wait()
    {
        long patience = !_hadInput ? 0
            : ExpectsInput() ? (Micros - _goingOnSince < WarmUpMicros ? 0 : PatienceMicros)
            : MayLinger() ? LingerMicros : 0;
        long now = Micros;
        long deadline = _waitsUntil = DeadlineMicros(now + LongestWaitMicros);
        if (_admitsVisitors)
        {
            _turn.Exit();
        }
        int count = patience > 0 ? WaitAwake(Math.Min(now + patience, deadline)) : 0;
        if (count == 0)
        {
            long asleep = Micros;
            count = _waits.Wait(Math.Max(0, deadline - asleep));
            long awake = Micros;
            _goingOnSince = awake - asleep >= RestMicros ? awake : _goingOnSince;
        }
        if (_admitsVisitors)
        {
            _turn.Enter();
        }
        _hadInput = count > 0;
        return count;
    }

    private int WaitAwake(long until)
    {
        int count;
        do
        {
            WaitSet.Yield();
            count = _waits.Wait(0);
        }
        while (count == 0 && Micros < until);
        return count;
    }

    private bool ExpectsInput()
    {
        foreach (ILoopClient client in _clients)
        {
            if (client.ExpectsInput)
            {
                return true;
            }
        }
        return false;
    }

    private void TickAll()
    {
        Instant now = Now;
        foreach (ILoopClient client in _clients)
        {
            client.Tick(now);
        }
    }

    private long DeadlineMicros(long latest)
    {
        long deadline = latest;
        foreach (ILoopClient client in _clients)
        {
            deadline = Math.Min(deadline, client.NextDeadlineMicros);
        }
        if (_timers.TryPeek(out _, out long timer))
        {
            deadline = Math.Min(deadline, timer);
        }
        return deadline;
    }

    private void RunTimers()
    {
        while (_timers.TryPeek(out Action? action, out long due) && due <= Micros)
        {
            _timers.Dequeue();
            action();
        }
    }

    private void RunPosted()
    {
        lock (_lock)
        {
            (_posted, _running) = (_running, _posted);
        }
        foreach (Action action in _running)
        {
            action();
        }
        _running.Clear();
    }

    public void Dispose() => _waits.Dispose();
}
