using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>A replica that is temporarily slower than the others just catches up.</summary>
public sealed class LaggingTests
{
    /// <summary>Transmitted separately from its batch (§5.1.5).</summary>
    private static readonly byte[] s_largeAdd = [(byte)'a', .. new byte[4096]];

    /// <summary>Others report commits: the primary did its part, and a view change would not help.</summary>
    [Fact]
    public void A_lagging_replica_does_not_leave_a_view_in_which_others_make_progress()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        cluster.Filter = (to, _, bytes) => to != 3
            || bytes[0] is not ((byte)MessageTag.Request or (byte)MessageTag.Batch);
        for (int i = 1; i <= 10; i++)
        {
            Assert.Equal(i, BitConverter.ToInt64(cluster.Invoke(s_largeAdd)!));
            cluster.Pass(500_000);
        }
        Assert.Equal(0, cluster.Replicas[3].LastExecuted.Value);
        Assert.All(cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));

        cluster.Filter = (_, _, _) => true;
        cluster.Pass(2_000_000);
        Assert.Equal(cluster.Replicas[0].LastExecuted, cluster.Replicas[3].LastExecuted);
    }
}
