using BfsCore.Platform;

namespace BfsCore.Hosting;

/// <summary>A component that the loop's clock drives, such as an engine or its transport.</summary>
public interface ILoopClient
{
    /// <summary>Called before the inputs of a wake-up are read, and again after them.</summary>
    void Tick(Instant now);

    /// <summary>The latest time for the next <see cref="Tick"/>, in monotonic microseconds.</summary>
    long NextDeadlineMicros { get; }

    /// <summary>Whether input is imminent, because an exchange with peers is in flight.</summary>
    bool ExpectsInput { get; }

    /// <summary>Called last in a wake-up, to send coalesced output.</summary>
    void Flush();
}

/// <summary>
/// A single thread that waits for descriptors, timers and posted work, and runs each to completion. A wake-up ticks,
/// reads all available input, ticks again (which ends the batch of inputs, §5.1.4) and flushes. While the loop waits,
/// another thread may take its place to handle one input (<see cref="Visit"/>).
/// </summary>
public sealed class EventLoop : IDisposable
{
    private const long MaxWaitMicros = 1_000_000;

    /// <summary>
    /// How long a loop that expects more input spins, with sched_yield, before it sleeps. Sleeping and waking cost both
    /// sides more than most messages do, above all on virtual processors.
    /// </summary>
    private const long SpinMicros = 100;

    /// <summary>
    /// After sleeping this long, the loop spins only once it has been busy for <see cref="WarmUpMicros"/>. A lone
    /// operation completes sooner without spinning: spinners keep processors from newly woken processes, because
    /// sched_yield yields only to those to which the scheduler owes time.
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

    /// <summary>Held by the thread that acts as the loop, while visitors are admitted.</summary>
    private readonly Lock _turn = new();

    private bool _admitsVisitors;
    private long _waitsUntil;
    private bool _hadInput;
    private bool _isDisposed;
    private long _busySince;
    private volatile bool _stopped;

    public EventLoop() => _readers.Add(_waits.TakeWake);

    /// <summary>
    /// How long the loop spins after an input when it expects no other, in microseconds. For a process whose callers
    /// often call again as soon as they have their reply.
    /// </summary>
    public long LingerMicros { get; init; }

    /// <summary>Consulted before each linger: false while callers still wait for their replies.</summary>
    public Func<bool> MayLinger { get; set; } = () => true;

    public Instant Now => new(Micros, (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * 100);

    /// <summary>The monotonic clock alone, at half the cost.</summary>
    private long Micros => WaitSet.ClockMicros - _startMicros;

    /// <summary>
    /// Calls <paramref name="onReadable"/> whenever the descriptor has input. It should drain the descriptor, up to a
    /// bound.
    /// </summary>
    public void AddReader(int fd, Action onReadable)
    {
        _waits.Add(fd);
        _readers.Add(onReadable);
    }

    /// <summary>Must not be called from within a reader's action.</summary>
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
            // After Dispose, the descriptor that wakes the loop may be another file's.
            if (!_isDisposed)
            {
                _posted.Add(action);
                _waits.Wake();
            }
        }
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

    /// <summary>Rejects visitors, including those that are waiting; from the loop's own thread.</summary>
    public void DismissVisitors()
    {
        if (_admitsVisitors)
        {
            _admitsVisitors = false;
            _turn.Exit();
        }
    }

    /// <summary>
    /// Runs a wake-up on the calling thread, with this as its only input, as soon as the loop's own thread waits. That
    /// saves a context switch. The input may do anything but add or remove readers. Does nothing unless visitors are
    /// admitted.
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

    private long MicrosToSpin()
    {
        if (!_hadInput)
        {
            return 0;
        }
        if (ExpectsInput())
        {
            return Micros - _busySince < WarmUpMicros ? 0 : SpinMicros;
        }
        return MayLinger() ? LingerMicros : 0;
    }

    private int Wait()
    {
        long spinMicros = MicrosToSpin();
        long now = Micros;
        long deadline = _waitsUntil = DeadlineMicros(now + MaxWaitMicros);
        if (_admitsVisitors)
        {
            _turn.Exit();
        }
        int count = spinMicros > 0 ? Spin(Math.Min(now + spinMicros, deadline)) : 0;
        if (count == 0)
        {
            long asleep = Micros;
            count = _waits.Wait(Math.Max(0, deadline - asleep));
            long awake = Micros;
            if (awake - asleep >= RestMicros)
            {
                _busySince = awake;
            }
        }
        if (_admitsVisitors)
        {
            _turn.Enter();
        }
        _hadInput = count > 0;
        return count;
    }

    private int Spin(long until)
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

    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
        }
        _waits.Dispose();
    }
}
