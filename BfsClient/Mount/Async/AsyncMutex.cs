namespace BfsClient.Mount.Async;

/// <summary>Mutual exclusion across awaits on the loop's thread, first come first served.</summary>
internal sealed class AsyncMutex
{
    private readonly Queue<Signal> _waiting = new();

    public bool IsHeld { get; private set; }

    public ValueTask EnterAsync()
    {
        if (!IsHeld)
        {
            IsHeld = true;
            return default;
        }
        var signal = Signal.Rent();
        _waiting.Enqueue(signal);
        return signal.Task;
    }

    public void Exit()
    {
        IsHeld = _waiting.TryDequeue(out Signal? next);
        next?.Set();
    }
}
