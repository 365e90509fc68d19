using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTestKit.Simulated;

/// <summary>
/// The service under operations that begin with a number, which it does not see: so the simulator can tell apart two
/// that are the same.
/// </summary>
internal sealed class NumberedService(IService inner) : IService
{
    public const int NumberBytes = sizeof(long);

    public void Open(StateRegion state) => inner.Open(state);

    public void StateReplaced() => inner.StateReplaced();

    public long? SpaceUsed => inner.SpaceUsed;

    public bool HasChores => inner.HasChores;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(WithoutNumber(operation));

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        inner.Execute(context, WithoutNumber(operation), result);

    private static ReadOnlySpan<byte> WithoutNumber(ReadOnlySpan<byte> operation) =>
        operation[Math.Min(NumberBytes, operation.Length)..];
}
