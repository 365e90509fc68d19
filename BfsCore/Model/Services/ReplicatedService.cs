using BfsCore.State;

namespace BfsCore;

/// <summary>
/// The base class of a replicated service: only <see cref="Execute"/> is required. It implements
/// <see cref="IService"/> with defaults, under the same rules: results and state depend only on the state, the
/// operation and the context, and everything that must persist is in <see cref="State"/>.
/// </summary>
public abstract class ReplicatedService : IService
{
    private StateRegion? _state;

    /// <summary>The replicated memory, initially zeros.</summary>
    protected StateRegion State => _state ?? throw new InvalidOperationException("the state is there from Opened on");

    /// <summary>
    /// Bytes of <see cref="State"/> in use; null, the default, if the service does not count them. A service that
    /// counts them receives <see cref="OperationContext.SpaceLimit"/> and may have chores.
    /// </summary>
    protected virtual long? SpaceUsed => null;

    /// <summary>
    /// Whether background work is pending, judging by the state alone. While it is true and <see cref="SpaceUsed"/> is
    /// not null, the replicas call <see cref="Execute"/> periodically with <see cref="OperationContext.IsChore"/> set.
    /// Each such call should do one small step.
    /// </summary>
    protected virtual bool HasChores => false;

    /// <summary>
    /// Overrides <see cref="HasChores"/> for background work that also depends on
    /// <see cref="OperationContext.Clients"/>, <see cref="OperationContext.Version"/> or
    /// <see cref="OperationContext.ClockNanos"/>, such as releasing what a revoked client held, or work on a schedule.
    /// No other member of the context is set.
    /// </summary>
    /// <remarks>The default asks the interface, which a subclass may implement again.</remarks>
    protected virtual bool HasChoresIn(in OperationContext context) => ((IService)this).HasChores;

    /// <summary>
    /// Executes an operation, which may be any bytes, and writes its result, which may be as long as the span.
    /// </summary>
    /// <returns>The length of the result in bytes.</returns>
    protected abstract int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result);

    /// <summary>
    /// Whether an operation, which may be any bytes, cannot change the state. Replicas execute such an operation
    /// without ordering it (<see cref="Hosting.ServiceClient.QueryAsync"/>).
    /// </summary>
    protected virtual bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

    /// <summary>Called once <see cref="State"/> is available. Every replica must write the same bytes here.</summary>
    protected virtual void Opened()
    {
    }

    /// <summary>Called after a rollback or a state transfer: invalidate everything cached outside the state.</summary>
    protected virtual void StateReplaced()
    {
    }

    long? IService.SpaceUsed => SpaceUsed;

    bool IService.HasChores => HasChores;

    bool IService.HasChoresIn(in ExecutionContext context) => HasChoresIn(context);

    void IService.Open(StateRegion state)
    {
        _state = state;
        Opened();
    }

    void IService.StateReplaced() => StateReplaced();

    bool IService.IsReadOnly(ReadOnlySpan<byte> operation) => IsReadOnly(operation);

    int IService.Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        Execute(context, operation, result);
}
