using BfsCore;

namespace BfsSim.Services;

/// <summary>
/// Checks the time of each execution: a time beyond every correct clock was accepted from a faulty primary (§5.4).
/// </summary>
/// <param name="latestNanos">Where the clock of a correct replica may be at most, with the skew that backups
/// tolerate.</param>
/// <param name="executed">Receives the time of each execution.</param>
internal sealed class TimedService(IService inner, Func<long> latestNanos, Action<long> executed)
    : ServiceDecorator(inner)
{
    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        SimulationException.Require(context.TimeNanos <= latestNanos(),
            $"an operation is executed at {context.TimeNanos} ns, later than any correct clock allows");
        executed(context.TimeNanos);
        return base.Execute(context, operation, result);
    }
}
