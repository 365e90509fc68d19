namespace BfsCore.Engine.Core;

/// <summary>
/// Keeps outgoing messages from overtaking the log records that they depend on. After <see cref="Close"/> it queues all
/// messages, in order, until the log is on disk. Each such call is a closing, and closings are numbered. Everything
/// that one input has logged shares one sync.
/// </summary>
internal sealed class SyncGate(ClusterConfig config, INetwork network, IVoteLog log)
{
    /// <summary>A stalled disk must not fill the memory. Further messages are lost, as in the network.</summary>
    private const long MaxQueuedBytes = 32L << 20;

    private readonly Queue<(long Closing, Action Effect, int SizeBytes)> _queued = new();

    /// <summary>The syncs in flight, each with the last closing that it covers.</summary>
    private readonly Queue<(long Closing, long Number)> _syncs = new();

    private long _queuedBytes;

    /// <summary>Counts of closings: all, those with a sync requested, and those whose sync has ended.</summary>
    private long _closed;
    private long _requested;
    private long _opened;

    public bool IsOpen => _opened == _closed;

    /// <summary>Names the latest closing, for <see cref="HasOpened"/>.</summary>
    public long LastClosing => _closed;

    /// <summary>Whether the sync that a closing asked for has ended.</summary>
    public bool HasOpened(long closing) => closing <= _opened;

    /// <summary>
    /// Holds back later messages until everything that is logged by the end of the current input is on disk.
    /// </summary>
    public void Close()
    {
        if (config.Durability == Durability.Disk)
        {
            _closed++;
        }
    }

    /// <summary>Runs an action once the gate opens, before the messages that are sent from now on.</summary>
    public void WhenOpen(Action action)
    {
        if (IsOpen)
        {
            action();
        }
        else
        {
            _queued.Enqueue((_closed, action, 0));
        }
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
    {
        if (IsOpen)
        {
            network.SendToReplica(to, message);
        }
        else
        {
            QueueForReplica(to, message);
        }
    }

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        if (IsOpen)
        {
            network.MulticastToReplicas(message);
        }
        else
        {
            Queue(message, copy => network.MulticastToReplicas(copy));
        }
    }

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message)
    {
        if (IsOpen)
        {
            network.SendToClient(to, message);
        }
        else
        {
            QueueForClient(to, message);
        }
    }

    /// <summary>At the end of each input: requests a sync if one is due, and sends what no longer waits.</summary>
    /// <returns>Whether a sync has ended.</returns>
    public bool Advance()
    {
        long before = _opened;
        if (_requested < _closed)
        {
            _requested = _closed;
            _syncs.Enqueue((_closed, log.RequestSync()));
        }
        while (_syncs.Count > 0 && _syncs.Peek().Number <= log.Synced)
        {
            _opened = _syncs.Dequeue().Closing;
        }
        while (_queued.Count > 0 && _queued.Peek().Closing <= _opened)
        {
            (_, Action effect, int sizeBytes) = _queued.Dequeue();
            _queuedBytes -= sizeBytes;
            effect();
        }
        return _opened != before;
    }

    // These are separate methods, because a method allocates its closure even on a path that does not use it.
    private void QueueForReplica(ReplicaId to, ReadOnlySpan<byte> message) =>
        Queue(message, copy => network.SendToReplica(to, copy));

    private void QueueForClient(ClientId to, ReadOnlySpan<byte> message) =>
        Queue(message, copy => network.SendToClient(to, copy));

    private void Queue(ReadOnlySpan<byte> message, Action<byte[]> send)
    {
        if (_queuedBytes + message.Length <= MaxQueuedBytes)
        {
            byte[] copy = message.ToArray();
            _queuedBytes += copy.Length;
            _queued.Enqueue((_closed, () => send(copy), copy.Length));
        }
    }
}
