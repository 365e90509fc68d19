using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>Replicas whose disks cannot keep up with the clients slow down, without a view change.</summary>
public sealed class SlowDisksTests
{
    private static readonly byte[] Add = [(byte)'a', 16, 0];

    [Fact]
    public void The_primary_is_not_blamed_for_what_no_primary_may_order()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        bool isSaving = true;
        cluster.Replicas.ForEach(r => r.HoldsCheckpointsBack = () => isSaving);
        for (int i = 0; i < cluster.Config.LogSize; i++)
        {
            Assert.NotNull(cluster.Invoke(Add));
        }
        long tag = cluster.Results[0].NextTag;
        Assert.Null(cluster.Invoke(Add));
        cluster.Pass(20_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((0, new SeqNum(cluster.Config.LogSize)),
            (r.View.Value, r.LastCommitted)));

        isSaving = false;
        cluster.Pass(1_000_000);
        Assert.Contains(tag, cluster.Results[0].Completed.Keys);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>A dead primary is still replaced, within eight timeouts.</summary>
    [Theory]
    [InlineData(false, 1, 2)]
    [InlineData(true, 7, 10)]
    public void A_replica_whose_disk_is_busy_for_long_waits_longer_for_others(bool isBusy, int atLeast, int atMost)
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        if (isBusy)
        {
            cluster.Logs.ForEach(log => log.SyncWanted = _ => { });
        }
        Assert.True(cluster.Clients[0].TryInvoke(Add, RequestKind.Durable, cluster.Results[0].NextTag++));
        cluster.Pass(3_000_000);

        cluster.Ended.Add(0);
        Assert.Null(cluster.Invoke(Add, client: 1));
        cluster.Pass((atLeast * 1_000_000L) - 100_000);
        Assert.Equal(0, cluster.Replicas[1].View.Value);
        cluster.Pass((atMost - atLeast) * 1_000_000L);
        Assert.NotEqual(0, cluster.Replicas[1].View.Value);
    }
}
