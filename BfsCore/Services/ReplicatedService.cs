using BfsCore.State;

namespace BfsCore;

/// <summary>
/// A service to replicate, for a start: only <see cref="Execute"/> has to be written. It is <see cref="IService"/> with
/// what most services do in the other calls, and the same rules: results and state follow from the state, the operation
/// and the context alone, and whatever must last is in <see cref="State"/>.
/// </summary>
public abstract class ReplicatedService : IService
{
    private StateRegion? _state;

    /// <summary>What is replicated: zeros at first.</summary>
    protected StateRegion State => _state ?? throw new InvalidOperationException("the state is there from Opened on");

    /// <summary>
    /// Executes an operation, which may be any bytes, and writes its result, which may be as long as the span.
    /// </summary>
    /// <returns>The length of the result in bytes.</returns>
    protected abstract int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result);

    /// <summary>
    /// Whether an operation, which may be any bytes, cannot change the state. Clients may then have it executed without
    /// an agreement on its order (<see cref="Hosting.ServiceClient.QueryAsync"/>).
    /// </summary>
    protected virtual bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

    /// <summary><see cref="State"/> is there. What is written now must be the same on every replica.</summary>
    protected virtual void Opened()
    {
    }

    /// <summary>The state has become another one: whatever is kept outside it must be forgotten.</summary>
    protected virtual void StateReplaced()
    {
    }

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
