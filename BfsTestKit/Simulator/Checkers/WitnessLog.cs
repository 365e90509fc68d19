using BfsCore;
using BfsSim.Services;

namespace BfsSim.Checkers;

/// <summary>An operation as replicas executed it.</summary>
internal readonly record struct WitnessedOperation(ClientId Client, long TimeNanos, byte[] Operation,
    long? SpaceLimit = null, int Version = 0, long ClockNanos = 0, long ElapsedNanos = 0, bool IsLargeStep = false,
    long StepBackNanos = 0);

/// <summary>
/// The order in which replicas executed operations, of batches that committed. Agreed time grows with every batch, so
/// it names the batch, whichever replica executed it and however often.
/// </summary>
internal sealed class WitnessLog
{
    private readonly SortedDictionary<long, List<WitnessedOperation>> _batches = [];

    /// <summary>A correct replica knows that a batch it executed has committed.</summary>
    public void Add(int replica, List<WitnessedOperation> batch)
    {
        long time = batch[0].TimeNanos;
        if (!_batches.TryAdd(time, batch))
        {
            SimulationException.Require(Same(_batches[time], batch),
                $"replica {replica} executed other operations at time {time}");
        }
    }

    /// <summary>
    /// The operations that correct replicas executed, in order. Each batch counts once; all replicas executed it alike.
    /// </summary>
    public List<WitnessedOperation> Order => [.. _batches.Values.SelectMany(batch => batch)];

    private static bool Same(List<WitnessedOperation> a, List<WitnessedOperation> b) =>
        a.Count == b.Count && a.Zip(b).All(pair => Same(pair.First, pair.Second));

    private static bool Same(WitnessedOperation a, WitnessedOperation b) => a.Client == b.Client
        && a.SpaceLimit == b.SpaceLimit && a.Version == b.Version && a.IsLargeStep == b.IsLargeStep
        && a.Operation.AsSpan().SequenceEqual(b.Operation);
}

/// <summary>A service whose ordered executions are written down.</summary>
internal sealed class WitnessedService(IService inner, WitnessLog log, int replica) : ServiceDecorator(inner)
{
    private List<WitnessedOperation> _batch = [];

    /// <summary>The last execution was rolled back, or superseded by a state transfer.</summary>
    public override void StateReplaced()
    {
        _batch = [];
        base.StateReplaced();
    }

    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (!context.ReadOnly)
        {
            if (_batch.Count == 0 || _batch[0].TimeNanos != context.TimeNanos)
            {
                _batch = [];
            }
            _batch.Add(new WitnessedOperation(context.Client, context.TimeNanos, operation.ToArray(),
                context.SpaceLimit, context.Version, context.ClockNanos, context.ElapsedNanos, context.IsLargeStep,
                context.StepBackNanos));
        }
        return base.Execute(context, operation, result);
    }

    /// <summary>The last executed batch has committed.</summary>
    public void Commit()
    {
        if (_batch.Count > 0)
        {
            log.Add(replica, _batch);
        }
    }
}
