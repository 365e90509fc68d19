using BfsCore.State;

namespace BfsCore;

/// <summary>
/// What an execution may depend on besides the state and the operation: agreed choices only (§5.4, §6.2).
/// </summary>
/// <param name="Client">Who asked; authenticated.</param>
/// <param name="TimeNanos">
/// Agreed time in nanoseconds since 1970: greater than at every earlier batch. In a read-only execution the time of the
/// last executed batch.
/// </param>
/// <param name="ReadOnly">The state must not change: <see cref="StateRegion.Modify(long, int)"/> asserts.</param>
/// <param name="ResultPages">
/// Where the service may say which parts of its result are whole pages instead of copying them; null when nobody asks.
/// </param>
/// <param name="Parts">
/// Where the service names the parts of the state that the result depends on and those that change; null when nobody
/// asks. A service that names none of a read-only operation has its results kept by nobody.
/// </param>
public readonly record struct ExecutionContext(ClientId Client, long TimeNanos, bool ReadOnly,
    ResultPages? ResultPages = null,
    TouchedParts? Parts = null)
{
    /// <summary>
    /// So many bytes may be in use as the hosts' disks can take, in the measure of <see cref="IService.SpaceUsed"/>:
    /// the service refuses what needs more, and takes what frees some. An agreed value, like the time; null: no limit
    /// is known.
    /// </summary>
    public long? SpaceLimit { get; init; }

    /// <summary>
    /// What the client may do, as of this state; null where the members never change, and the cluster file says it.
    /// </summary>
    public ClientInfo? Rights { get; init; }

    /// <summary>
    /// All clients as of this state, the revoked ones too. Given with chores (<see cref="IService.HasChoresIn"/>); null
    /// elsewhere.
    /// </summary>
    public IReadOnlyList<ClientInfo>? Clients { get; init; }

    /// <summary>
    /// The version that the replicas agreed to use (<see cref="ProtocolVersion"/>): what a later build does otherwise
    /// than the one before it does from a certain version on.
    /// </summary>
    public int Version { get; init; }

    /// <summary>
    /// Agreed wall-clock time, for dates that users see, in nanoseconds since 1970. It increases with every batch,
    /// except that it steps back when the replicas' clocks were far ahead and are corrected. Before version 8, and
    /// where it is not set, it equals <see cref="TimeNanos"/>.
    /// </summary>
    public long ClockNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }

    /// <summary>
    /// Agreed elapsed time, for timeouts, in nanoseconds since an arbitrary origin. It increases with every batch, by
    /// at most 10 s, however the clocks are set. Before version 8, and where it is not set, it equals
    /// <see cref="TimeNanos"/>, and it continues from there.
    /// </summary>
    public long ElapsedNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }
}

/// <summary>
/// A deterministic service to replicate (§6.2). Everything that must survive is kept in the <see cref="StateRegion"/>;
/// anything kept outside is a cache that the service can rebuild, and is dropped when <see cref="StateReplaced"/> is
/// called.
/// </summary>
public interface IService
{
    /// <summary>
    /// Called before anything else, and again when a replica starts anew in the same process. A blank region (all zero
    /// bytes) is to be formatted here; the same bytes on every replica.
    /// </summary>
    void Open(StateRegion state);

    /// <summary>
    /// Called after a rollback or a state transfer changed the region under the service: drop every cache.
    /// </summary>
    void StateReplaced();

    /// <summary>
    /// How many bytes of its region the service has in use at present. Null if it does not count them, and takes no
    /// notice of <see cref="ExecutionContext.SpaceLimit"/>.
    /// </summary>
    long? SpaceUsed => null;

    /// <summary>
    /// Whether there is something left to do that no operation should wait for, such as giving back space. It follows
    /// from the state alone. While it is so, the replicas have a service that tells <see cref="SpaceUsed"/> execute an
    /// empty operation of nobody (<see cref="ClientId"/> 0) now and then. That ought to take no longer than others, and
    /// has no result.
    /// </summary>
    bool HasChores => false;

    /// <summary>
    /// The same for a service whose chores also follow from <see cref="ExecutionContext.Version"/> and
    /// <see cref="ExecutionContext.Clients"/>, such as freeing what a revoked client held. Nothing else of the context
    /// is set.
    /// </summary>
    bool HasChoresIn(in ExecutionContext context) => HasChores;

    /// <summary>
    /// Whether the operation cannot change the state (§5.1.3). It looks at the bytes alone and takes any bytes, since a
    /// faulty client may flag a write as read-only.
    /// </summary>
    bool IsReadOnly(ReadOnlySpan<byte> operation);

    /// <summary>
    /// Executes one operation and writes its result into <paramref name="result"/> (<see cref="Limits.MaxResultBytes"/>
    /// long). Any bytes are a valid input: what is not understood gets an error as its result.
    /// </summary>
    /// <returns>The length of the result in bytes.</returns>
    int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result);

    /// <summary>
    /// Writes what a client gets for an operation that is not executed, since the client was revoked; nothing, unless
    /// the service has a word for it.
    /// </summary>
    /// <returns>The length of the result in bytes.</returns>
    int Refuse(ReadOnlySpan<byte> operation, Span<byte> result) => 0;
}
