using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>The threads that read the image for a <see cref="PageLoader"/>. They start when they are needed.</summary>
/// <param name="post">Runs an action on the replica's thread, from any thread.</param>
internal sealed class BackgroundReaders(IStorageSystem system, Action<Action> post) : IPageReaders, IDisposable
{
    /// <summary>The depth of the disk's queue. An SSD needs about this many reads to reach its bandwidth.</summary>
    private const int MaxReaders = 16;

    private readonly List<Reader> _readers = [];
    private readonly Lock _lock = new();

    // Guarded by the lock.
    private readonly Queue<(PageLoad Load, Action<PageLoad> Ended)> _queue = new();
    private readonly Stack<Reader> _idle = new();

    private bool _isDisposed;

    public void Start(PageLoad load, Action<PageLoad> ended)
    {
        Reader? reader;
        lock (_lock)
        {
            _queue.Enqueue((load, ended));
            _idle.TryPop(out reader);
        }
        if (reader is null && _readers.Count < MaxReaders)
        {
            _readers.Add(reader = new Reader(system, RunQueue));
        }
        reader?.Worker.Wake();
    }

    /// <summary>Waits for the reads in progress, so that the files can be closed. No load ends afterwards.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        lock (_lock)
        {
            _queue.Clear();
        }
        _readers.ForEach(reader => reader.Worker.Dispose());
        _readers.Clear();
    }

    private void RunQueue(Reader reader)
    {
        while (TakeOrIdle(reader) is var (load, ended))
        {
            load.Run(reader.Buffer);
            post(() =>
            {
                if (!_isDisposed)
                {
                    ended(load);
                }
            });
        }
    }

    private (PageLoad Load, Action<PageLoad> Ended)? TakeOrIdle(Reader reader)
    {
        lock (_lock)
        {
            if (_queue.Count > 0)
            {
                return _queue.Dequeue();
            }
            _idle.Push(reader);
            return null;
        }
    }

    private sealed class Reader
    {
        public Reader(IStorageSystem system, Action<Reader> round) =>
            Worker = system.StartWorker("image reader", () => round(this));

        public IBackgroundWorker Worker { get; }

        public byte[] Buffer { get; } = new byte[PageLoad.BufferBytes];
    }
}
