namespace BfsCore.Net.Streams;

/// <summary>A session key, from which each stream derives its own keys.</summary>
/// <param name="Id">The low half of the counter of the NEW-KEY that brought it.</param>
/// <param name="Ordinal">Larger for a later key of the same peer.</param>
internal sealed record StreamSecret(uint Id, long Ordinal, byte[] Bytes);

/// <summary>The session keys that are shared with one peer. Thread-safe.</summary>
internal sealed class StreamKeys(int self, int peer)
{
    /// <summary>
    /// How long the peer may still use a key that has a successor. Then an intruder who has been driven out loses its
    /// stream.
    /// </summary>
    public const long GraceMicros = 5_000_000;

    private const int RetainedKeys = 3;

    private readonly Lock _lock = new();
    private readonly List<(StreamSecret Secret, long ExpiryMicros)> _opening = [];
    private volatile StreamSecret? _sealing;
    private long _ordinal;

    public int Self => self;

    public int Peer => peer;

    /// <summary>A client's secret serves both directions; a replica's key is for messages to that replica.</summary>
    public bool IsShared => self >= Limits.FirstClientId || peer >= Limits.FirstClientId;

    /// <summary>The newest key for records to the peer.</summary>
    public StreamSecret? Sealing => _sealing;

    /// <summary>As <see cref="INetwork.UseSecret"/>.</summary>
    public void Use(bool chosenHere, ulong counter, ReadOnlySpan<byte> bytes, long nowMicros)
    {
        lock (_lock)
        {
            var secret = new StreamSecret((uint)counter, ++_ordinal, bytes.ToArray());
            if (!chosenHere || IsShared)
            {
                _sealing = secret;
            }
            if (!chosenHere && !IsShared)
            {
                return;
            }
            if (_opening.Count > 0)
            {
                _opening[^1] = (_opening[^1].Secret, nowMicros + GraceMicros);
            }
            _opening.Add((secret, long.MaxValue));
            if (_opening.Count > RetainedKeys)
            {
                _opening.RemoveAt(0);
            }
        }
    }

    /// <summary>The key for a record from the peer; null if it is unknown or has expired.</summary>
    public StreamSecret? Opening(uint id, long nowMicros)
    {
        lock (_lock)
        {
            for (int i = _opening.Count - 1; i >= 0; i--)
            {
                if (_opening[i].Secret.Id == id && nowMicros < _opening[i].ExpiryMicros)
                {
                    return _opening[i].Secret;
                }
            }
            return null;
        }
    }
}
