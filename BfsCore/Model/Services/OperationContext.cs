using BfsCore.State;

namespace BfsCore;

/// <summary>
/// What an execution may depend on besides the state and the operation: <see cref="ExecutionContext"/>, under a name
/// that does not clash with a type of .NET.
/// </summary>
/// <param name="Client">The authenticated sender.</param>
/// <param name="TimeNanos">
/// Agreed time in nanoseconds since 1970: greater than at every earlier batch. In a read-only execution the time of the
/// last executed batch.
/// </param>
/// <param name="ReadOnly">The state must not change: <see cref="StateRegion.Modify(long, int)"/> asserts.</param>
/// <param name="ResultPages">Lets the result refer to whole pages of the state; may be null.</param>
/// <param name="Parts">Records the parts of the state that are read and changed; may be null.</param>
public readonly record struct OperationContext(ClientId Client, long TimeNanos, bool ReadOnly,
    ResultPages? ResultPages = null, TouchedParts? Parts = null)
{
    /// <summary>
    /// Whether this call is a step of background work (<see cref="ReplicatedService.HasChores"/>): no client sent it,
    /// the operation is empty and the result is discarded.
    /// </summary>
    public bool IsChore => Client == default;

    /// <inheritdoc cref="ExecutionContext.SpaceLimit"/>
    public long? SpaceLimit { get; init; }

    /// <inheritdoc cref="ExecutionContext.Rights"/>
    public ClientInfo? Rights { get; init; }

    /// <inheritdoc cref="ExecutionContext.Clients"/>
    public IReadOnlyList<ClientInfo>? Clients { get; init; }

    /// <inheritdoc cref="ExecutionContext.Version"/>
    public int Version { get; init; }

    /// <inheritdoc cref="ExecutionContext.ClockNanos"/>
    public long ClockNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }

    /// <inheritdoc cref="ExecutionContext.ElapsedNanos"/>
    public long ElapsedNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }

    public static implicit operator OperationContext(in ExecutionContext context) =>
        new(context.Client, context.TimeNanos, context.ReadOnly, context.ResultPages, context.Parts)
        {
            SpaceLimit = context.SpaceLimit,
            Rights = context.Rights,
            Clients = context.Clients,
            Version = context.Version,
            ClockNanos = context.ClockNanos,
            ElapsedNanos = context.ElapsedNanos,
        };

    public static implicit operator ExecutionContext(in OperationContext context) =>
        new(context.Client, context.TimeNanos, context.ReadOnly, context.ResultPages, context.Parts)
        {
            SpaceLimit = context.SpaceLimit,
            Rights = context.Rights,
            Clients = context.Clients,
            Version = context.Version,
            ClockNanos = context.ClockNanos,
            ElapsedNanos = context.ElapsedNanos,
        };
}
