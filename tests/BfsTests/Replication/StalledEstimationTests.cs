using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;
using static BfsTests.Replication.AdministeredCluster;

namespace BfsTests.Replication;

/// <summary>A recovery whose estimation gets only 2f answers, which do not suffice (§4.3.2).</summary>
public sealed class StalledEstimationTests
{
    private const long Second = 1_000_000;
    private const int Period = 8;

    /// <summary>Only one replica still knows the last checkpoint's batch. Combined seed 840400 had this.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void The_drive_continues_when_a_replica_recovers_after_a_power_failure(int recovering)
    {
        using var a = new AdministeredCluster(Period);
        while (a.Replicas[1].LastCommitted.Value % Period != Period - 1)
        {
            a.Add(kind: RequestKind.Durable);
            a.Pass(100_000);
        }
        a.Cluster.Filter = (to, _, m) => to != 2 && m.Tag() != MessageTag.Checkpoint;
        a.Cluster.Logs[3].SyncWanted = _ => { };
        a.Add(client: 1);
        a.Pass(50_000);
        Assert.Equal(0, a.Replicas[1].LastCommitted.Value % Period);
        a.FailPower(0, 3);
        // Replica 2 would prepare the batch if replica 1 passed its proposal on.
        a.Cluster.Filter = (_, _, m) => m.Tag() != MessageTag.PrePrepare || BitConverter.ToInt64(m, 8) > 0;
        a.Restart(recovering, recover: true);
        a.Boot(3);
        Assert.True(a.Add(kind: RequestKind.Durable) is not null, a.ToString());
        a.Pass(20 * Second);
        Assert.Equal(RecoveryPhase.Recovered, a.Replicas[recovering].Recovery.Phase);
    }

    [Fact]
    public void A_stalled_estimation_does_not_adopt_an_attackers_checkpoint()
    {
        using InMemoryCluster cluster =
            new InMemoryCluster(c => c with { CheckpointPeriod = Period, LogSize = 2 * Period }).Start();
        Assert.NotNull(cluster.Invoke([(byte)'a', 0, 0]));
        var image = new PagedState(Replica.StateBytes(cluster.Config));
        image.Window(0, 4096).Modify(4000, 8)[0] = 66;
        image.TakeCheckpoint(new SeqNum(8_000));
        image.DiscardBefore(new SeqNum(8_000));
        cluster.Logs[2] = new MemoryVoteLog();
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        cluster.Restart(2, image, recover: true);
        cluster.Pass(25 * Second);
        Assert.Equal(RecoveryPhase.Estimation, cluster.Replicas[2].Recovery.Phase);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(20 * Second);
        Assert.Equal(RecoveryPhase.Recovered, cluster.Replicas[2].Recovery.Phase);
        Assert.Single(cluster.Replicas.Select(r => (r.StableCheckpoint, r.StableDigest)).Distinct());
        Assert.InRange(cluster.Replicas[2].StableCheckpoint.Value, 1, 100);
    }
}
