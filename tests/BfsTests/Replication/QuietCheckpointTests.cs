using BfsCore;

namespace BfsTests.Replication;

/// <summary>An idle cluster takes a checkpoint, so that a restart has little to replay.</summary>
public sealed class QuietCheckpointTests
{
    [Fact]
    public void Replicas_without_work_reach_the_next_checkpoint_once()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.NotNull(cluster.Invoke([(byte)'a', 16, 0]));
        for (int i = 0; i < 3; i++)
        {
            cluster.Replicas.ForEach(r => r.ReachCheckpoint());
            cluster.Pass(1_000_000);
            Assert.All(cluster.Replicas, r => Assert.Equal(new SeqNum(cluster.Config.CheckpointPeriod),
                r.StableCheckpoint));
            Assert.All(cluster.Replicas, r => Assert.Equal(r.StableCheckpoint, r.LastExecuted));
        }
    }
}
