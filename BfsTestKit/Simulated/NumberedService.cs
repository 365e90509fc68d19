using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTestKit.Simulated;

/// <summary>
/// Prefixes the service's operations with a number that the service does not see, so that the simulator can distinguish
/// equal operations.
/// </summary>
internal sealed class NumberedService(IService inner) : IService
{
    public const int NumberBytes = sizeof(long);

    public void Open(StateRegion state) => inner.Open(state);

    public void StateReplaced() => inner.StateReplaced();

    public long? SpaceUsed => inner.SpaceUsed;

    int IService.MaxOperationBytes => inner.MaxOperationBytes;

    public bool HasChores => inner.HasChores;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(WithoutNumber(operation));

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        inner.Execute(context, WithoutNumber(operation), result);

    private static ReadOnlySpan<byte> WithoutNumber(ReadOnlySpan<byte> operation) =>
        operation[Math.Min(NumberBytes, operation.Length)..];
}
