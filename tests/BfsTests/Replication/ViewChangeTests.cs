using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsTests.Replication;

/// <summary>View changes (§2.3.5, §3.2.4).</summary>
public sealed class ViewChangeTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private static long Value(byte[]? result) => BitConverter.ToInt64(Assert.IsType<byte[]>(result));

    [Fact]
    public void A_dead_primary_is_replaced()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        for (int i = 1; i <= 5; i++)
        {
            Assert.Equal(i, cluster.Add());
        }
        cluster.Filter = (to, from, _) => to != 0 && from != 0;
        for (int i = 6; i <= 12; i++)
        {
            Assert.Equal(i, cluster.Add());
        }
        Assert.All(cluster.Replicas.Skip(1), r =>
            Assert.Equal((1, true, 1L), (r.View.Value, r.ViewActive, r.Counters.ViewChanges)));
    }

    /// <summary>
    /// Replica 3 lacks a batch of the new view, and a faulty replica sends it, flagged as a re-proposal of the new
    /// primary. That would need every replica's vote, and the old primary is mute.
    /// </summary>
    [Fact]
    public void Forged_flags_of_a_retransmitted_batch_are_not_believed()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        int made = 0;
        cluster.Settle = false;
        cluster.Filter = (to, _, m) => to != 3 && !m.Is(MessageTag.Commit);
        Assert.Equal(2, Value(cluster.Invoke(Add)));
        cluster.Settle = true;
        cluster.Filter = (to, from, m) =>
        {
            if (to == 3 && m.Is(MessageTag.Batch))
            {
                Span<byte> prePrepare = m.AsSpan(BatchMessage.HeaderBytes + 4);
                prePrepare[2] |= (byte)PrePrepareFlags.Anew;
                BitConverter.TryWriteBytes(prePrepare[8..], 1L);
                made++;
            }
            return to != 0 && from != 0;
        };
        Assert.Equal(3, cluster.Add());
        Assert.NotEqual(0, made);
        Assert.All(cluster.Replicas.Skip(1), r => Assert.Equal((1, 1L), (r.View.Value, r.Counters.ViewChanges)));
    }

    [Fact]
    public void The_old_primary_comes_back_into_the_new_view()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        cluster.Filter = (to, from, _) => to != 0 && from != 0;
        Assert.Equal(2, cluster.Add());
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(5_000_000);
        Assert.Equal(3, cluster.Add());
        cluster.Pass(2_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
        Assert.All(cluster.Replicas, r => Assert.Equal(3, r.LastCommitted.Value));
    }

    [Theory]
    [InlineData(4)]
    [InlineData(7)]
    public void Primaries_may_die_one_after_the_other(int n)
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with { CheckpointPeriod = 4, LogSize = 8 }, n)
            .Start();
        int dead = -1;
        cluster.Filter = (to, from, _) => to != dead && from != dead;
        int value = 0;
        for (int round = 0; round < n + 2; round++)
        {
            dead = (int)(cluster.Replicas.Max(r => r.View.Value) % n);
            for (int i = 0; i < 7; i++)
            {
                Assert.Equal(++value, cluster.Add(60_000_000));
            }
            dead = -1;
            cluster.Pass(6_000_000);
        }
        Assert.Single(cluster.Replicas.Select(r => r.LastCommitted).Distinct());
        Assert.Single(cluster.Replicas.Select(r => r.View).Distinct());
    }

    [Fact]
    public void A_batch_that_prepared_at_one_replica_is_proposed_again()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        // The batch prepares at replica 1 alone, which executes it tentatively; then the primary dies.
        cluster.Filter = (to, _, m) => !(m.Is(MessageTag.Prepare) && to != 1) && !m.Is(MessageTag.Commit);
        cluster.Invoke(Add);
        Assert.Equal(2, cluster.Replicas[1].LastExecuted.Value);
        cluster.Filter = (to, from, _) => to != 0 && from != 0;
        cluster.Pass(10_000_000);
        Assert.Equal(2, Value(cluster.Results[0].Completed[2]));
        Assert.Equal(3, cluster.Add());
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.Counters.Rollbacks));
        Assert.All(cluster.Replicas.Skip(1), r => Assert.True(r.Counters.RequestsExecuted == 3));
    }

    [Fact]
    public void A_replica_that_executed_tentatively_agrees_with_a_view_that_formed_without_it()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        cluster.Pass(10_000);
        // Prepared at replica 3 alone, which is then out of reach while the others go on without that batch.
        cluster.Filter = (to, _, m) =>
            !(m.Is(MessageTag.Prepare) && to != 3) && !m.Is(MessageTag.Commit) && !m.Is(MessageTag.Reply);
        cluster.Clients[0].TryInvoke(Add, false, 100);
        cluster.Run();
        Assert.Equal(2, cluster.Replicas[3].LastExecuted.Value);
        cluster.Filter = (to, from, m) => to != 3 && from != 3 && !(from == 0 && m.Is(MessageTag.PrePrepare))
            && !m.Is(MessageTag.Prepare) && !(m.Is(MessageTag.Commit) || from == Limits.FirstClientId);
        cluster.Clients[1].TryInvoke([(byte)'a', 5, 0], false, 100);
        cluster.Pass(400_000);
        cluster.Filter = (to, from, m) =>
            to != 3 && from != 3 && !(from == 0 && m.Is(MessageTag.PrePrepare)) && from != Limits.FirstClientId;
        cluster.Pass(10_000_000);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(20_000_000);
        Assert.Equal(3, cluster.Add() - (cluster.Results[0].Completed.ContainsKey(100) ? 1 : 0));
        cluster.Pass(5_000_000);
        Assert.Single(cluster.Replicas.Select(r => r.LastCommitted).Distinct());
        Assert.All(cluster.Pages, p => Assert.Equal(cluster.Pages[0].CheckpointDigest(cluster.Pages[0].LastCheckpoint),
            p.CheckpointDigest(p.LastCheckpoint)));
    }

    /// <summary>The client has its result, so no request waits.</summary>
    [Fact]
    public void A_view_ends_if_a_tentative_batch_does_not_commit_in_time()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Commit);
        Assert.Equal(1, cluster.Add());
        cluster.Pass(10_000_000);
        Assert.All(cluster.Replicas, r => Assert.NotEqual(0, r.View.Value));
    }

    /// <summary>With signatures, because with MACs the new view would keep a batch that f+1 vouch for.</summary>
    [Fact]
    public void A_tentative_execution_is_undone_if_the_new_view_has_another_batch_at_its_number()
    {
        using InMemoryCluster cluster = new InMemoryCluster(
            c => c with { Mode = ClusterMode.BftPk, KeyRefreshMillis = 0, WatchdogSeconds = 0, WindowSize = 2 })
            .Start();
        // #1 prepares at replica 3 alone and #2 everywhere, so a view without replica 3 has the null batch at #1.
        cluster.Filter = (to, _, m) => !m.Is(MessageTag.Commit) && (to == 3 || !m.Is(MessageTag.Prepare));
        Assert.Null(cluster.Invoke(Add));
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Commit);
        Assert.Null(cluster.Invoke(Add, client: 1));
        Assert.Equal([0, 0, 0, 1], cluster.Replicas.Select(r => r.LastExecuted.Value));

        cluster.Filter = (_, from, _) => from != 3;
        cluster.Replicas[..3].ForEach(r => r.LeaveView());
        cluster.Run();
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(2_000_000);
        Assert.Equal((2, 1), (Value(cluster.Results[0].Completed[1]), Value(cluster.Results[1].Completed[1])));
        StateCheckingTests.AssertWhole(cluster, 3);
        Assert.Equal((1, 0), (cluster.Replicas[3].Counters.Rollbacks, cluster.Replicas[3].Counters.StateTransfers));
    }

    /// <summary>
    /// Messages from just before its link failed do not show that the others could change the view with it.
    /// </summary>
    [Fact]
    public void A_replica_that_is_cut_off_in_the_middle_of_a_batch_stays_in_its_view()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        cluster.Filter = (to, _, m) => to != 3 || m.Is(MessageTag.PrePrepare) || m.Is(MessageTag.Prepare);
        for (int i = 0; i < 5; i++)
        {
            cluster.Invoke(Add);
            cluster.Pass(5_000, 1_000);
        }
        Assert.Equal(1, cluster.Replicas[3].LastCommitted.Value);
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        for (long end = cluster.NowMicros + 3_000_000; cluster.NowMicros < end;)
        {
            cluster.Add();
        }
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(5_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
        Assert.Single(cluster.Replicas.Select(r => r.LastCommitted).Distinct());
    }

    [Fact]
    public void A_replica_that_left_alone_is_followed_to_a_view_of_another_primary()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.Equal(1, cluster.Add());
        cluster.Replicas[1].LeaveView();
        cluster.Pass(1_000_000);
        Assert.Equal((false, true), (cluster.Replicas[1].ViewActive, cluster.Replicas[2].ViewActive));
        cluster.Pass(5_000_000);
        // Not view 1, which would be its own.
        Assert.All(cluster.Replicas, r => Assert.Equal((2, true), (r.View.Value, r.ViewActive)));
        Assert.Contains(cluster.Replicas, r => r.LastViewChangeReason == ViewChangeReason.AnotherLeft);
        Assert.Equal(2, cluster.Add());
    }

    /// <summary>
    /// A state transfer voids all clients' leases, so it is only for batches that the others no longer have.
    /// </summary>
    [Fact]
    public void A_replica_that_left_alone_learns_what_commits_and_fetches_no_state()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        cluster.Replicas[1].LeaveView();
        for (int i = 0; i < 3 * cluster.Config.CheckpointPeriod; i++)
        {
            Assert.Equal(i + 1, cluster.Add());
        }
        cluster.Pass(100_000);
        Assert.False(cluster.Replicas[1].ViewActive);
        Assert.Equal((0, cluster.Replicas[0].LastCommitted),
            (cluster.Replicas[1].Counters.StateTransfers, cluster.Replicas[1].LastCommitted));
    }

    [Fact]
    public void A_replica_that_leaves_again_and_again_is_seldom_followed()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        for (int second = 0; second < 60; second++)
        {
            cluster.Replicas[3].LeaveView();
            cluster.Pass(1_000_000);
            Assert.Equal(second + 1, cluster.Add());
        }
        Assert.All(cluster.Replicas.Take(3), r => Assert.InRange(r.Counters.ViewChanges, 1, 3));
    }
}
