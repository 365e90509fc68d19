namespace BfsClient.Mount.Async;

/// <summary>
/// A one-shot event whose waiters all resume on the loop's thread. A Task resumes only its first awaiter inline, and
/// the others on the thread pool.
/// </summary>
internal sealed class Latch
{
    private readonly List<Signal> _waiting = [];

    public bool IsSet { get; private set; }

    /// <summary>Completes when the latch is set, or at once if it is.</summary>
    public ValueTask WaitAsync()
    {
        if (IsSet)
        {
            return default;
        }
        var signal = Signal.Rent();
        _waiting.Add(signal);
        return signal.Task;
    }

    public void Set()
    {
        if (!IsSet)
        {
            IsSet = true;
            _waiting.ForEach(s => s.Set());
        }
    }
}
