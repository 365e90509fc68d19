namespace BfsClient.Mount.Async;

/// <summary>The payload of an event or request that needs none.</summary>
internal readonly record struct Unit;

/// <summary>
/// Events that a component posts for the one above it, which drains them with an <see cref="EventPump"/>. A waiting
/// reader resumes inside <see cref="Post"/>, as the awaiter of a result does, so an event is handled before any result
/// that follows it. The reader is never re-entered: events posted while it handles one wait their turn.
/// </summary>
internal sealed class EventQueue<T>
{
    private readonly Queue<T> _events = new();
    private Signal? _reader;

    /// <summary>Without a reader events are discarded, so the queue stays bounded.</summary>
    public bool HasReader { get; private set; }

    public void Post(T item)
    {
        if (!HasReader)
        {
            return;
        }
        _events.Enqueue(item);
        Signal? reader = _reader;
        _reader = null;
        reader?.Set();
    }

    public bool TryTake(out T item) => _events.TryDequeue(out item!);

    /// <summary>Waits for the next post. There is one reader: a new one replaces a waiting one.</summary>
    public ValueTask WaitAsync()
    {
        HasReader = true;
        _reader = Signal.Rent();
        return _reader.Task;
    }

    /// <summary>Detaches the reader.</summary>
    public void Close()
    {
        (HasReader, _reader) = (false, null);
        _events.Clear();
    }
}
