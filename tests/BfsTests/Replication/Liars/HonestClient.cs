namespace BfsTests.Replication.Liars;

/// <summary>
/// A client that runs operations in sequence, at most one per millisecond. Time is virtual and messages are instant, so
/// its throughput measures how long it was blocked, and is the same on every machine.
/// </summary>
internal sealed class HonestClient(InMemoryCluster cluster, int client, params byte[] operation)
{
    private long _tag;

    /// <summary>Operations that were done so far.</summary>
    public int Done => cluster.Results[client].Completed.Count;

    /// <summary>The share of milliseconds in which an operation was done.</summary>
    /// <param name="meanwhile">Another party's action, given the number of the millisecond.</param>
    public double Work(int millis, Action<int>? meanwhile = null)
    {
        int before = Done;
        for (int milli = 0; milli < millis; milli++)
        {
            meanwhile?.Invoke(milli);
            if (_tag == 0 || cluster.Results[client].Completed.ContainsKey(_tag))
            {
                Assert.True(cluster.Clients[client].TryInvoke(operation, readOnly: false, ++_tag));
            }
            cluster.Pass(1_000, 1_000);
        }
        return (double)(Done - before) / millis;
    }
}
