namespace BfsClient.Mount.Async;

/// <summary>
/// Background work that acknowledged mutations, locks or the delegation depend on has failed. The relay exits.
/// </summary>
#pragma warning disable CA1032, CA1064 // Never seen outside, and always has a cause.
internal sealed class UntrustedStateException(Exception cause) : Exception("background work has failed", cause);
#pragma warning restore CA1032, CA1064

/// <summary>Runs and counts tasks that no caller awaits. An exception from one is a bug.</summary>
/// <param name="failed">Takes an exception and the tag of its task, if the mount can continue without that task. If
/// null, an <see cref="UntrustedStateException"/> is thrown from the event that completed the task, and so from the
/// event loop.</param>
internal sealed class BackgroundWork(Action<Exception, ulong>? failed = null)
{
    private readonly Stack<Watcher> _pool = new();

    /// <summary>Tasks in flight.</summary>
    public int Count { get; private set; }

    public void Start(ValueTask task, ulong tag = 0)
    {
        ValueTaskAwaiter awaiter = task.GetAwaiter();
        if (awaiter.IsCompleted)
        {
            End(awaiter, tag);
            return;
        }
        Count++;
        if (!_pool.TryPop(out Watcher? watcher))
        {
            watcher = new Watcher(this);
        }
        watcher.Watch(awaiter, tag);
    }

    private void End(ValueTaskAwaiter awaiter, ulong tag)
    {
        try
        {
            awaiter.GetResult();
        }
        catch (Exception e) when (e is not UntrustedStateException)
        {
            (failed ?? throw new UntrustedStateException(e))(e, tag);
        }
    }

    private sealed class Watcher(BackgroundWork owner)
    {
        private Action? _done;
        private ValueTaskAwaiter _awaiter;
        private ulong _tag;

        public void Watch(ValueTaskAwaiter awaiter, ulong tag)
        {
            (_awaiter, _tag) = (awaiter, tag);
            _done ??= Done;
            awaiter.UnsafeOnCompleted(_done);
        }

        private void Done()
        {
            ValueTaskAwaiter awaiter = _awaiter;
            _awaiter = default;
            owner.Count--;
            owner._pool.Push(this);
            owner.End(awaiter, _tag);
        }
    }
}
