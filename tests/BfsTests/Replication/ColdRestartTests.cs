using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>Power failures meet recoveries, lying disks, lost disks and each other.</summary>
public sealed class ColdRestartTests
{
    private static readonly int[] All = [0, 1, 2, 3];

    [Fact]
    public void Three_replicas_suffice_though_one_of_them_was_recovering()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Boot(0, 1);
        a.Pass(5_000_000);
        a.Restart(3, silently: true, recover: true);
        Assert.True(a.Add() == 2, a.ToString());
    }

    /// <summary>The primary is the first to learn that the quorum is lost, and has forgotten a proposal.</summary>
    [Fact]
    public void A_recovering_primary_proposes_nothing_more_in_its_view_after_a_cold_restart()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Assert.Equal(2, a.Add());
        a.FailPower(All);
        List<byte[]> proposals = a.Cluster.Record((_, from, m) => from == 0 && m.Is(MessageTag.PrePrepare),
            passes: (to, _, m) => to == 0 || !m.Is(MessageTag.ReplyStable));
        a.Boot(1, 2);
        a.Restart(0, silently: true, recover: true);
        long tag = a.Begin('a', client: 1);
        a.Pass(500_000);
        Assert.Empty(proposals);
        Assert.True(a.Replicas[0] is { IsSilent: false, View.Value: 1 }, a.ToString());
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(2, a.Await(tag, client: 1));
    }

    /// <summary>Replicas 1 and 2 vote again, but have committed nothing, and cannot without replica 3.</summary>
    [Fact]
    public void A_late_starter_joins_an_unfinished_cold_restart_without_a_grace_period()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.ViewChange);
        a.Boot(0, 1, 2);
        a.Pass(500_000);
        Assert.All(a.Replicas[..3], r => Assert.False(r.IsSilent));
        a.Cluster.Ended.Add(0);
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(3);
        a.Pass(500_000);
        Assert.False(a.Replicas[3].IsSilent, a.ToString());
        Assert.Equal(2, a.Add());
    }

    /// <summary>
    /// Only the disks of replicas 0 and 1 have reached a checkpoint. The view after the power failure starts from it,
    /// but a later one that is decided without one of them could start before it.
    /// </summary>
    [Fact]
    public void No_client_gets_a_result_from_a_provisional_checkpoint_until_a_quorum_has_it_stable()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Logs[2..].ForEach(log => log.SyncWanted = _ => { });
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Checkpoint);
        while (a.Replicas[0].LastCommitted.Value < a.Founding.CheckpointPeriod)
        {
            a.Work(1);
        }
        long counter = a.CounterAt(0);
        a.FailPower(All);
        a.Boot(0, 1, 2);
        long tag = a.Begin('a');
        Assert.Null(a.Await(tag, timeoutMicros: 3_000_000));
        Assert.All([0, 1, 2], i => Assert.Equal(counter + 1, a.CounterAt(i)));
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(counter + 1, a.Await(tag));
    }

    [Fact]
    public void Three_replicas_suffice_though_one_of_them_was_silent_before()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(3);
        // It learns its bound, which the cluster does not reach.
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.PrePrepare);
        a.Boot(3);
        a.Pass(300_000);
        Assert.True(a.Replicas[3].IsSilent);
        a.FailPower(0, 1, 2);
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(0, 1);
        Assert.True(a.Add() == 2, a.ToString());
    }

    /// <summary>Replica 0 is the faulty one: its disk loses what was synced. Replica 2 starts late.</summary>
    [Fact]
    public void A_durable_request_survives_a_power_failure_during_a_recovery()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        // Replica 3 learns of the batch without voting for it.
        a.Cluster.Filter = (to, _, m) => !(to == 3 && m.Is(MessageTag.PrePrepare));
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Cluster.Logs[0] = earlier;
        a.Cluster.Filter = (to, _, m) => !(to == 3 && m.Is(MessageTag.ReplyStable));
        a.Boot(0, 1);
        a.Restart(3, silently: true, recover: true);
        a.Pass(500_000);
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(5_000_000);
        a.Boot(2);
        a.Pass(15_000_000);
        Assert.Equal(2, a.Read());
    }

    /// <summary>
    /// Replica 3 remembers that a quorum has some batches on disk. One of that quorum lied, and the view after the
    /// power failure begins without them, since before version 9 a cold restart keeps nothing else in P.
    /// </summary>
    [Fact]
    public void A_durability_mark_ends_with_the_batches_that_it_was_for()
    {
        using var a = new AdministeredCluster(speaks: 8);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        a.Cluster.Filter = (to, from, m) => to != 2 && from != 2 && (!m.Is(MessageTag.OnDisk) || to == 3);
        a.Work(3);
        Assert.Null(a.Add(client: 1, kind: RequestKind.Durable, timeoutMicros: 30_000));
        a.FailPower(All);
        a.Cluster.Logs[0] = earlier;
        const int Gone = Limits.FirstClientId + 1;
        a.Cluster.Filter = (_, from, m) => from != Gone && !(from == 3 && m.Is(MessageTag.ViewChange));
        a.Boot(All);
        a.Pass(3_000_000);
        Assert.All(All, i => Assert.Equal(1, a.CounterAt(i)));

        // With its disk stalled, it cannot know any later batch to be durable.
        a.Cluster.Logs[3].SyncWanted = _ => { };
        List<byte[]> replies = a.Cluster.Record((_, from, m) => from == 3 && m.Is(MessageTag.Reply),
            passes: (_, from, _) => from != Gone);
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        Assert.Empty(replies);
    }

    [Fact]
    public void A_durable_request_is_confirmed_only_by_marks_of_the_present_view()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Ended.Add(3);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Reply);
        long tag = a.Begin('a', kind: RequestKind.Durable);
        a.Pass(100_000);
        a.Cluster.Filter = (_, _, m) => m.Tag() is not (MessageTag.OnDisk or MessageTag.Request);
        a.Replicas[..3].ForEach(r => r.LeaveView());
        a.Pass(100_000);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.OnDisk);
        Assert.Null(a.Await(tag, timeoutMicros: 3_000_000));
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }

    [Fact]
    public void A_reply_that_waited_for_leases_is_not_safe_by_the_mark_of_an_earlier_view()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Ended.Add(3);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Reply);
        long tag = a.Begin('a', kind: RequestKind.Durable);
        a.Pass(30_000);
        // After a restart replies wait until the leases that it may have granted have expired.
        Array.ForEach([0, 1, 2], i => a.Restart(i));
        a.Pass(300_000);
        a.Cluster.Filter = (_, _, m) => m.Tag() is not (MessageTag.OnDisk or MessageTag.Request);
        a.Replicas[..3].ForEach(r => r.LeaveView());
        Assert.Null(a.Await(tag, timeoutMicros: 3_000_000));
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }

    [Fact]
    public void A_durable_request_is_not_safe_just_because_an_image_has_it()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Cluster.Ended.Add(3);
        a.Cluster.Filter = (to, _, m) => !m.Is(MessageTag.OnDisk)
            && (m.Tag(), to) != (MessageTag.Reply, Limits.FirstClientId);
        long tag = a.Begin('a', kind: RequestKind.Durable);
        a.Work(8, client: 1);
        a.RestartCleanly(0, 1, 2);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.OnDisk);
        Assert.Null(a.Await(tag, timeoutMicros: 5_000_000));
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }

    [Fact]
    public void A_kept_batch_is_named_with_the_last_view_that_its_replica_entered()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        var named = new List<ViewChangeEntry>();
        a.Cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && ViewChange.TryParse(m, a.Founding, out ViewChange message))
            {
                named.AddRange(ViewChangeFacts.From(message).PrePrepared);
            }
            return !m.Is(MessageTag.ViewChangeAck);
        };
        for (int failure = 0; failure < 3; failure++)
        {
            a.FailPower(All);
            a.Boot(All);
            a.Pass(300_000);
            a.SaveImage(3);
        }
        Assert.True(a.Replicas[3].View.Value >= 3);
        Assert.Equal([0], named.Select(q => q.View.Value).Distinct());
    }

    [Fact]
    public void A_replica_that_kept_its_power_vouches_for_a_batch_that_it_only_learned_of()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Filter = (to, _, m) => !(to == 3 && m.Is(MessageTag.PrePrepare));
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        a.Pass(2_000_000);
        SeqNum learned = a.Replicas[3].LastCommitted;
        Assert.Equal(2, a.CounterAt(3));
        ViewChangeFacts? facts = null;
        a.Cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && ViewChange.TryParse(m, a.Founding, out ViewChange v))
            {
                facts = ViewChangeFacts.From(v);
            }
            return true;
        };
        a.Replicas[3].LeaveView();
        a.Pass(500_000);
        Assert.Single(facts!.PrePreparedAt(learned));
    }

    [Fact]
    public void A_batch_retained_in_a_later_view_survives_a_log_rotation_and_another_power_failure()
    {
        using var a = new AdministeredCluster();
        a.Replicas.ForEach(r => r.LeaveView());
        a.Work(2);
        Assert.Equal(3, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Boot(All);
        Array.ForEach(All, a.SaveImage);
        a.Cluster.Filter = (_, _, _) => false;
        a.FailPower(All);
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(0, 1, 2);
        Assert.Equal(3, a.Read());
    }

    [Fact]
    public void A_committed_batch_replaces_others_in_Q_and_binds_with_the_view_of_its_mark()
    {
        var seq = new SeqNum(1);
        Digest committed = Digest.Read(Enumerable.Repeat((byte)1, Digest.SizeBytes).ToArray());
        var sets = new ViewChangeSets(f: 1);
        sets.AddCommitted(new ViewChangeEntry(seq, committed, new View(0)), binds: true);
        sets.AddPrePrepared(new ViewChangeEntry(seq, default, new View(1)));
        sets.AddCommitted(new ViewChangeEntry(seq, committed, new View(2)), durableIn: new View(1));
        Assert.Equal([new ViewChangeEntry(seq, committed, new View(2))], sets.PrePrepared);
        Assert.Equal([new ViewChangeEntry(seq, committed, new View(1))], sets.Prepared);
    }

    /// <summary>The holders of the batch remember the view of the mark, and can back no claim of a later one.</summary>
    [Fact]
    public void A_new_view_can_choose_a_batch_that_only_one_durability_mark_binds()
    {
        var seq = new SeqNum(1);
        Digest digest = Digest.Read(Enumerable.Repeat((byte)1, Digest.SizeBytes).ToArray());
        var batch = new ViewChangeEntry(seq, digest, new View(1)) { IsCommitted = true };
        ViewChangeFacts[] s = [Holder(0, durableIn: batch.View), Holder(1, null), Holder(2, null)];
        Assert.True(s[0].TryGetPrepared(seq, out _));
        Assert.True(NewViewDecision.TryChoose(s, f: 1, seq, (_, _) => true, out Digest chosen));
        Assert.Equal(digest, chosen);

        ViewChangeFacts Holder(int replica, View? durableIn)
        {
            var sets = new ViewChangeSets(f: 1);
            sets.AddCommittedBeside(batch, durableIn);
            return new(new ReplicaId(replica), default, [], [.. sets.Prepared], [.. sets.PrePrepared]);
        }
    }

    [Fact]
    public void Batches_that_a_silent_replica_executed_before_it_knew_its_bound_are_replayed()
    {
        using var a = new AdministeredCluster();
        a.FailPower(3);
        // A query would have the log filled, and a stable checkpoint would then cover the batches.
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.QueryStable);
        a.Boot(3);
        a.Work(2);
        a.Pass(500_000);
        Assert.Equal((2, 0), (a.CounterAt(3), a.Replicas[3].StableCheckpoint.Value));
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(3_000_000);
        Assert.False(a.Replicas[3].IsSilent);
        SeqNum committed = a.Replicas[3].LastCommitted;
        a.Restart(3);
        Assert.Equal(committed, a.Replicas[3].LastCommitted);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_replica_that_kept_its_power_undoes_what_the_others_lost(bool restarted)
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Work(3);
        a.Pass(100_000);
        if (restarted)
        {
            a.Restart(3);
        }
        a.FailPower(0, 1, 2);
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.Boot(0, 1, 2);
        Assert.Equal(2, a.Add(client: 1));
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(3_000_000);
        Assert.Equal(2, a.CounterAt(3));
        if (restarted)
        {
            a.Restart(3);
        }
        // Batches that had prepared there block no later view.
        a.Cluster.Ended.Add(2);
        Array.ForEach([0, 1, 3], i => a.Replicas[i].LeaveView());
        Assert.Equal(3, a.Add(client: 1, kind: RequestKind.Durable));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Blank_replicas_outvote_no_history_until_an_operator_says_so(bool survivorLostPower)
    {
        using var a = new AdministeredCluster(period: 4);
        a.Work(9);
        Assert.Equal(10, a.Add(kind: RequestKind.Durable));
        Array.ForEach([0, 1, 2], a.LoseDisk);
        if (survivorLostPower)
        {
            a.FailPower(3);
            a.Boot(3);
        }
        a.Boot(0, 1, 2);
        long read = a.Begin('r');
        Assert.Null(a.Await(read, timeoutMicros: 5_000_000));
        // Nor do they forget that they are blank.
        a.Boot(0, 1, 2);
        Assert.Null(a.Await(read, timeoutMicros: 5_000_000));
        Assert.All(a.Replicas[..3], r => Assert.True(r.IsBlank));

        Array.ForEach(All, i => a.Restart(i, vote: true));
        Assert.True(a.Await(read) == 10, a.ToString());
    }

    [Fact]
    public void A_recovering_replica_does_not_distrust_its_state_on_the_word_of_blank_ones()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Work(20);
        a.SaveImage(3);
        Array.ForEach([0, 1, 2], a.LoseDisk);
        a.Boot(0, 1, 2);
        a.Restart(3, recover: true);
        a.Pass(5_000_000);
        Assert.True(a.Replicas[3].StateIsWhole);
        Assert.Equal(20, a.CounterAt(3));
    }

    [Fact]
    public void Blank_replicas_wait_for_the_one_that_is_down()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Array.ForEach([0, 1, 2], a.LoseDisk);
        a.Cluster.Ended.Add(3);
        a.Boot(0, 1, 2);
        Assert.Null(a.Read(timeoutMicros: 10_000_000));
    }

    [Fact]
    public void A_cluster_starts_when_all_replicas_are_blank()
    {
        using var a = new AdministeredCluster();
        Array.ForEach(All, a.LoseDisk);
        a.Cluster.Observer.Forget();
        a.Boot(All);
        Assert.Equal(1, a.Add());
    }
}
