using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>A replica is in another view than the others for a while.</summary>
public sealed class ViewEntryTests
{
    [Theory]
    [InlineData(3)]
    [InlineData(40)]
    public void Batches_learned_from_a_view_are_not_undone_on_entering_it(int operations)
    {
        using var a = new AdministeredCluster();
        a.Work(2);
        a.Cluster.Filter = (to, _, m) =>
            to != 3 || m.Tag() is not (MessageTag.ViewChange or MessageTag.NewView or MessageTag.StatusActive);
        a.Replicas[..3].ForEach(r => r.LeaveView());
        a.Work(operations);
        a.Pass(3_000_000);
        Assert.Equal((0, 2 + operations), (a.Replicas[3].View.Value, a.CounterAt(3)));

        bool diverged = false;
        a.Cluster.Filter = (_, _, _) =>
        {
            diverged |= a.Replicas[3].Diverged;
            return true;
        };
        a.Pass(3_000_000);
        Assert.Equal((1, true), (a.Replicas[3].View.Value, a.Replicas[3].ViewActive));
        Assert.Equal((false, 0), (diverged, a.Replicas[3].Counters.Rollbacks));
    }

    [Fact]
    public void A_replica_vouches_for_its_disk_only_in_a_view_that_it_has_entered()
    {
        using var a = new AdministeredCluster();
        var views = new HashSet<long>();
        a.Cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && Reply.TryParse(m, a.Founding.Format, out Reply reply))
            {
                views.Add(reply.View.Value);
            }
            return m.Tag() is not (MessageTag.Reply or MessageTag.ViewChange);
        };
        long tag = a.Begin('a', kind: RequestKind.Durable);
        a.Pass(50_000);
        a.Replicas[3].LeaveView();
        a.Pass(3_000_000);
        Assert.Equal([0], views);

        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }

    /// <summary>
    /// Only the primary of view 5 has a VIEW-CHANGE to resend, as in combined seed 8436. The others entered that view
    /// while they were non-voting.
    /// </summary>
    [Theory]
    [InlineData(true, 5)]
    [InlineData(false, 6)]
    public void A_rebuilt_replica_joins_others_that_have_no_view_changes(bool othersAcknowledge, long commonView)
    {
        using var a = new AdministeredCluster(period: 4);
        for (int view = 1; view <= 5; view++)
        {
            a.Replicas.ForEach(replica => replica.LeaveView());
            a.Work(1);
        }
        bool hearsBackups = false;
        a.Cluster.Filter = (to, from, m) => to != 3 || from == 1 || a.Replicas[0].View.Value > 5 || m.Tag() switch
        {
            MessageTag.ViewChange => false,
            MessageTag.ViewChangeAck => othersAcknowledge,
            MessageTag.StatusActive => hearsBackups,
            _ => true,
        };
        a.LoseDisk(3);
        a.Boot(3);
        a.Pass(5_000_000);
        // The status of one replica may be a lie.
        Assert.True(a.Replicas[3] is { View.Value: 0, IsSilent: false }, a.ToString());

        hearsBackups = true;
        a.Pass(15_000_000);
        Assert.True(a.Replicas.All(replica => replica.ViewActive && replica.View.Value == commonView), a.ToString());
    }

    [Fact]
    public void A_non_voting_replica_that_cannot_enter_its_view_sleeps()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Replicas.ForEach(replica => replica.LeaveView());
        a.Work(9);
        a.Cluster.Filter = (to, _, m) => to != 3
            || m.Tag() is MessageTag.NewKey or MessageTag.ViewChange or MessageTag.StatusActive;
        a.LoseDisk(3);
        a.Boot(3);
        a.Pass(5_000_000);
        Assert.True(a.Replicas[3] is { View.Value: 1, ViewActive: false, IsSilent: true }, a.ToString());
        Assert.InRange(a.Replicas[3].NextDeadlineMicros, a.Cluster.NowMicros, long.MaxValue);
    }

    [Fact]
    public void A_replica_follows_no_status_while_its_recovery_estimates()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Filter = (to, _, m) => to != 3 || m.Tag() != MessageTag.ReplyStable;
        a.Restart(3, recover: true);
        for (int view = 1; view <= 2; view++)
        {
            a.Replicas[..3].ForEach(replica => replica.LeaveView());
            a.Work(1);
        }
        a.Pass(3_500_000);
        Assert.True(a.Replicas[0].View.Value == 2 && a.Replicas[3].View.Value < 2, a.ToString());
    }

    [Fact]
    public void Lost_view_changes_are_sent_again_before_any_timeout()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Filter = (_, _, m) => m.Tag() != MessageTag.ViewChange;
        a.Replicas.ForEach(replica => replica.LeaveView());
        a.Pass(50_000);
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(500_000);
        Assert.True(a.Replicas.All(replica => replica is { View.Value: 1, ViewActive: true }), a.ToString());
    }
}
