namespace BfsCore.Replication;

/// <summary>The event loop's interface to a server, replicated or not.</summary>
public interface IServerEngine
{
    void Start(Instant now);

    void Step(ReadOnlySpan<byte> message, SourceAddress source);

    void Tick(Instant now);

    long NextDeadlineMicros { get; }

    /// <summary>Whether messages are expected soon, because an exchange with other replicas is in progress.</summary>
    bool ExpectsMessages { get; }

    /// <summary>
    /// The bytes that the service uses; null if it does not count them, or the state is currently unknown.
    /// </summary>
    long? SpaceUsed => null;

    /// <summary>Reports how many bytes of service state the host's disk can hold. Call it every few seconds.</summary>
    void TellSpace(long limitBytes)
    {
    }
}
