using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>After any power failure, three correct replicas with their disks continue without an operator.</summary>
public sealed class PowerFailureProgressTests
{
    private const long Second = 1_000_000;

    private static readonly int[] All = [0, 1, 2, 3];

    /// <summary>Each set of replicas that lose power, as a mask, with each one of them that may stay off.</summary>
    public static TheoryData<int, int> Failures()
    {
        var failures = new TheoryData<int, int>();
        for (int mask = 1; mask < 16; mask++)
        {
            foreach (int absent in All.Where(i => (mask >> i & 1) != 0).Append(-1))
            {
                failures.Add(mask, absent);
            }
        }
        return failures;
    }

    /// <summary>Combined seed 16152 had one of these cases.</summary>
    [Theory]
    [MemberData(nameof(Failures))]
    public void The_drive_continues_whichever_replicas_lose_power_under_load(int mask, int absent)
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        // The batch prepares at replica 1 alone, and commits nowhere.
        a.Cluster.Filter = (to, _, m) => !m.Is(MessageTag.Commit) && (!m.Is(MessageTag.Prepare) || to == 1);
        a.Begin('a', client: 1);
        a.Pass(10_000);
        Assert.Equal(2, a.CounterAt(1));
        int[] failing = [.. All.Where(i => (mask >> i & 1) != 0)];
        a.FailPower(failing);
        a.Cluster.Filter = WithoutClient(1);
        a.Boot([.. failing.Where(i => i != absent)]);
        Assert.True(a.Add(kind: RequestKind.Durable) >= 2, a.ToString());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_batch_that_one_survivor_has_prepared_is_kept_by_the_receipt_of_a_lost_vote(bool survivorRestarts)
    {
        using AdministeredCluster a = WithBatchPreparedWithoutReplica3();
        if (survivorRestarts)
        {
            a.Replicas[1].LeaveView();
            a.SaveImage(1);
            a.Restart(1);
        }
        a.Boot(2);
        Assert.True(a.Add() == 3, a.ToString());
        Assert.Equal(1, a.Replicas[2].Counters.VotesRestored);
        Assert.Equal(0, a.Losses[0]);
    }

    [Fact]
    public void A_receipt_for_another_vote_restores_nothing()
    {
        using AdministeredCluster a = WithBatchPreparedWithoutReplica3();
        int forged = 0;
        a.Cluster.Filter = (to, from, m) =>
        {
            if (Vote.TryParse(m, MessageTag.Receipt, a.Founding.Format, out Vote vote))
            {
                ulong receipt = Receipts.Of(vote.Replica, vote.Authenticator);
                Vote.Write(m, MessageTag.Receipt, a.Founding.Format, vote.View, vote.Seq.Next, default, vote.Replica);
                a.Replicas[from].Keys.Authenticate(m.AsSpan(0, Vote.HeaderBytes), m.AsSpan(Vote.HeaderBytes), receipt,
                    covered: true);
                forged++;
            }
            return WithoutClient(1)(to, from, m);
        };
        a.Boot(2);
        Assert.Null(a.Add(timeoutMicros: 10 * Second));
        Assert.NotEqual(0, forged);
        Assert.Equal(0, a.Replicas[2].Counters.VotesRestored);
    }

    [Fact]
    public void A_vote_whose_receipt_was_altered_in_transit_is_rejected()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add());
        a.Cluster.Filter = (_, from, m) =>
        {
            if (m.Is(MessageTag.Prepare))
            {
                Receipts.Set(m.AsSpan(Vote.HeaderBytes), new ReplicaId(from), 0);
            }
            return true;
        };
        Assert.Null(a.Add(timeoutMicros: 100_000));
    }

    [Fact]
    public void A_recovery_voids_the_receipts_that_an_intruder_can_make()
    {
        using var a = new AdministeredCluster();
        var store = (MemoryStore)a.Cluster.Stores[2];
        ulong IssueWithStoredKey()
        {
            var key = new ReceiptKey(a.Founding, store, new TestEntropy(1), null!);
            key.Start();
            return key.Issue(default, new SeqNum(1000), default);
        }
        ulong stolen = IssueWithStoredKey();
        a.Restart(2);
        Assert.Equal(stolen, IssueWithStoredKey());
        a.Restart(2, recover: true);
        a.Pass(3 * Second);
        Assert.Equal(RecoveryPhase.Recovered, a.Replicas[2].Recovery.Phase);
        Assert.NotEqual(stolen, IssueWithStoredKey());
    }

    [Fact]
    public void A_replica_that_lost_a_stable_checkpoint_takes_back_its_votes_above_its_log()
    {
        using var a = new AdministeredCluster(period: 4);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        // The disk of replica 2 stalls, and the others make checkpoints stable without it.
        a.Cluster.Logs[2].SyncWanted = _ => { };
        a.Work(20);
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        Assert.Equal(22, a.Add());
        Assert.NotEqual(a.Replicas[1].StableCheckpoint, a.Replicas[1].LastCommitted);
        a.FailPower(0, 2);
        a.Cluster.Logs[2].SyncWanted = null;
        a.Cluster.Filter = (_, _, m) => m.Tag() is not (MessageTag.Committed or MessageTag.Checkpoint)
            || (a.Replicas[1].View.Value > 0 && a.Replicas[1].ViewActive);
        a.Boot(2);
        Assert.True(a.Add() == 23, a.ToString());
    }

    /// <summary>
    /// Replica 2 keeps its power, and has prepared a batch above the others' logs. They enter a view without it, and
    /// replica 3 fails before their lost checkpoint is stable again, as in combined seed 7042.
    /// </summary>
    [Fact]
    public void A_replica_takes_back_its_votes_above_its_log_also_after_it_has_entered_a_view()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Cluster.Filter = (_, _, m) => m.Tag() != MessageTag.Checkpoint;
        a.Work(4 - (int)a.Replicas[2].LastCommitted.Value);
        a.Pass(100_000);
        a.Cluster.Logs.ForEach(log => log.SyncWanted = _ => { });
        a.Cluster.Filter = (_, _, _) => true;
        a.Work(5);
        a.Pass(100_000);
        Assert.True(a.Replicas[2] is { StableCheckpoint.Value: 4, LastCommitted.Value: > 8 }, a.ToString());
        a.Cluster.Logs[2].SyncWanted = null;
        a.Cluster.Logs[2].SyncAll();

        a.FailPower(0, 1, 3);
        a.Cluster.Filter = (to, from, m) => to != 2 && from != 2 && m.Tag() != MessageTag.Checkpoint;
        a.Boot(0, 1, 3);
        a.Pass(Second);
        View entered = a.Replicas[0].View;
        Assert.True(entered.Value > 0 && a.Replicas[0].ViewActive && a.Replicas[0].StableCheckpoint.Value == 0,
            a.ToString());

        a.Cluster.Ended.Add(3);
        a.Cluster.Filter = (_, _, _) => false;
        a.Replicas[0].LeaveView();
        a.Replicas[1].LeaveView();
        a.Cluster.Run();
        // Replica 2 could be a liar with a receipt from a discarded history, so its word and one more do not suffice.
        a.Cluster.Filter = (to, from, m) => m.Tag() != MessageTag.Checkpoint && (to, from) is not ((0, 1) or (1, 0));
        a.Pass(2 * Second);
        Assert.Equal((0, 0), (a.Replicas[0].LowWaterMark.Value, a.Replicas[1].LowWaterMark.Value));

        a.Cluster.Filter = (_, _, m) => m.Tag() != MessageTag.Checkpoint || a.Replicas[0].ViewActive;
        Assert.True(a.Add(client: 1) is not null, a.ToString());
    }

    /// <summary>A view that lacked the batch could begin before a checkpoint that is stable elsewhere.</summary>
    [Fact]
    public void A_cold_restart_keeps_a_batch_with_receipts_in_P()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Filter = (_, _, m) => m.Tag() != MessageTag.Commit;
        a.Begin('a');
        a.Pass(10_000);
        SeqNum prepared = a.Replicas[1].LastExecuted;
        Assert.True(prepared > a.Replicas[1].LastCommitted, a.ToString());
        a.Cluster.Logs.ForEach(log => log.SyncAll());
        a.FailPower(All);

        List<byte[]> sent = a.Cluster.Record((_, from, m) => from == 1 && m.Is(MessageTag.ViewChange),
            passes: (_, _, _) => true);
        a.Boot(All);
        a.Pass(Second);
        Assert.True(ViewChange.TryParse(sent[0], a.Founding, out ViewChange first));
        Assert.NotEqual(0, first.PreparedCount);
        Assert.Equal(prepared, first.Prepared(first.PreparedCount - 1).Seq);
    }

    [Fact]
    public void A_replica_that_lost_power_waits_for_the_help_of_an_idle_quorum()
    {
        using var a = new AdministeredCluster();
        for (int failure = 0; failure < 2; failure++)
        {
            a.FailPower(3);
            a.Boot(3);
            a.Pass(Second);
        }
        // The others help only once in ten seconds.
        a.Pass(7 * Second);
        Assert.True(a.Replicas[3].IsSilent);
        a.Pass(4 * Second);
        Assert.Equal((false, 0), (a.Replicas[3].MayHaveLostVotes, a.Replicas[3].View.Value));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(15_000)]
    public void A_late_starter_takes_the_place_of_a_liar_that_stops_voting(int keyRefreshMillis)
    {
        using var a = new AdministeredCluster(adjust: config => config with { KeyRefreshMillis = keyRefreshMillis });
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Boot(0, 1, 2);
        Assert.Equal(2, a.Add());
        a.Cluster.Filter = (_, from, m) => from != 0 || m.Tag() is MessageTag.NewKey or MessageTag.ReplyStable;
        a.Boot(3);
        a.Pass(Second);
        Assert.True(a.Replicas[3].IsSilent);
        Assert.True(a.Add() == 3, a.ToString());
    }

    /// <summary>As in combined seed 500014.</summary>
    [Fact]
    public void The_drive_continues_when_the_power_fails_again_during_a_cold_restart_beside_a_blank_replica()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Assert.Equal(2, a.Add());
        a.FailPower(0, 2, 3);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.ViewChangeAck);
        a.Boot(0, 2, 3);
        a.Pass(300_000);
        Assert.True(a.Replicas[0] is { IsSilent: false, ViewActive: false }, a.ToString());
        a.FailPower(0, 2);
        a.LoseDisk(3);
        a.Cluster.Filter = (_, _, _) => true;
        a.Restart(1);
        a.Boot(0, 2, 3);
        Assert.True(a.Add() == 3, a.ToString());
    }

    /// <summary>As in combined seed 14553.</summary>
    [Fact]
    public void The_drive_continues_after_a_power_failure_during_a_replacement()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Assert.Equal(2, a.Add());
        a.FailPower(2);
        a.LoseDisk(3);
        a.Boot(2, 3);
        Assert.True(a.Replicas[3].IsBlank && a.Replicas[2].IsSilent);
        Assert.True(a.Add() == 3, a.ToString());
    }

    /// <summary>
    /// The disk of replica 0 lies, and helps to make a checkpoint stable at replica 3 alone. After a power failure the
    /// others meet without replica 3, and then replica 0 leaves, as in combined seed 5848, or is replaced, as in 31190.
    /// </summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void A_stable_checkpoint_that_a_lying_disk_denies_stops_no_view(bool liarIsReplaced, bool witnessLearns)
    {
        using var a = new AdministeredCluster(period: 4);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        SeqNum before = a.Replicas[3].StableCheckpoint;
        a.Cluster.Logs[2].SyncWanted = _ => { };
        a.Cluster.Filter = (to, _, m) => m.Tag() switch
        {
            MessageTag.Checkpoint => to == 3,
            MessageTag.PrePrepare => to != 1 || !witnessLearns,
            _ => true,
        };
        a.Work(4);
        a.Pass(Second);
        Assert.True(a.Replicas[3].StableCheckpoint > before && a.Replicas[1].StableCheckpoint == before, a.ToString());
        a.Cluster.Logs[3].SyncAll();
        a.FailPower(All);
        (a.Cluster.Logs[0], a.Cluster.Logs[2].SyncWanted) = (earlier, null);
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(0, 1, 2);
        a.Pass(3 * Second);
        a.Cluster.Ended.Add(0);
        if (liarIsReplaced)
        {
            a.LoseDisk(0);
            a.Boot(0);
        }
        a.Boot(3);
        Assert.True(a.Add(kind: RequestKind.Durable) >= 2, a.ToString());
    }

    [Fact]
    public void The_first_reply_to_a_durable_request_needs_the_batches_in_P()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        var repliers = new HashSet<int>();
        a.Cluster.Filter = (to, from, m) =>
        {
            if (m.Is(MessageTag.Reply))
            {
                repliers.Add(from);
            }
            return !m.Is(MessageTag.OnDisk) && !(to == 3 && m.Is(MessageTag.PrePrepare));
        };
        long tag = a.Begin('a', kind: RequestKind.Durable);
        Assert.Null(a.Await(tag, timeoutMicros: 200_000));
        Assert.Equal(2, a.CounterAt(3));
        Assert.Equal([0, 1, 2], repliers.Order());
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(2, a.Await(tag));
    }

    [Fact]
    public void A_report_about_another_history_counts_towards_no_mark()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Ended.Add(3);
        a.Cluster.Filter = (_, from, m) =>
        {
            if (m.Is(MessageTag.OnDisk) && from == 2)
            {
                m[24] ^= 1;
                a.Replicas[from].Keys.Authenticate(m.AsSpan(0, Vote.HeaderBytes), m.AsSpan(Vote.HeaderBytes));
            }
            return true;
        };
        long tag = a.Begin('a', kind: RequestKind.Durable);
        Assert.Null(a.Await(tag, timeoutMicros: 200_000));
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }

    [Fact]
    public void A_marked_batch_outranks_one_that_only_prepared_in_the_same_view()
    {
        var seq = new SeqNum(1);
        var marked = new ViewChangeEntry(seq, ContentDigest.Of([1]), new View(1)) { IsCommitted = true };
        var prepared = new ViewChangeEntry(seq, ContentDigest.Of([2]), new View(1));
        ViewChangeFacts[] s =
        [
            new(new ReplicaId(0), default, [], [marked], [marked]),
            new(new ReplicaId(1), default, [], [], [prepared, marked]),
            new(new ReplicaId(2), default, [], [prepared], [prepared]),
        ];
        Assert.True(NewViewDecision.TryChoose(s, f: 1, seq, (_, _) => true, out Digest chosen));
        Assert.Equal(marked.Digest, chosen);
    }

    [Fact]
    public void A_rebooted_replica_does_not_learn_a_batch_in_place_of_one_that_it_has_retained()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        SeqNum durable = a.Replicas[3].LastCommitted;
        a.FailPower(3);
        a.Cluster.Filter = (to, from, m) =>
        {
            if (to == 3 && Vote.TryParse(m, MessageTag.Committed, a.Founding.Format, out Vote claim)
                && claim.Seq == durable)
            {
                m.AsSpan(24, Digest.SizeBytes).Clear();
                a.Replicas[from].Keys.Authenticate(m.AsSpan(0, Vote.HeaderBytes), m.AsSpan(Vote.HeaderBytes));
            }
            return to != 3 || m.Tag() is not (MessageTag.PrePrepare or MessageTag.Commit or MessageTag.Checkpoint);
        };
        a.Boot(3);
        a.Pass(2 * Second);
        Assert.Equal(durable - 1, a.Replicas[3].LastCommitted);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_power_failure_of_all_undoes_no_operation_if_votes_are_synced(bool syncVotes)
    {
        using var a = new AdministeredCluster(adjust: config => config with { SyncVotes = syncVotes });
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Work(3);
        a.FailPower(All);
        a.Boot(1, 2, 3);
        Assert.Equal(syncVotes ? 5 : 2, a.Add(client: 1));
    }

    [Fact]
    public void A_vote_waits_for_the_disk_if_votes_are_synced()
    {
        using var a = new AdministeredCluster(adjust: config => config with { SyncVotes = true });
        var syncs = new Queue<Action>();
        a.Cluster.Logs[0].SyncWanted = syncs.Enqueue;
        long tag = a.Begin('a');
        a.Pass(10_000);
        Assert.All(All, i => Assert.Equal(0, a.CounterAt(i)));
        a.Cluster.Logs[0].SyncWanted = null;
        Assert.Single(syncs)();
        Assert.Equal(1, a.Await(tag, timeoutMicros: 20_000));
    }

    private static Func<int, int, byte[], bool> WithoutClient(int client) =>
        (to, from, _) => to != Limits.FirstClientId + client && from != Limits.FirstClientId + client;

    /// <summary>
    /// An operation has completed without replica 3. Replicas 0 and 2 have lost their power and their votes, and are
    /// down; its client is gone.
    /// </summary>
    private static AdministeredCluster WithBatchPreparedWithoutReplica3()
    {
        var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Filter = (to, _, _) => to != 3;
        Assert.Equal(2, a.Add(client: 1));
        a.FailPower(0, 2);
        a.Cluster.Filter = WithoutClient(1);
        return a;
    }
}
