using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>Restarts, power failures and replacements at moments that the simulator meets only rarely.</summary>
public sealed class RestartScenarioTests
{
    private static readonly int[] s_all = [0, 1, 2, 3];

    /// <summary>After the log's rotation, only the replica's VIEW-CHANGE records the batch.</summary>
    [Fact]
    public void A_replica_answers_no_read_without_a_batch_that_prepared_before_two_starts()
    {
        using var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        a.Work(1);
        bool hearsCommits = false, isNeeded = false;
        a.Cluster.Filter = (to, _, m) => m.Tag() switch
        {
            MessageTag.Commit or MessageTag.Committed => to != 3 || hearsCommits,
            MessageTag.Request => to != 2 || !isNeeded,
            _ => true,
        };
        Assert.Equal(2, a.Add());
        a.Replicas[3].LeaveView();
        a.Restart(3);
        a.Replicas[3].RestartLog();
        a.Restart(3);
        a.Pass(500_000);
        Assert.Equal(1, a.CounterAt(3));
        isNeeded = true;
        Assert.Equal(2, a.Read(kind: RequestKind.ReadOnly));
        Assert.Equal(0, a.Replicas[3].Counters.ReadOnlyExecuted);

        hearsCommits = true;
        a.Pass(3_000_000);
        Assert.Equal(2, a.Read(kind: RequestKind.ReadOnly));
        Assert.True(a.Replicas[3].Counters.ReadOnlyExecuted > 0, a.ToString());
    }

    [Fact]
    public void The_successor_of_a_primary_begins_to_vote_in_an_idle_cluster()
    {
        using var a = new AdministeredCluster();
        a.Work(1);
        Assert.True(a.Replicas[0].IsPrimary);
        a.Replace(0);
        a.Pass(15_000_000, 50_000);
        Assert.True(a.Replicas[0] is { IsSilent: false, IsPrimary: false, ViewActive: true }, a.ToString());
        a.Cluster.Ended.Add(3);
        Assert.Equal(2, a.Add());
    }

    [Fact]
    public void The_first_view_is_not_used_again_after_a_power_failure_has_erased_all_its_votes()
    {
        using var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        a.Cluster.Logs.ForEach(log => log.SyncAll());
        a.Work(1);
        a.FailPower(s_all);
        a.Boot(s_all);
        Assert.All(a.Replicas, r => Assert.False(r.HasHistory || r.IsBlank));
        Assert.Equal(1, a.Add(client: 1));
        Assert.All(a.Replicas, r => Assert.True(r.View.Value > 0));
    }

    [Fact]
    public void A_request_that_outlives_the_batch_before_it_is_reported_for_its_other_result()
    {
        using var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        // Only the second of two batches reaches the disks, and only as a vote of the backups.
        long first = a.Replicas[0].LastCommitted.Value + 1;
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Prepare)
            && !(PrePrepare.TryParse(m, a.Founding.Format, out PrePrepare proposal) && proposal.Seq.Value == first);
        long lost = a.Begin('a', client: 1);
        a.Pass(10_000);
        long kept = a.Begin('a');
        a.Pass(10_000);
        a.Cluster.Logs.Skip(1).ToList().ForEach(log => log.SyncAll());
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal((2, 3), (a.Await(lost, client: 1), a.Await(kept)));

        a.FailPower(s_all);
        a.Boot(s_all);
        Assert.Equal(2, a.Read(kind: RequestKind.Durable));
        Assert.Equal(1, a.Losses[0]);
    }

    [Fact]
    public void A_replica_that_caught_up_on_top_of_a_discarded_batch_repairs_its_state_in_a_later_view()
    {
        const int Period = 4;
        using var a = new AdministeredCluster(Period, firstVersion: ProtocolVersion.Latest);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Work(1);
        // Replica 3 keeps its power, hears of neither views nor checkpoints, and learns the others' later batches.
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.FailPower(0, 1, 2);
        a.Boot(0, 1, 2);
        Assert.Equal(1, a.Read(client: 1));
        bool becomesStable = false;
        a.Cluster.Filter = (to, _, m) => m.Tag() switch
        {
            MessageTag.Checkpoint => to != 3 && becomesStable,
            MessageTag.ViewChange or MessageTag.NewView => to != 3,
            _ => true,
        };
        a.Cluster.Observer.ComparesCheckpoints = false;
        while (a.Replicas[0].LastCommitted.Value < Period)
        {
            a.Read(client: 1);
        }
        a.Pass(2_000_000);
        becomesStable = true;
        a.Pass(2_000_000);
        Assert.Equal(Period, a.Replicas[0].StableCheckpoint.Value);
        Assert.True(a.Replicas[3].LastCommitted.Value >= Period, a.ToString());
        Assert.Equal((1, 2), (a.CounterAt(0), a.CounterAt(3)));

        a.Cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.Checkpoint);
        a.Replicas.Take(3).ToList().ForEach(r => r.LeaveView());
        a.Pass(1_000_000);
        Assert.Equal((a.Replicas[0].View, 1), (a.Replicas[3].View, a.CounterAt(3)));
    }
}
