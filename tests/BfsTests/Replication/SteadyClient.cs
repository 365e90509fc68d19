namespace BfsTests.Replication;

/// <summary>A correct client that keeps operations in flight while virtual time passes.</summary>
internal sealed class SteadyClient(InMemoryCluster cluster, byte[] operation)
{
    private readonly Dictionary<long, long> _sinceMicros = [];

    public int InFlight { get; init; } = 1;
    public long StepMicros { get; init; } = 10_000;

    /// <summary>The operations that completed in the last <see cref="Run"/>.</summary>
    public long Completed { get; private set; }

    /// <summary>The longest wait in the last <see cref="Run"/>, also of an operation that is still in flight.</summary>
    public long LongestMicros { get; private set; }

    /// <param name="each">Called before each step.</param>
    /// <param name="until">Ends the run early.</param>
    public void Run(int seconds, Action? each = null, Func<bool>? until = null)
    {
        Collect();
        (Completed, LongestMicros) = (0, 0);
        for (long end = cluster.NowMicros + (seconds * 1_000_000L); cluster.NowMicros < end && until?.Invoke() != true;)
        {
            each?.Invoke();
            Invoke();
            cluster.Pass(StepMicros, StepMicros);
            Collect();
        }
    }

    private void Invoke()
    {
        ClientResults results = cluster.Results[0];
        while (_sinceMicros.Count < InFlight && cluster.Clients[0].TryInvoke(operation, false, results.NextTag))
        {
            _sinceMicros[results.NextTag++] = cluster.NowMicros;
        }
    }

    private void Collect()
    {
        foreach ((long tag, long since) in _sinceMicros.ToList())
        {
            LongestMicros = Math.Max(LongestMicros, cluster.NowMicros - since);
            if (cluster.Results[0].Completed.Remove(tag))
            {
                _sinceMicros.Remove(tag);
                Completed++;
            }
        }
    }
}
