using System.Threading.Tasks.Sources;

namespace BfsClient.Mount.Async;

/// <summary>
/// A pooled one-shot event for one waiter on the loop's thread, which resumes inside <see cref="Set"/>.
/// </summary>
internal sealed class Signal : IValueTaskSource
{
    /// <summary>Bounds a thread's pool: signals may be rented on one thread and returned on another.</summary>
    private const int MaxPooled = 1024;

    [ThreadStatic]
    private static Stack<Signal>? s_pool;

    private ManualResetValueTaskSourceCore<bool> _source;

    public static Signal Rent() => (s_pool ??= new Stack<Signal>()).TryPop(out Signal? signal) ? signal : new Signal();

    /// <summary>To be awaited exactly once.</summary>
    public ValueTask Task => new(this, _source.Version);

    /// <summary>Waits for a time.</summary>
    /// <param name="after">Runs an action after a delay.</param>
    public static ValueTask After(Action<TimeSpan, Action> after, TimeSpan time)
    {
        Signal signal = Rent();
        ValueTask passed = signal.Task;
        after(time, signal.Set);
        return passed;
    }

    public void Set() => _source.SetResult(true);

    /// <summary>The waiter gets an exception instead.</summary>
    public void Fail(Exception failure) => _source.SetException(failure);

    public void GetResult(short token)
    {
        _source.GetResult(token);
        _source.Reset();
        if ((s_pool ??= new Stack<Signal>()).Count < MaxPooled)
        {
            s_pool.Push(this);
        }
    }

    public ValueTaskSourceStatus GetStatus(short token) => _source.GetStatus(token);

    public void OnCompleted(Action<object?> continuation, object? state, short token,
        ValueTaskSourceOnCompletedFlags flags) => _source.OnCompleted(continuation, state, token, flags);
}
