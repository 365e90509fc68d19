using BfsCore;
using BfsSim.Services;

namespace BfsTestKit.Simulated;

/// <summary>
/// Prefixes the service's operations with a number that the service does not see, so that the simulator can distinguish
/// equal operations.
/// </summary>
internal sealed class NumberedService(IService inner) : ServiceDecorator(inner)
{
    public const int NumberBytes = sizeof(long);

    public override bool IsReadOnly(ReadOnlySpan<byte> operation) => base.IsReadOnly(WithoutNumber(operation));

    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        base.Execute(context, WithoutNumber(operation), result);

    private static ReadOnlySpan<byte> WithoutNumber(ReadOnlySpan<byte> operation) =>
        operation[Math.Min(NumberBytes, operation.Length)..];
}
