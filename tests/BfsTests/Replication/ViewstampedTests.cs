using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsSim;

namespace BfsTests.Replication;

/// <summary>The engine of a crash-only cluster (docs/internals/agreement.md, "Crash-only clusters").</summary>
public sealed class ViewstampedTests
{
    private const long Second = 1_000_000;

    private static readonly byte[] s_add = [(byte)'a', 0, 0], s_read = [(byte)'r', 0, 0];

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void An_operation_commits_without_commit_messages_while_f_replicas_are_down(int n)
    {
        using InMemoryCluster cluster = NewCluster(n);
        cluster.Ended.UnionWith(Enumerable.Range(cluster.Config.Quorum, cluster.Config.F));
        var tags = new HashSet<MessageTag>();
        cluster.Filter = (_, _, bytes) =>
        {
            tags.Add(bytes.Tag());
            return true;
        };

        Assert.Equal(1, Count(cluster, s_add));

        Assert.Contains(MessageTag.Prepare, tags);
        Assert.DoesNotContain(MessageTag.Commit, tags);
        Assert.Equal(0, cluster.Observer.TentativeExecutions);
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void A_batch_commits_only_when_f_backups_have_accepted_it(int n)
    {
        using InMemoryCluster cluster = NewCluster(n);
        AddUpTo(cluster, 1);
        SeqNum before = cluster.Replicas[0].LastCommitted;
        cluster.Ended.UnionWith(Enumerable.Range(cluster.Config.F, cluster.Config.Quorum));
        Assert.Null(cluster.Invoke(s_add));
        Assert.All(cluster.Replicas, replica => Assert.Equal(before, replica.LastCommitted));
    }

    [Fact]
    public void A_view_change_names_the_batches_that_its_sender_has_accepted()
    {
        using InMemoryCluster cluster = NewCluster();
        AddUpTo(cluster, 1);
        List<byte[]> sent = cluster.Record((_, from, m) => from == 1 && m.Is(MessageTag.ViewChange));
        cluster.Replicas[1].LeaveView();
        cluster.Run();
        Assert.True(ViewChange.TryParse(sent[0], cluster.Config, out ViewChange message));
        Assert.Equal(1, message.PreparedCount);
        Assert.Equal(cluster.Replicas[1].LastCommitted, message.Prepared(0).Seq);
    }

    /// <summary>Else it and a lagging backup could undo a read that has shown the batch, if a value recurs.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_primary_answers_no_read_from_before_a_batch_that_a_backup_may_have_committed(bool restarts)
    {
        using InMemoryCluster cluster = NewCluster();
        AddUpTo(cluster, 1);
        cluster.Filter = (to, from, _) => to != 0 || from >= cluster.Config.N;
        SeqNum before = cluster.Replicas[0].LastExecuted;
        Assert.Equal(2, Count(cluster, s_add));
        if (restarts)
        {
            cluster.Restart(0);
        }
        Assert.Equal(before, cluster.Replicas[0].LastExecuted);

        // So that it is asked.
        cluster.Ended.Add(2);
        for (int tag = 100; tag < 103; tag++)
        {
            // After a restart, the first read only makes the client send its key.
            Assert.True(cluster.Clients[0].TryInvoke(s_read, RequestKind.ReadOnly, tag));
            cluster.Pass(Second / 4);
        }
        Assert.Equal(0, cluster.Replicas[0].Counters.ReadOnlyExecuted);

        cluster.Filter = (_, _, _) => true;
        cluster.Pass(Second);
        Assert.True(cluster.Replicas[0].Counters.ReadOnlyExecuted > 0);
    }

    [Fact]
    public void A_durable_operation_survives_on_one_disk_of_a_majority()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Ended.Add(2);
        Assert.Equal(1, Count(cluster, s_add, RequestKind.Durable));

        cluster.Ended.Add(0);
        FailPower(cluster, 1, 2);

        Assert.Equal(2, Count(cluster, s_add));
    }

    [Fact]
    public void A_replica_that_forgot_a_vote_waits_for_the_one_that_remembers()
    {
        using InMemoryCluster cluster = ForgetAnOperation();
        cluster.Pass(3 * Second);
        Assert.True(cluster.Replicas[1].IsSilent);

        cluster.Ended.Remove(0);

        Assert.Equal(2, Count(cluster, s_add));
        cluster.Pass(Second);
        Assert.False(cluster.Replicas[1].IsSilent);
    }

    [Fact]
    public void A_majority_continues_by_itself_and_the_loss_is_reported_and_rolled_back()
    {
        using InMemoryCluster cluster = ForgetAnOperation();
        int losses = 0;
        cluster.Clients[0].OperationsLost = () => losses++;
        cluster.Observer.Forget();

        Assert.Equal((1, 1), (Count(cluster, s_add), losses));

        cluster.Ended.Remove(0);
        cluster.Pass(3 * Second);
        cluster.Ended.Add(2);
        Assert.Equal(2, Count(cluster, s_add));
        Assert.Equal(1, cluster.Replicas[0].Counters.Rollbacks);
    }

    /// <summary>As in crash-only seed 413. Only replica 1 has the change, and cannot vouch for it.</summary>
    [Fact]
    public void A_replaced_replica_that_still_runs_prevents_no_cold_restart()
    {
        using AdministeredCluster a = NewAdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(0);
        a.MemberFiles[1][1] = a.SignBasic(AdministeredCluster.Replacement(2, InMemoryCluster.NewKeyPair()));
        a.Cluster.KeysOf(1).Replace(2, a.MemberFiles[1][1].PublicKey);
        a.Restart(1);
        a.Restart(2);
        a.Pass(2 * Second);
        a.Boot(0);

        Assert.True(a.Add(timeoutMicros: 12 * Second) == 2, a.ToString());
    }

    [Fact]
    public void A_replacement_that_was_never_executed_prevents_no_cold_restart()
    {
        using AdministeredCluster a = NewAdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        MemberChange change = a.SignBasic(AdministeredCluster.Replacement(2, InMemoryCluster.NewKeyPair()));
        byte[] message = new byte[MemberMessage.MaxBytes];
        int size = MemberMessage.Write(message, new ReplicaId(1), change.Number, change.Digest, change.Bytes.Span);
        a.Cluster.Inject(to: 2, from: 1, message[..size]);
        a.Pass(Second);
        a.Cluster.Ended.Add(1);
        a.FailPower(0);
        a.Boot(0);

        Assert.True(a.Add() == 2, a.ToString());
    }

    [Fact]
    public void A_replica_waits_for_a_quorum_that_remembers_although_its_members_do_not_hear_each_other()
    {
        using InMemoryCluster cluster = ForgetAnOperation();
        cluster.Filter = (to, from, _) => (to, from) is not ((0, 2) or (2, 0));
        cluster.Ended.Remove(0);
        cluster.Pass(60 * Second);
        Assert.True(cluster.Replicas[1].IsSilent);

        cluster.Filter = (_, _, _) => true;

        Assert.Equal(2, Count(cluster, s_add));
    }

    /// <summary>As in crash-only seed 216.</summary>
    [Fact]
    public void A_late_notice_of_a_retained_checkpoint_makes_no_later_batch_durable()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Ended.Add(2);
        cluster.Filter = (_, _, bytes) => !bytes.Is(MessageTag.Checkpoint);
        AddUpTo(cluster, 1);
        cluster.Replicas[0].ReachCheckpoint();
        cluster.Pass(Second / 10);
        FailPower(cluster, 0, 1);
        Assert.Equal(2, Count(cluster, s_add, RequestKind.Durable));

        cluster.Logs[1].SyncWanted = _ => { };
        Assert.True(cluster.Clients[0].TryInvoke(s_add, RequestKind.Durable, tag: 100));
        cluster.Run();
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(3 * Second);

        Assert.NotEqual(default, cluster.Replicas[1].StableCheckpoint);
        Assert.DoesNotContain(100, cluster.Results[0].Completed.Keys);
    }

    /// <summary>As in crash-only seed 39.</summary>
    [Fact]
    public void A_batch_that_a_non_voting_replica_has_accepted_and_reported_outlives_its_process()
    {
        using InMemoryCluster cluster = NewCluster();
        Assert.Equal(1, Count(cluster, s_add, RequestKind.Durable));
        cluster.Ended.Add(2);
        FailPower(cluster, 1);
        cluster.Pass(Second / 10);
        Assert.Null(cluster.Invoke(s_add));
        cluster.Pass(Second / 5);
        cluster.Filter = (_, _, bytes) => !bytes.Is(MessageTag.ViewChange);
        cluster.Ended.Add(0);
        FailPower(cluster, 2);
        cluster.Pass(Second);
        Assert.False(cluster.Replicas[1].IsSilent);

        cluster.Restart(1);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(10 * Second);

        Assert.Equal(3, Count(cluster, s_add));
    }

    /// <summary>As in crash-only seed 1389. During a transfer, only one replica would have a state.</summary>
    [Fact]
    public void A_replica_reaches_a_stable_checkpoint_by_its_own_log_instead_of_a_transfer()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Ended.Add(2);
        cluster.Filter = (to, _, bytes) => to != 1 || !bytes.Is(MessageTag.Checkpoint);
        AddUpTo(cluster, 1);
        cluster.Replicas[0].ReachCheckpoint();
        cluster.Pass(Second / 10);
        SeqNum stable = cluster.Replicas[0].StableCheckpoint;
        Assert.True(stable > cluster.Replicas[1].StableCheckpoint);

        List<byte[]> fetches = cluster.Record((_, _, bytes) => bytes.Is(MessageTag.Fetch), (_, _, _) => true);
        FailPower(cluster, 1);
        cluster.Replicas[1].LeaveView();
        cluster.Pass(3 * Second);

        Assert.Empty(fetches);
        Assert.Equal(stable, cluster.Replicas[1].StableCheckpoint);
        Assert.Equal(2, Count(cluster, s_add));
    }

    [Fact]
    public void A_cluster_that_waits_for_no_disk_continues_after_a_power_failure()
    {
        using InMemoryCluster cluster = NewCluster(durability: Durability.Memory);
        AddUpTo(cluster, 10);
        cluster.Observer.Forget();

        FailPower(cluster, 0, 1, 2);

        long first = Count(cluster, s_add);
        Assert.Equal(first + 1, Count(cluster, s_add));
    }

    [Fact]
    public void A_blank_replica_forms_no_majority_and_returns_in_a_later_view()
    {
        using InMemoryCluster cluster = NewCluster();
        AddUpTo(cluster, 1);
        cluster.Ended.Add(0);
        cluster.LoseLog(2);
        cluster.Pass(10 * Second);
        Assert.True(cluster.Replicas[2].IsSilent);
        View before = cluster.Replicas.Max(replica => replica.View);

        cluster.Ended.Remove(0);
        cluster.Pass(12 * Second);

        Assert.False(cluster.Replicas[2].IsSilent);
        Assert.True(cluster.Replicas[2].View > before);
        Assert.Equal(2, Count(cluster, s_add));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void A_blank_replica_rejoins_an_idle_cluster_whose_other_replicas_restarted_cold(int n)
    {
        using InMemoryCluster cluster = NewCluster(n);
        Assert.Equal(1, Count(cluster, s_add, RequestKind.Durable));
        // The view then starts from a checkpoint, with no batch to commit.
        cluster.Replicas[0].ReachCheckpoint();
        cluster.Pass(Second);

        FailPower(cluster, [.. Enumerable.Range(1, n - 1)]);
        LoseDisk(cluster, 0);
        cluster.Pass(20 * Second);

        Assert.All(cluster.Replicas, replica => Assert.False(replica.IsSilent));
        Assert.Equal(2, Count(cluster, s_add));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void A_primary_that_loses_its_disk_during_the_first_batch_proposes_no_other_in_that_view(int n)
    {
        using InMemoryCluster cluster = NewCluster(n, starts: false);
        List<(View View, SeqNum Seq, Digest Digest)> proposals = [];
        bool isDelivered = false;
        cluster.Filter = (_, _, bytes) =>
        {
            if (!PrePrepare.TryParse(bytes, cluster.Config.Format, out PrePrepare proposal))
            {
                return true;
            }
            proposals.Add((proposal.View, proposal.Seq, proposal.Digest));
            // The first proposal stays in flight.
            return isDelivered || proposal.View.Value > 0;
        };
        Assert.Null(cluster.Start().Invoke(s_add));
        Assert.NotEmpty(proposals);

        LoseDiskAndResume(cluster, 0);
        isDelivered = true;
        cluster.Pass(3 * Second);

        Assert.Equal(2, Count(cluster, s_add));
        Assert.All(proposals.Distinct().GroupBy(p => (p.View, p.Seq)), ofNumber => Assert.Single(ofNumber));
    }

    [Fact]
    public void A_backup_that_loses_its_disk_during_the_first_batch_denies_no_vote_that_still_counts()
    {
        using InMemoryCluster cluster = NewCluster(starts: false);
        List<byte[]> votes = [];
        int reached = 1;
        cluster.Filter = (to, from, bytes) =>
        {
            if (bytes.Is(MessageTag.Prepare) && reached == 1 && to == 0)
            {
                votes.Add(bytes);
            }
            return bytes.Tag() switch
            {
                MessageTag.PrePrepare when from == 0 => to == reached,
                MessageTag.Prepare or MessageTag.Commit or MessageTag.Committed or MessageTag.Batch => false,
                _ => true,
            };
        };
        Assert.True(cluster.Start().Clients[0].TryInvoke(s_add, RequestKind.Durable, tag: 100));
        cluster.Pass(20_000);
        Assert.Equal(1, cluster.Replicas[1].LastExecuted.Value);
        reached = -1;
        cluster.Observer.Forget();
        LoseDiskAndResume(cluster, 1);

        // The vote arrives late. With the reply from the lost disk, the primary's would make the operation durable.
        cluster.Filter = (to, from, _) => to == 0 || (from == 0 && to >= cluster.Config.N);
        cluster.Inject(0, 1, votes[0]);
        cluster.Pass(20_000);
        cluster.Ended.Add(0);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(5 * Second);

        Assert.Equal(2, Count(cluster, s_add));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void New_replicas_start_a_cluster_when_all_of_them_answer(int n)
    {
        using InMemoryCluster cluster = NewCluster(n, starts: false);
        cluster.Replicas.ForEach(replica => replica.RejoinAsBlank());
        cluster.Ended.Add(1);
        cluster.Start().Pass(10 * Second);
        Assert.All(cluster.Replicas, replica => Assert.True(replica.IsSilent));

        cluster.Ended.Clear();
        cluster.Pass(2 * Second);

        Assert.All(cluster.Replicas, replica => Assert.False(replica.IsSilent));
        Assert.Equal(1, Count(cluster, s_add));
    }

    /// <summary>The replica on the machine that made the cluster votes at once; copied ones are blank.</summary>
    [Fact]
    public void A_request_that_only_the_first_replica_has_seen_does_not_keep_new_ones_from_starting()
    {
        using InMemoryCluster cluster = NewCluster(starts: false);
        cluster.Ended.UnionWith([1, 2]);
        Assert.Null(cluster.Start().Invoke(s_add));
        cluster.Pass(30 * Second);

        LoseDisk(cluster, 1);
        LoseDisk(cluster, 2);
        cluster.Pass(10 * Second);

        Assert.Equal(2, Count(cluster, s_add));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_damaged_state_gives_no_wrong_result_and_is_repaired_from_one_replica(bool readOnlyOptimization)
    {
        using InMemoryCluster cluster = NewCluster(readOnlyOptimization: readOnlyOptimization);
        AddUpTo(cluster, 8);
        cluster.Ended.Add(2);
        // This backup is the first to reply.
        StateCheckingTests.Memory(cluster.Pages[1])[(int)ReplyTable.SizeFor(cluster.Config)] ^= 64;

        Assert.Equal(8, Count(cluster, s_read, RequestKind.ReadOnly));

        Assert.Equal(1, cluster.Replicas[1].Counters.PagesDamaged);
        Assert.Equal(9, Count(cluster, s_add));
    }

    [Fact]
    public void A_new_view_takes_the_latest_batches_up_to_a_gap_and_none_that_a_later_view_dropped()
    {
        var rule = new LatestLogRule();
        ViewChangeFacts old = Facts(0, [Batch(1, view: 1), Batch(2, view: 1), Batch(4, view: 1)], entered: 1, free: 1);

        Assert.Equal(2, rule.HighestUseful([old, Facts(1, [], entered: 0, free: 1)], default, 8).Value);
        Assert.Equal(2, rule.HighestUseful([old, Facts(1, [], entered: 2, free: 3)], default, 8).Value);

        ViewChangeFacts[] s = [old, Facts(1, [Batch(1, view: 2)], entered: 2, free: 1)];
        Assert.Equal(1, rule.HighestUseful(s, default, 8).Value);
        Assert.True(rule.Supports(s, new SeqNum(1), Batch(1, view: 2).Digest));

        static ViewChangeEntry Batch(byte seq, byte view) =>
            new(new SeqNum(seq), BfsCore.State.ContentDigest.Of([seq, view]), new View(view));

        static ViewChangeFacts Facts(int replica, ViewChangeEntry[] accepted, long entered, long free) =>
            new(new ReplicaId(replica), default, [], accepted, [new(new SeqNum(free), default, new View(entered))]);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Fixed_seeds_on_three_and_five_replicas_violate_nothing()
    {
        var total = new Tally();
        foreach (long seed in (long[])[84, 86])
        {
            using ISimulation simulation = SimProfiles.Create(seed, SimProfiles.CrashOnlyName);
            total.Add(simulation.Run().Tally);
        }
        Assert.All((string[])["replicas: 3", "replicas: 5", "nemesis: PartialPowerFailure"],
            name => Assert.True(total[name] > 0, $"no seed had {name}"));
    }

    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(1, SimProfiles.CrashOnlyMixName)]
    [InlineData(9, SimProfiles.CrashOnlyMixName)]
    [InlineData(14, SimProfiles.CrashOnlyMixName)]
    [InlineData(1, SimProfiles.CrashOnlyReadsName)]
    public void Reads_and_leases_keep_their_guarantees(long seed, string profile) => Simulate(seed, profile);

    [Theory]
    [Trait("Category", "Long")]
    [InlineData(SimProfiles.CrashOnlyName, 85, 87, 88, 89, 90, 91)]
    [InlineData(SimProfiles.CrashOnlyMountsName, 2, 17)]
    public void Further_seeds_and_mounts_violate_nothing(string profile, params int[] seeds) =>
        Array.ForEach(seeds, seed => Simulate(seed, profile));

    private static void Simulate(long seed, string profile)
    {
        using ISimulation simulation = SimProfiles.Create(seed, profile);
        Assert.True(simulation.Run().Operations > 0);
    }

    private static AdministeredCluster NewAdministeredCluster() => new(firstVersion: ProtocolVersion.Latest,
        adjust: config => config with { Tolerates = FaultModel.Crashes, Replicas = [.. config.Replicas.Take(3)] });

    private static InMemoryCluster NewCluster(int n = 3, Durability durability = Durability.Disk,
        bool readOnlyOptimization = true, bool starts = true)
    {
        var cluster = new InMemoryCluster(config => config with
        {
            Tolerates = FaultModel.Crashes,
            Durability = durability,
            ReadOnlyOptimization = readOnlyOptimization,
            CheckpointPeriod = 4,
            LogSize = 8,
        }, n, speaks: ProtocolVersion.Latest);
        return starts ? cluster.Start() : cluster;
    }

    private static void LoseDisk(InMemoryCluster cluster, int replica)
    {
        cluster.Stores[replica] = new MemoryStore();
        cluster.LoseLog(replica);
    }

    private static void LoseDiskAndResume(InMemoryCluster cluster, int replica)
    {
        LoseDisk(cluster, replica);
        for (long end = cluster.NowMicros + (3 * Second); cluster.Replicas[replica].IsSilent; cluster.Pass(10_000))
        {
            Assert.True(cluster.NowMicros < end, "the replica did not resume voting");
        }
    }

    /// <summary>Replicas 0 and 1 complete an operation. Then 1 loses its power, and 0 cannot be reached.</summary>
    private static InMemoryCluster ForgetAnOperation()
    {
        InMemoryCluster cluster = NewCluster();
        cluster.Ended.Add(2);
        AddUpTo(cluster, 1);
        cluster.Ended.Add(0);
        cluster.Ended.Remove(2);
        FailPower(cluster, 1);
        return cluster;
    }

    private static void FailPower(InMemoryCluster cluster, params int[] replicas)
    {
        foreach (int replica in replicas)
        {
            cluster.Logs[replica].LoseEnd(int.MaxValue);
            if (cluster.Logs[replica].Count == 0)
            {
                // A replica's disk says that it votes before it does.
                new VoteWriter(cluster.Logs[replica]).Mark(VoteRecordKind.Voting, default, default, default);
            }
            cluster.Restart(replica, silently: true);
        }
    }

    private static void AddUpTo(InMemoryCluster cluster, int count)
    {
        for (int i = 1; i <= count; i++)
        {
            Assert.Equal(i, Count(cluster, s_add));
        }
    }

    private static long Count(InMemoryCluster cluster, byte[] operation, RequestKind kind = RequestKind.Ordered)
    {
        ClientResults results = cluster.Results[0];
        long tag = results.NextTag++, end = cluster.NowMicros + (30 * Second);
        Assert.True(cluster.Clients[0].TryInvoke(operation, kind, tag));
        for (cluster.Run(); !results.Completed.ContainsKey(tag); cluster.Pass(10_000))
        {
            Assert.True(cluster.NowMicros < end, "the operation did not complete");
        }
        return BitConverter.ToInt64(results.Completed[tag]);
    }
}
