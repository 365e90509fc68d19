using BfsCore;
using BfsCore.Engine.Recovery;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>A replica that may have lost votes contradicts none of them (§4.3.2, pitfall 33).</summary>
public sealed class SilentTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private static InMemoryCluster NewCluster(int n = 4) =>
        new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }, n).Start();

    private static void Invoke(InMemoryCluster cluster, int times)
    {
        for (int i = 0; i < times; i++)
        {
            Assert.NotNull(cluster.Invoke(Add));
        }
    }

    private static bool IsVote(byte[] message) => message.Tag() is MessageTag.PrePrepare or MessageTag.Prepare
        or MessageTag.Commit or MessageTag.ViewChange or MessageTag.ViewChangeAck or MessageTag.NewView;

    [Fact]
    public void A_silent_replica_votes_again_above_every_number_that_it_can_have_voted_for()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        cluster.LoseLogAndRecover(3);
        Assert.Equal(40, cluster.Replicas[3].StableCheckpoint.Value);
        var voted = new List<long>();
        cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && m.Tag() is MessageTag.Prepare or MessageTag.Commit)
            {
                voted.Add(BitConverter.ToInt64(m, 16));
            }
            return true;
        };
        cluster.LoseLog(3);
        cluster.Pass(3_000_000);
        Assert.True(cluster.Replicas[3].IsSilent);
        Invoke(cluster, 3);
        Assert.Equal(43, cluster.Replicas[3].LastCommitted.Value);
        Assert.Empty(voted);
        // It knew a stable checkpoint of at most 40, so it voted for nothing above 56.
        Invoke(cluster, 17);
        Assert.False(cluster.Replicas[3].IsSilent);
        Assert.Equal(56, cluster.Replicas[3].StableCheckpoint.Value);
        Assert.All(voted, seq => Assert.True(seq > 56));
        Assert.NotEmpty(voted);
    }

    [Fact]
    public void Silence_outlives_another_restart()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        cluster.LoseLogAndRecover(3);
        cluster.LoseLog(3);
        cluster.Pass(1_000_000);
        cluster.Restart(3);
        Assert.True(cluster.Replicas[3].IsSilent);
        List<byte[]> votes = cluster.Record((_, from, m) => from == 3 && IsVote(m));
        cluster.Pass(1_000_000);
        Invoke(cluster, 2);
        Assert.Empty(votes);
    }

    [Theory]
    [InlineData(1_000_000)]
    [InlineData(0)]
    public void Silence_outlives_a_log_that_begins_again(long knownMicros)
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        cluster.LoseLogAndRecover(3);
        cluster.LoseLog(3);
        cluster.Pass(knownMicros);
        // The host saved an image; then the process crashes again.
        cluster.Replicas[3].RestartLog();
        cluster.Restart(3);
        Assert.True(cluster.Replicas[3].IsSilent);
    }

    [Fact]
    public void A_silent_replica_follows_a_view_change_without_taking_part()
    {
        using InMemoryCluster cluster = NewCluster(n: 7);
        Invoke(cluster, 5);
        cluster.LoseLogAndRecover(3);
        cluster.LoseLog(3);
        cluster.Pass(1_000_000);
        List<byte[]> votes = cluster.Record((_, from, m) => from == 3 && IsVote(m),
            passes: (to, from, _) => to != 0 && from != 0);
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(5_000_000);
        Assert.Equal(6, BitConverter.ToInt64(cluster.Results[0].Completed[tag]));
        Assert.Equal((1, true), (cluster.Replicas[3].View.Value, cluster.Replicas[3].ViewActive));
        Assert.Empty(votes);
    }

    [Fact]
    public void More_than_f_replicas_that_lost_votes_continue_with_what_they_have()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        for (int i = 0; i < 4; i++)
        {
            cluster.Restart(i, silently: true);
        }
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(5_000_000);
        Assert.Equal(21, BitConverter.ToInt64(cluster.Results[0].Completed[tag]));
        Assert.All(cluster.Replicas, r => Assert.False(r.IsSilent));
    }

    /// <summary>The last replicas to start find that others have resumed voting, but are still needed.</summary>
    [Theory]
    [InlineData(0, 5, 10, 15)]
    [InlineData(30, 20, 10, 0)]
    [InlineData(0, 0, 40, 40)]
    [InlineData(0, 10, 20, 3000)]
    [InlineData(0, 1000, 2000, 3000)]
    [InlineData(10, 10, 0, 110)]
    public void Replicas_continue_after_a_power_failure_of_all_however_they_start(int first, int second,
        int third, int fourth)
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        bool[] up = new bool[4];
        cluster.Filter = (to, from, _) => (to > 3 || up[to]) && (from > 3 || up[from]);
        int[] starts = [first, second, third, fourth];
        for (int millis = 0; millis <= starts.Max(); millis += 5)
        {
            for (int i = 0; i < 4; i++)
            {
                if (starts[i] == millis)
                {
                    cluster.Restart(i, silently: true);
                    up[i] = true;
                }
            }
            cluster.Pass(5_000, 1_000);
        }
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(5_000_000);
        Assert.Equal(21, BitConverter.ToInt64(cluster.Results[0].Completed[tag]));
        cluster.Pass(30_000_000);
        Assert.All(cluster.Replicas, r => Assert.False(r.IsSilent));
    }

    /// <summary>
    /// Each log was written back at a different moment, and each image is of a different checkpoint. Replicas on one
    /// machine trust the most advanced one.
    /// </summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void Replicas_continue_after_a_power_failure_of_all_wherever_their_logs_end()
    {
        var random = new Random(7);
        for (int round = 0; round < TestSize.Of(15, longRun: 60); round++)
        {
            using InMemoryCluster cluster = NewCluster();
            SimDisk[] images = [.. Enumerable.Range(0, 4).Select(_ => new SimDisk())];
            for (int i = random.Next(10, 120); i > 0; i--)
            {
                Invoke(cluster, 1);
                int saving = random.Next(40);
                if (saving < 4 && cluster.Replicas[saving].StableCheckpoint > images[saving].SavedCheckpoint)
                {
                    images[saving].Save(cluster.Pages[saving], cluster.Replicas[saving].StableCheckpoint);
                    cluster.Replicas[saving].RestartLog();
                }
            }
            long most = 0;
            cluster.Observer.Forget();
            for (int i = 0; i < 4; i++)
            {
                cluster.Logs[i].LoseEnd((int)(cluster.Logs[i].Count * random.NextDouble()));
                cluster.Restart(i, images[i].Load(Replica.StateBytes(cluster.Config)), silently: true, vote: true);
                most = Math.Max(most, cluster.Replicas[i].LastCommitted.Value);
            }
            long tag = cluster.Results[0].NextTag;
            _ = cluster.Invoke(Add);
            cluster.Pass(20_000_000);
            Assert.True(cluster.Results[0].Completed.TryGetValue(tag, out byte[]? sum),
                $"round {round}: they stand still");
            Assert.InRange(BitConverter.ToInt64(sum), most + 1, long.MaxValue);
            Invoke(cluster, 20);
            cluster.Pass(1_000_000);
            Assert.Single(cluster.Replicas.Select(r => r.StableDigest).Distinct());
        }
    }

    [Fact]
    public void Two_of_four_that_have_lost_votes_resume_after_a_grace_period()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        cluster.Restart(2, silently: true);
        cluster.Restart(3, silently: true);
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(3_000_000);
        Assert.False(cluster.Results[0].Completed.ContainsKey(tag));
        cluster.Pass(7_000_000);
        Assert.Equal(21, BitConverter.ToInt64(cluster.Results[0].Completed[tag]));
        Assert.All(cluster.Replicas, r => Assert.False(r.IsSilent));
    }

    /// <summary>With two of four non-voting there is no quorum, and no way for them to resume voting.</summary>
    [Fact]
    public void A_replica_of_an_idle_cluster_votes_again_before_the_next_one_loses_power()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        cluster.LoseLog(3);
        cluster.Pass(1_000_000);
        Assert.False(cluster.Replicas[3].IsSilent);
        cluster.LoseLog(2);
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(1_000_000);
        Assert.Equal(4, BitConverter.ToInt64(cluster.Results[0].Completed[tag]));
    }

    [Fact]
    public void The_end_of_an_earlier_silence_does_not_end_this_one()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        cluster.LoseLogAndRecover(3);
        cluster.Restart(3, silently: true);
        Assert.True(cluster.Replicas[3].IsSilent);
    }

    /// <summary>Otherwise a faulty replica could make the others agree on null batches all the time.</summary>
    [Fact]
    public void The_log_is_filled_for_a_silent_replica_once_in_ten_seconds()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        cluster.LoseLogAndRecover(3);
        Assert.Equal(24, cluster.Replicas[0].LastCommitted.Value);
        cluster.LoseLog(3);
        cluster.Pass(9_000_000);
        Assert.Equal((24, true), (cluster.Replicas[0].LastCommitted.Value, cluster.Replicas[3].IsSilent));
        cluster.Pass(3_000_000);
        Assert.Equal((48, false), (cluster.Replicas[0].LastCommitted.Value, cluster.Replicas[3].IsSilent));
    }

    [Fact]
    public void A_primary_that_lost_its_power_is_replaced_and_speaks_again_though_there_is_no_work()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        cluster.LoseLog(0);
        cluster.Pass(30_000_000);
        Assert.False(cluster.Replicas[0].IsSilent);
        Assert.All(cluster.Replicas, r => Assert.Equal(1, r.View.Value));
    }

    /// <summary>Its bound is then above all that the others have filled the log with.</summary>
    [Fact]
    public void A_late_answer_does_not_keep_a_replica_silent()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        int lost = 0;
        cluster.Filter = (to, from, m) =>
            to != 3 || from != 1 || !m.Is(MessageTag.ReplyStable) || lost++ > 0;
        cluster.LoseLog(3);
        cluster.Pass(30_000_000);
        Assert.False(cluster.Replicas[3].IsSilent);
    }

    /// <summary>
    /// Its state may be older than one that it showed to clients before it lost power; a faulty replica and a lagging
    /// one would then complete a stale quorum.
    /// </summary>
    [Fact]
    public void A_silent_replica_answers_no_reads()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        cluster.LoseLogAndRecover(3);
        cluster.LoseLog(3);
        cluster.Pass(1_000_000);
        Invoke(cluster, 1);
        Assert.True(cluster.Replicas[3].IsSilent);
        long before = cluster.Replicas[3].Counters.ReadOnlyExecuted;
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke([(byte)'r', 0, 0], readOnly: true);
        cluster.Pass(2_000_000);
        Assert.True(cluster.Results[0].Completed.ContainsKey(tag));
        Assert.Equal(before, cluster.Replicas[3].Counters.ReadOnlyExecuted);
    }

    /// <summary>A liar has them, under a MAC that is still good.</summary>
    [Fact]
    public void Questions_of_a_silent_replica_that_are_sent_again_end_no_views()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 3);
        var questions = new List<(int To, byte[] Message)>();
        cluster.Filter = (to, from, m) =>
        {
            if (from == 1 && m.Is(MessageTag.QueryStable))
            {
                questions.Add((to, m));
            }
            return true;
        };
        cluster.LoseLogAndRecover(1);
        cluster.Replicas[2].LeaveView();
        cluster.Replicas[3].LeaveView();
        cluster.Pass(1_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((1L, true), (r.View.Value, r.ViewActive)));
        Assert.NotEmpty(questions);
        foreach ((int to, byte[] message) in questions.ToArray())
        {
            cluster.Inject(to, 1, message);
        }
        cluster.Pass(1_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal(1, r.View.Value));
    }

    /// <summary>It would report that nothing prepared at numbers for which this replica has lost its votes.</summary>
    [Fact]
    public void A_view_change_that_was_held_back_in_silence_is_not_sent_afterwards()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 20);
        cluster.LoseLogAndRecover(3);
        cluster.LoseLog(3);
        cluster.Pass(1_000_000);
        cluster.Replicas[3].LeaveView();
        cluster.Replicas[3].RestartLog();
        cluster.Restart(3);
        Assert.Equal((true, 1L, false),
            (cluster.Replicas[3].IsSilent, cluster.Replicas[3].View.Value, cluster.Replicas[3].ViewActive));
        var said = new List<long>();
        cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && m.Is(MessageTag.ViewChange))
            {
                Assert.True(ViewChange.TryParse(m, cluster.Config, out ViewChange viewChange));
                said.Add(viewChange.StableCheckpoint.Value);
            }
            return true;
        };
        for (int i = 0; i < 40; i++)
        {
            Invoke(cluster, 1);
            cluster.Pass(200_000);
        }
        Assert.False(cluster.Replicas[3].IsSilent);
        Assert.NotEmpty(said);
        Assert.All(said, h => Assert.InRange(h, 56, long.MaxValue));
    }

    [Fact]
    public void A_log_that_lost_a_view_change_is_noticed()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 1);
        cluster.Stores[2].SaveView(new View(1));
        cluster.Restart(2);
        Assert.True(cluster.Replicas[2].IsSilent);
        Assert.Equal((1, false), (cluster.Replicas[2].View.Value, cluster.Replicas[2].ViewActive));
    }

    [Fact]
    public void The_bound_is_above_every_stable_checkpoint_of_before_whatever_f_liars_say()
    {
        // Others 1 to 3 of n = 4; the stable checkpoint of before was 16, so two of them have it or a later one.
        foreach ((int lie, int liesPrepared) in new[] { (0, 0), (8, 90), (1000, 1000), (24, 24) })
        {
            var estimate = new StableEstimate(4, 1, new ReplicaId(0));
            estimate.Add(new ReplicaId(1), new SeqNum(16), new SeqNum(25), default, silent: false);
            Assert.False(estimate.TryFind(out _));
            estimate.Add(new ReplicaId(2), new SeqNum(24), new SeqNum(25), default, silent: false);
            Assert.False(estimate.TryFind(out _));
            estimate.Add(new ReplicaId(3), new SeqNum(lie), new SeqNum(liesPrepared), default, silent: true);
            Assert.False(estimate.IsPointless);
            // A faulty replica's answer can only keep this replica non-voting: it alone accounts for all f faults.
            Assert.Equal(lie != 1000, estimate.TryFind(out SeqNum bound));
            Assert.True(lie == 1000 || bound.Value is >= 16 and <= 24);
        }
    }
}
