using BfsCore.Model;
using BfsCore.State;

namespace BfsCore;

/// <summary>
/// What an execution may depend on besides the state and the operation: agreed choices only (§5.4, §6.2).
/// </summary>
/// <param name="Client">The authenticated sender.</param>
/// <param name="TimeNanos">
/// Agreed time in nanoseconds since 1970: greater than at every earlier batch. In a read-only execution the time of the
/// last executed batch.
/// </param>
/// <param name="ReadOnly">The state must not change: <see cref="StateRegion.Modify(long, int)"/> asserts.</param>
/// <param name="ResultPages">
/// Lets the service refer to whole pages of the state in its result instead of copying them; may be null.
/// </param>
/// <param name="Parts">
/// Records the parts of the state that the result depends on and those that change; may be null. Clients do not cache
/// the result of a read-only operation that records none.
/// </param>
public readonly record struct ExecutionContext(ClientId Client, long TimeNanos, bool ReadOnly,
    ResultPages? ResultPages = null,
    TouchedParts? Parts = null)
{
    /// <summary>
    /// The largest <see cref="IService.SpaceUsed"/> that the hosts' disks can hold: the service should refuse an
    /// operation that needs more and accept one that frees space. An agreed value, like the time; null while no
    /// limit is known or the whole region fits, in which case that may be used.
    /// </summary>
    public long? SpaceLimit { get; init; }

    /// <summary>
    /// The client's rights in this state; null if the membership is fixed, when the cluster file holds them.
    /// </summary>
    public ClientInfo? Rights { get; init; }

    /// <summary>
    /// All clients as of this state, the revoked ones too; null if the membership is fixed. Also given to
    /// <see cref="IService.HasChoresIn"/>.
    /// </summary>
    public IReadOnlyList<ClientInfo>? Clients { get; init; }

    /// <summary>
    /// The version that the replicas agreed to use (<see cref="ProtocolVersion"/>): a build changes its behaviour
    /// only from a given version on.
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

    /// <summary>
    /// How far the batch's proposed time is behind <see cref="ClockNanos"/>, which stands still while it waits out a
    /// step back; only in ordered executions.
    /// </summary>
    internal long StepBackNanos { get; init; }

    /// <summary>This step of background work may clear thousands of pages: the replicas' saves keep up.</summary>
    internal bool IsLargeStep { get; init; }

    /// <summary>The agreed <see cref="ClusterConfig.DataFragments"/>; only in ordered executions.</summary>
    internal int DataFragments { get; init; }
}

/// <summary>
/// A deterministic service to replicate (§6.2). Everything that must survive is in the <see cref="StateRegion"/>;
/// anything outside is a cache that the service can rebuild, and is dropped when <see cref="StateReplaced"/> is
/// called.
/// </summary>
public interface IService
{
    /// <summary>
    /// Called before anything else, and again when a replica restarts in the same process. A blank region (all zero
    /// bytes) is to be formatted here; the same bytes on every replica.
    /// </summary>
    void Open(StateRegion state);

    /// <summary>
    /// Called after a rollback or a state transfer changed the region under the service: drop every cache.
    /// </summary>
    void StateReplaced();

    /// <summary>
    /// Bytes of its region that the service has in use. Null if it does not count them and
    /// ignores <see cref="ExecutionContext.SpaceLimit"/>.
    /// </summary>
    long? SpaceUsed => null;

    /// <summary>The largest operation that it takes, at most <see cref="BulkLimits.MaxOperationBytes"/>.</summary>
    internal int MaxOperationBytes => Limits.MaxOperationBytes;

    /// <summary>
    /// Whether a read-only execution may be abandoned at any access to the region, by an exception, and repeated later.
    /// The service must not catch it, nor leave a cache half updated.
    /// </summary>
    internal bool ReadsAreRepeatable => false;

    /// <summary>
    /// Reads, or passes to <see cref="StateRegion.Preload"/>, what an ordered operation is likely to need, so that the
    /// disk reads it meanwhile. It may be abandoned like a read, and must leave no trace.
    /// </summary>
    /// <param name="version">See <see cref="ExecutionContext.Version"/>.</param>
    internal void Preload(ReadOnlySpan<byte> operation, int version)
    {
    }

    /// <summary>Another client has taken the place of the context's, and must inherit nothing.</summary>
    internal void Forget(in ExecutionContext context)
    {
    }

    /// <summary>
    /// Whether background work, such as freeing space, is pending, judging by the state alone. While it is true and
    /// <see cref="SpaceUsed"/> is not null, the replicas periodically execute an empty operation of
    /// <see cref="ClientId"/> 0. It should take no longer than other operations; its result is discarded.
    /// </summary>
    bool HasChores => false;

    /// <summary>
    /// The same for a service whose chores also follow from <see cref="ExecutionContext.Version"/>,
    /// <see cref="ExecutionContext.Clients"/> and <see cref="ExecutionContext.ClockNanos"/>, such as freeing what a
    /// revoked client held, or work on a schedule. Nothing else of the context is set.
    /// </summary>
    bool HasChoresIn(in ExecutionContext context) => HasChores;

    /// <summary>
    /// How full the service is; null if it does not say. Anybody who reaches a replica can ask, so it must be cheap. Of
    /// the context only <see cref="ExecutionContext.Version"/> and <see cref="ExecutionContext.SpaceLimit"/> are set.
    /// </summary>
    ServiceUsage? UsageIn(in ExecutionContext context) => null;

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
    /// Writes the result of an operation that is not executed because its client was revoked; empty by default.
    /// </summary>
    /// <returns>The length of the result in bytes.</returns>
    int Refuse(ReadOnlySpan<byte> operation, Span<byte> result) => 0;
}
