namespace BfsSim.Mounts.Kernel;

/// <summary>
/// Runs the threads of one machine in virtual time. A thread is an async method: it runs until it awaits, and continues
/// inside the event that wakes it, so that the seed alone decides the order.
/// </summary>
/// <param name="stallsPerMille">How often a thread that could run has to wait for milliseconds.</param>
/// <param name="failed">Told of an exception that ends a thread.</param>
internal sealed class Scheduler(EventQueue events, SimRandom random, int stallsPerMille, Action<Exception> failed)
{
    private readonly List<Action> _due = [];
    private long? _suspendedAtMicros;
    private long _suspendedMicros;

    /// <summary>As jiffies, it stands still while the machine is suspended.</summary>
    public long NowMicros => (_suspendedAtMicros ?? events.NowMicros) - _suspendedMicros;

    /// <summary>Every other time that a thread could run, it has to wait.</summary>
    public bool IsOverloaded { get; set; }

    public async void Spawn(Task thread)
    {
        try
        {
            await thread;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            failed(e);
        }
    }

    public Task SleepAsync(long micros)
    {
        TaskCompletionSource woken = new();
        After(micros, woken.SetResult);
        return woken.Task;
    }

    /// <summary>Sleeps while a condition holds, and checks it at intervals.</summary>
    public async Task WhileAsync(Func<bool> condition, long intervalMicros)
    {
        while (condition())
        {
            await SleepAsync(intervalMicros);
        }
    }

    /// <summary>A point at which other threads may get ahead of this one.</summary>
    public Task PreemptAsync() => random.PerMille(200) ? YieldAsync() : Task.CompletedTask;

    /// <summary>Takes as long as it does to wake a thread.</summary>
    public Task YieldAsync() => SleepAsync(Latency());

    /// <summary>A thread can run again, and will in a moment.</summary>
    public void Wake(Action thread) => After(Latency(), thread);

    public void Suspend() => _suspendedAtMicros = events.NowMicros;

    public void Resume()
    {
        _suspendedMicros += events.NowMicros - _suspendedAtMicros!.Value;
        _suspendedAtMicros = null;
        _due.ForEach(Wake);
        _due.Clear();
    }

    private long Latency() =>
        1 + random.Below(random.PerMille(IsOverloaded ? 500 : stallsPerMille) ? random.Choose(2_000, 20_000) : 40);

    private void After(long micros, Action action) => events.After(micros, () =>
    {
        if (_suspendedAtMicros is null)
        {
            action();
        }
        else
        {
            _due.Add(action);
        }
    });
}

/// <summary>Threads that wait for a condition, and check it again when woken.</summary>
internal sealed class WaitQueue(Scheduler scheduler)
{
    private readonly List<TaskCompletionSource> _waiting = [];

    public async Task UntilAsync(Func<bool> condition)
    {
        while (!condition())
        {
            TaskCompletionSource woken = new();
            _waiting.Add(woken);
            await woken.Task;
        }
    }

    public void WakeAll()
    {
        _waiting.ForEach(woken => scheduler.Wake(woken.SetResult));
        _waiting.Clear();
    }
}

/// <summary>The lock of an inode or a page. Disposing of it unlocks.</summary>
internal sealed class KernelLock(Scheduler scheduler) : IDisposable
{
    private const int Exclusive = -1;

    private readonly WaitQueue _waiting = new(scheduler);
    private int _holders;

    public async Task<KernelLock> LockAsync(bool shared = false)
    {
        await _waiting.UntilAsync(() => shared ? _holders != Exclusive : _holders == 0);
        _holders = shared ? _holders + 1 : Exclusive;
        return this;
    }

    public void Unlock()
    {
        _holders = Math.Max(0, _holders - 1);
        _waiting.WakeAll();
    }

    void IDisposable.Dispose() => Unlock();
}
