using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsSim.Checkers;

/// <summary>An operation as replicas executed it.</summary>
internal readonly record struct WitnessedOperation(ClientId Client, long TimeNanos, byte[] Operation,
    long? SpaceLimit = null, int Version = 0, long ClockNanos = 0, long ElapsedNanos = 0);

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

    private static bool Same(List<WitnessedOperation> a, List<WitnessedOperation> b)
    {
        bool same = a.Count == b.Count;
        for (int i = 0; same && i < a.Count; i++)
        {
            same = a[i].Client == b[i].Client && a[i].SpaceLimit == b[i].SpaceLimit
                && a[i].Version == b[i].Version
                && a[i].Operation.AsSpan().SequenceEqual(b[i].Operation);
        }
        return same;
    }
}

/// <summary>A service whose ordered executions are written down.</summary>
internal sealed class WitnessedService(IService inner, WitnessLog log, int replica) : IService
{
    private List<WitnessedOperation> _batch = [];

    public void Open(StateRegion state) => inner.Open(state);

    /// <summary>The last execution was rolled back, or superseded by a state transfer.</summary>
    public void StateReplaced()
    {
        _batch = [];
        inner.StateReplaced();
    }

    public long? SpaceUsed => inner.SpaceUsed;

    int IService.MaxOperationBytes => inner.MaxOperationBytes;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(operation);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (!context.ReadOnly)
        {
            if (_batch.Count == 0 || _batch[0].TimeNanos != context.TimeNanos)
            {
                _batch = [];
            }
            _batch.Add(new WitnessedOperation(context.Client, context.TimeNanos, operation.ToArray(),
                context.SpaceLimit, context.Version, context.ClockNanos, context.ElapsedNanos));
        }
        return inner.Execute(context, operation, result);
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
