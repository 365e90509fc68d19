using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>A liar, a lying disk or a discarded history meets the rules for power failures.</summary>
public sealed class PowerFailureSafetyTests
{
    private const long Second = 1_000_000;

    private static readonly int[] All = [0, 1, 2, 3];

    /// <summary>
    /// Before version 9, replica 3 alone has a checkpoint stable. Replica 0 denies it and replica 2 has lost it, so the
    /// view ends before it. Replica 3 enters that view late, as in combined seed 3942.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_replica_gives_up_a_stable_checkpoint_that_a_view_leaves_out(bool losesPower)
    {
        using var a = new AdministeredCluster(period: 16, speaks: 8);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        a.Cluster.Logs[2].SyncWanted = _ => { };
        a.Cluster.Filter = (to, _, m) => m.Tag() != MessageTag.Checkpoint || to == 3;
        a.Work(16 - (int)a.Replicas[3].LastCommitted.Value);
        a.Pass(Second);
        Assert.True(a.Replicas[3].StableCheckpoint > a.Replicas[1].StableCheckpoint, a.ToString());
        // A later batch would be in its VIEW-CHANGE, and show the loss by itself.
        Assert.Equal(a.Replicas[3].StableCheckpoint, a.Replicas[3].LastCommitted);
        if (losesPower)
        {
            a.SaveImage(3);
            a.Cluster.Logs[3].SyncAll();
        }
        a.FailPower(losesPower ? All : [0, 1, 2]);
        a.Cluster.Logs[0] = earlier;
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.Boot(0, 1, 2);
        Assert.Equal(2, a.Add(client: 1, RequestKind.Durable));

        // Only the view tells replica 3 of the other history.
        a.Cluster.Filter = (to, _, m) => to != 3 || m.Tag() is not (MessageTag.Committed or MessageTag.Checkpoint);
        if (losesPower)
        {
            a.Boot(3);
        }
        a.Pass(2 * Second);
        Assert.Equal((a.Replicas[1].View, true), (a.Replicas[3].View, a.Replicas[3].ViewActive));
        Assert.True(a.Replicas[3].Diverged, a.ToString());

        a.Cluster.Filter = (_, _, _) => true;
        a.Work(80, client: 1);
        a.Pass(2 * Second);
        Assert.Equal((82, false), (a.CounterAt(3), a.Replicas[3].IsSilent));
    }

    [Fact]
    public void A_mark_raises_the_rank_of_a_batch_that_prepared_in_the_same_view()
    {
        using var a = new AdministeredCluster();
        a.Cluster.Ended.Add(3);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        ViewChangeFacts? sent = null;
        a.Cluster.Filter = (_, from, m) =>
        {
            if (from == 2 && ViewChange.TryParse(m, a.Founding, out ViewChange message))
            {
                sent = ViewChangeFacts.From(message);
            }
            return true;
        };
        a.Replicas[2].LeaveView();
        a.Cluster.Run();
        Assert.True(sent!.Prepared[^1].IsCommitted);
    }

    /// <summary>
    /// Replica 3 alone retains a batch that the others replace with a durable one. It then enters a view that begins
    /// above that number, and leaves it before it has the state.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_retained_batch_below_the_start_of_a_view_displaces_no_durable_one(bool entersView)
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Assert.Equal(1, a.Read(client: 1));
        a.Pass(20_000);
        a.Cluster.Logs[3].SyncAll();
        a.FailPower(All);
        a.Cluster.Filter = (_, _, m) => m.Tag() is not (MessageTag.Checkpoint or MessageTag.Fetch);
        a.Boot(0, 1, 2);
        long? durable = null;
        while (a.Replicas[1].LastCommitted.Value < 16)
        {
            durable = a.Add(kind: RequestKind.Durable);
            Assert.NotNull(durable);
        }
        a.Replicas.Take(3).ToList().ForEach(r => r.LeaveView());
        a.Pass(100_000);
        if (entersView)
        {
            a.Boot(3);
            a.Pass(500_000);
            Assert.True(a.Replicas[3].ViewActive && a.Replicas[3].View == a.Replicas[1].View, a.ToString());
        }
        a.Cluster.Ended.Add(2);
        LetReplica0SideWithReplica3(a, drops: m => m.Tag() is MessageTag.Checkpoint or MessageTag.Fetch
            || (!entersView && m.Is(MessageTag.NewView) && a.Replicas[3].IsSilent));
        if (!entersView)
        {
            a.Boot(3);
        }
        _ = a.Read();
        Assert.True(a.CounterAt(1) == durable, $"{a.CounterAt(1)} of {durable} durable operations are left; {a}");
    }

    /// <summary>Only the disk of replica 3 has reached a checkpoint when the power fails; it returns late.</summary>
    [Fact]
    public void A_retained_checkpoint_of_a_discarded_history_displaces_no_durable_batch()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Logs.Take(3).ToList().ForEach(log => log.SyncWanted = _ => { });
        while (a.Replicas[3].LastCommitted.Value < 16)
        {
            Assert.Equal(1, a.Read(client: 1));
        }
        a.FailPower(All);
        a.Boot(0, 1, 2);
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        a.Cluster.Observer.Forget();
        a.Cluster.Ended.Add(2);
        LetReplica0SideWithReplica3(a, drops: m => m.Is(MessageTag.NewView) && a.Replicas[3].IsSilent);
        a.Boot(3);
        _ = a.Read();
        Assert.True(a.CounterAt(1) == 2, $"{a.CounterAt(1)} of 2 durable operations are left; {a}");
    }

    /// <summary>The disk of replica 0 lies. Replica 3 has synced that the operation prepared.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_view_entered_without_voting_leaves_P_in_the_log(bool entersView)
    {
        using var a = new AdministeredCluster(adjust: config => config with { SyncVotes = true });
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        a.Cluster.Filter = (to, _, m) => to != 2 && !m.Is(MessageTag.Commit);
        Assert.Equal(2, a.Add(client: 1));
        a.FailPower(3);
        if (entersView)
        {
            a.Cluster.Filter = (to, _, m) => m.Tag() is not (MessageTag.Prepare or MessageTag.Commit)
                && !(to == 2 && m.Tag() is MessageTag.NewView or MessageTag.PrePrepare);
            a.Boot(3);
            a.Replicas.Take(3).ToList().ForEach(r => r.LeaveView());
            for (int i = 0; i < 50 && !(a.Replicas[3].ViewActive && a.Replicas[3].View.Value > 0); i++)
            {
                a.Pass(10_000);
            }
            Assert.True(a.Replicas[3] is { ViewActive: true, View.Value: 1, IsSilent: true }, a.ToString());
        }
        a.FailPower(0, 1, 3);
        a.Cluster.Logs[0] = earlier;
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(0, 3);
        Assert.Equal(3, a.Add());
    }

    [Theory]
    [InlineData(3)]
    [InlineData(60_000)]
    public void Lost_votes_are_handed_back_within_few_views(int operationBytes)
    {
        using var a = new AdministeredCluster(period: 128);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        byte[] operation = new byte[operationBytes];
        operation[0] = (byte)'a';
        for (int i = 0; i < 120; i++)
        {
            Assert.NotNull(a.Cluster.Invoke(operation, client: 1));
        }
        a.FailPower(0, 2, 3);
        a.Boot(2, 3);
        long start = a.Cluster.NowMicros;
        long? result = a.Add(timeoutMicros: 300 * Second);
        Assert.True(result == 122 && a.Replicas[1].View.Value <= 5,
            $"{result} after {(a.Cluster.NowMicros - start) / Second} s; {a}");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_cluster_without_syncs_continues_when_all_replicas_are_back(bool receiptsArrive)
    {
        using var a = new AdministeredCluster(period: 4,
            adjust: config => config with { Durability = Durability.Memory });
        a.PassCheckpoint();
        Array.ForEach(All, a.SaveImage);
        a.Work(20);
        while (a.Replicas[1].LastCommitted == a.Replicas[1].StableCheckpoint)
        {
            a.Work(1);
        }
        a.FailPower(0, 2, 3);
        a.Cluster.Filter = (_, _, m) => receiptsArrive || !m.Is(MessageTag.Receipt);
        a.Boot(2, 3);
        _ = a.Add(timeoutMicros: 15 * Second);
        a.Boot(0);
        Assert.True(a.Add(client: 1, timeoutMicros: 120 * Second) is not null,
            $"{a}; low water marks {string.Join(", ", a.Replicas.Select(r => r.LowWaterMark))}");
    }

    /// <summary>Nobody loses power. Replica 0 names an earlier view in its COMMITTED claims.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_liar_makes_no_replica_that_has_learned_batches_diverge(bool lies)
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add());
        a.Cluster.Filter = (to, from, m) =>
        {
            if (lies && from == 0 && Vote.TryParse(m, MessageTag.Committed, a.Founding.Format, out Vote claim))
            {
                Digest digest = claim.Digest;
                Vote.Write(m, MessageTag.Committed, a.Founding.Format, default, claim.Seq, digest, claim.Replica);
                a.Replicas[0].Keys.Authenticate(m.AsSpan(0, Vote.HeaderBytes), m.AsSpan(Vote.HeaderBytes));
            }
            return to != 3 || !(m.Is(MessageTag.NewView) || (m.Is(MessageTag.Committed) && from == 2));
        };
        a.Replicas.Take(3).ToList().ForEach(r => r.LeaveView());
        a.Work(18);
        for (int i = 0; i < 50 && a.CounterAt(3) < 19; i++)
        {
            a.Pass(10_000);
        }
        Assert.True(a.CounterAt(3) == 19 && a.Replicas[3] is { ViewActive: false, View.Value: 1 }, a.ToString());
        bool hasDiverged = false;
        a.Cluster.Filter = (_, _, _) =>
        {
            hasDiverged |= a.Replicas[3].Diverged;
            return true;
        };
        a.Pass(Second);
        Assert.True(a.Replicas[3].ViewActive, a.ToString());
        a.Work(1);
        a.Pass(Second);
        Assert.Equal((false, 20), (hasDiverged, a.CounterAt(3)));
    }

    /// <summary>Replica 0 answers queries, and lets its votes out for a moment every ten seconds.</summary>
    [Fact]
    public void A_liar_that_votes_now_and_then_keeps_no_replica_from_voting()
    {
        using var a = new AdministeredCluster(period: 128);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(3);
        long allowed = 0;
        a.Cluster.Filter = (_, from, m) => from != 0 || m.Tag() switch
        {
            MessageTag.PrePrepare or MessageTag.Prepare or MessageTag.Commit => BitConverter.ToInt64(m, 16) <= allowed,
            _ => true,
        };
        a.Boot(3);
        for (int i = 0; i < 12; i++)
        {
            allowed = a.Replicas[3].LastCommitted.Value + 1;
            a.Pass(10 * Second, stepMicros: 50_000);
        }
        Assert.False(a.Replicas[3].IsSilent, a.ToString());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void A_power_failure_of_a_crash_only_cluster_undoes_nothing_if_votes_are_synced(int absent)
    {
        using InMemoryCluster cluster = new(config => config with { Tolerates = FaultModel.Crashes, SyncVotes = true },
            n: 3, speaks: ProtocolVersion.Latest);
        cluster.Replicas.ForEach(r => r.RestartLog());
        cluster.Start();
        cluster.Filter = (to, _, _) => to != 2;
        Assert.NotNull(cluster.Invoke([(byte)'a', 0, 0]));
        cluster.Filter = (_, _, _) => true;
        cluster.Logs.ForEach(log => log.LoseEnd(int.MaxValue));
        cluster.Ended.UnionWith([0, 1, 2]);
        Enumerable.Range(0, 3).Where(i => i != absent).ToList().ForEach(i => cluster.Restart(i, silently: true));
        long tag = cluster.Results[1].NextTag;
        _ = cluster.Invoke([(byte)'a', 0, 0], client: 1);
        cluster.Pass(20 * Second);
        Assert.Equal(2, BitConverter.ToInt64(cluster.Results[1].Completed[tag]));
    }

    /// <summary>As in crash-only seeds 492 and 583. The primary and one backup are a quorum.</summary>
    [Fact]
    public void A_crash_only_backup_commits_on_its_own_vote_only_when_that_is_synced()
    {
        using InMemoryCluster cluster = new(config => config with { Tolerates = FaultModel.Crashes, SyncVotes = true },
            n: 3, speaks: ProtocolVersion.Latest);
        cluster.Start();
        cluster.Ended.Add(2);
        SeqNum before = cluster.Replicas[1].LastCommitted;
        var syncs = new Queue<Action>();
        cluster.Logs[1].SyncWanted = syncs.Enqueue;
        Assert.Null(cluster.Invoke([(byte)'a', 0, 0]));
        Assert.Equal(before, cluster.Replicas[1].LastCommitted);
        cluster.Logs[1].SyncWanted = null;
        Assert.Single(syncs)();
        cluster.Run();
        Assert.Equal(before.Next, cluster.Replicas[1].LastCommitted);
        Assert.Single(cluster.Results[0].Completed);
    }

    /// <summary>As in slow-links seed 121. Of the two other COMMITs, one may be a liar's.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_commits_on_its_own_COMMIT_only_when_that_is_synced(bool tentative)
    {
        using InMemoryCluster cluster = new(
            config => config with { SyncVotes = true, TentativeExecution = tentative, PiggybackCommits = false },
            speaks: ProtocolVersion.Latest);
        cluster.Start();
        cluster.Filter = (to, from, m) => !(to == 1 && from == 3 && m.Tag() == MessageTag.Commit);
        SeqNum before = cluster.Replicas[1].LastCommitted;
        var syncs = new List<Action>();
        cluster.Logs[1].SyncWanted = syncs.Add;
        Assert.Equal(1, cluster.Add());
        Assert.Equal(before, cluster.Replicas[1].LastCommitted);
        cluster.Logs[1].SyncWanted = null;
        syncs.ForEach(sync => sync());
        cluster.Run();
        Assert.Equal(before.Next, cluster.Replicas[1].LastCommitted);
    }

    [Theory]
    [InlineData(FaultModel.Crashes, 3, 1)]
    [InlineData(FaultModel.Crashes, 3, 40)]
    [InlineData(FaultModel.Byzantine, 4, 1)]
    [InlineData(FaultModel.Byzantine, 4, 40)]
    public void A_backup_does_not_blame_the_primary_for_its_own_slow_sync(FaultModel tolerates, int n, int operations)
    {
        using InMemoryCluster cluster = new(config => config with { Tolerates = tolerates, SyncVotes = true }, n,
            speaks: ProtocolVersion.Latest);
        cluster.Start();
        Assert.Equal(1, cluster.Add());
        View view = cluster.Replicas[0].View;
        var syncs = new List<Action>();
        cluster.Logs[1].SyncWanted = syncs.Add;
        for (int i = 0; i < operations; i++)
        {
            cluster.Add();
            cluster.Pass(4 * Second / operations);
        }
        cluster.Logs[1].SyncWanted = null;
        syncs.ForEach(sync => sync());
        cluster.Pass(10 * Second);
        Assert.All(cluster.Replicas, replica => Assert.Equal(view, replica.View));
        Assert.Equal(cluster.Replicas[0].LastCommitted, cluster.Replicas[1].LastCommitted);
    }

    [Theory]
    [InlineData(new[] { 0, 2, 3, 4 }, new[] { 3, 4 })]
    [InlineData(new[] { 0, 1, 2, 3, 4, 5, 6 }, new[] { 2, 3, 4, 5, 6 })]
    [InlineData(new[] { 0, 2, 3 }, new[] { 3 })]
    public void Five_of_seven_continue_after_a_power_failure(int[] failing, int[] returning)
    {
        using InMemoryCluster cluster = new(config => config with { FirstVersion = ProtocolVersion.Latest }, n: 7,
            speaks: ProtocolVersion.Latest);
        cluster.Replicas.ForEach(r => r.RestartLog());
        cluster.Start();
        cluster.Filter = (to, _, _) => to is not (5 or 6);
        Assert.NotNull(cluster.Invoke([(byte)'a', 0, 0]));
        cluster.Observer.Forget();
        cluster.Filter = (_, _, _) => true;
        cluster.Ended.UnionWith(failing);
        Array.ForEach(failing, i => cluster.Logs[i].LoseEnd(int.MaxValue));
        Array.ForEach(returning, i => cluster.Restart(i, silently: true));
        long tag = cluster.Results[1].NextTag;
        _ = cluster.Invoke([(byte)'a', 0, 0], client: 1);
        cluster.Pass(30 * Second, stepMicros: 50_000);
        Assert.Contains(tag, cluster.Results[1].Completed.Keys);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void A_recovery_ends_after_a_power_failure_while_a_replica_is_down(int recovering)
    {
        using var a = new AdministeredCluster();
        a.Work(40);
        a.FailPower(0, 2);
        a.Restart(2, silently: true, recover: recovering == 2);
        a.Restart(3, recover: recovering == 3);
        Assert.True(a.Add(kind: RequestKind.Durable) == 41, a.ToString());
        a.Pass(10 * Second);
        Assert.Equal(RecoveryPhase.Recovered, a.Replicas[recovering].Recovery.Phase);
    }

    /// <summary>
    /// Replica 0 stops voting. Its VIEW-CHANGEs repeat those of replica 3, with the committed batches as prepared, and
    /// back the votes of replica 1.
    /// </summary>
    private static void LetReplica0SideWithReplica3(AdministeredCluster a, Func<byte[], bool> drops)
    {
        var last = new (View View, ViewChangeFacts? Facts)[4];
        var forged = new HashSet<byte[]>();
        a.Cluster.Filter = (to, from, m) =>
        {
            if (!forged.Contains(m) && ViewChange.TryParse(m, a.Founding, out ViewChange message)
                && message.Replica.Value == from)
            {
                last[from] = (message.View, ViewChangeFacts.From(message));
                if (from == 0 && last[1].Facts is { } backed && last[3].Facts is { } repeated
                    && last[1].View <= message.View && last[3].View <= message.View)
                {
                    byte[] lie = Repeat(a, message.View, repeated, backed);
                    forged.Add(lie);
                    a.Cluster.Inject(to, from, lie);
                }
                return from != 0;
            }
            return !drops(m) && !(from == 0
                && m.Tag() is MessageTag.PrePrepare or MessageTag.Prepare or MessageTag.Commit or MessageTag.NewView);
        };
    }

    private static byte[] Repeat(AdministeredCluster a, View view, ViewChangeFacts facts, ViewChangeFacts backed)
    {
        MessageFormat format = a.Founding.Format;
        ViewChangeEntry[] p = [.. facts.PrePrepared.Where(e => e.IsCommitted).DistinctBy(e => e.Seq)];
        ViewChangeEntry[] q =
        [
            .. p.Concat(backed.PrePrepared.Where(e => e.Seq > facts.StableCheckpoint))
                .OrderBy(e => e.Seq.Value).ThenByDescending(e => e.Rank).DistinctBy(e => (e.Seq, e.Digest)),
        ];
        byte[] lie = new byte[ViewChange.SizeFor(facts.Checkpoints.Count, p.Length, q.Length, format)];
        ViewChange.Write(lie, format, view, facts.StableCheckpoint, new ReplicaId(0), facts.Checkpoints, p, q);
        a.Replicas[0].Keys.Authenticate(lie.AsSpan(0, ViewChange.HeaderBytes), lie.AsSpan(^format.AuthenticatorBytes));
        return lie;
    }
}
