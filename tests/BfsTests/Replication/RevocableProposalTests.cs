using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// A client with wrong MACs ends no view while a backup is down, and the proposals that allow this never let two
/// batches prepare for one number (§3.2.2, pitfall 1).
/// </summary>
public sealed class RevocableProposalTests
{
    private const int Primary = 0, Down = 3, Backups = 0b1110, PrimaryOnly = 0b0001;
    private const long Second = 1_000_000;

    private static readonly byte[] s_small = [(byte)'a', 0, 0];
    private static readonly byte[] s_large = [(byte)'a', .. new byte[1_000]];

    public static MatrixTheoryData<int, bool> WrongMacs { get; } = new([0b0010, 0b0100, 0b0110], [false, true]);

    [Theory]
    [MemberData(nameof(WrongMacs))]
    public void A_client_with_wrong_macs_ends_no_view_while_a_backup_is_down(int wrong, bool isLarge)
    {
        using InMemoryCluster cluster = WithOneBackupDown(n: 4);
        var faulty = new RawClient(cluster, 1);
        for (int round = 0; round < 3; round++)
        {
            // New keys end the suspicion, after a while.
            faulty.Start().Send(faulty.Request(0, 1, isLarge ? s_large : s_small, wrong), PrimaryOnly);
            cluster.Invoke(s_small);
            cluster.Pass(11 * Second, 50_000);
            Assert.Equal(round + 1, cluster.Results[0].Completed.Count);
        }
        Assert.Equal(wrong == 0b0110 ? 3 : 0, cluster.Replicas[Primary].Counters.ProposedAnew);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>Fewer than f backups vote for the first proposal, and cannot vote for the second.</summary>
    [Fact]
    public void Seven_replicas_replace_a_proposal_that_one_backup_has_voted_for()
    {
        using InMemoryCluster cluster = WithOneBackupDown(n: 7);
        RawClient faulty = new RawClient(cluster, 1).Start();
        faulty.Send(faulty.Request(0, 1, s_small, wrong: 0b1111100), PrimaryOnly);
        cluster.Invoke(s_small);
        cluster.Pass(3 * Second);
        Assert.Single(cluster.Results[0].Completed);
        Assert.Equal(1, cluster.Replicas[Primary].Counters.ProposedAnew);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>The valid copy reaches one backup just before the re-proposal does.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_client_that_authenticates_late_ends_no_view(bool isBackupDown)
    {
        using InMemoryCluster cluster = isBackupDown ? WithOneBackupDown(n: 4) : WithRecentVotes();
        RawClient faulty = new RawClient(cluster, 1).Start();
        byte[] valid = faulty.Request(0, 1, s_small);
        cluster.Filter = (to, _, message) =>
        {
            if (to == 1 && FlagsOf(cluster, message)?.HasFlag(PrePrepareFlags.Anew) == true)
            {
                cluster.Replicas[1].Step(valid, new SourceAddress((ulong)faulty.Id + 1));
            }
            return !message.Is(MessageTag.Relay);
        };
        faulty.Send(faulty.Request(0, 1, s_small, wrong: Backups), PrimaryOnly);
        cluster.Invoke(s_small);
        cluster.Pass(3 * Second);
        Assert.Equal(1, cluster.Replicas[Primary].Counters.ProposedAnew);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>The slow backup's vote reaches one of the others before the re-proposal, and one after it.</summary>
    [Fact]
    public void A_client_with_wrong_macs_ends_no_view_of_an_idle_cluster_whose_backup_is_slow()
    {
        using InMemoryCluster cluster = WithRecentVotes();
        cluster.Pass(5 * Second);
        RawClient faulty = new RawClient(cluster, 1).Start();
        var delayed = new List<(int To, byte[] Message)>();
        bool isSlow = true;
        cluster.Filter = (to, from, message) =>
        {
            if (isSlow && from == 3 && message.Is(MessageTag.Prepare))
            {
                delayed.Add((to, message));
                return false;
            }
            if (isSlow && to == 1 && FlagsOf(cluster, message)?.HasFlag(PrePrepareFlags.Anew) == true)
            {
                isSlow = false;
                cluster.Replicas[1].Step(delayed.First(vote => vote.To == 1).Message, new SourceAddress(4));
            }
            return true;
        };
        faulty.Send(faulty.Request(0, 1, s_small, wrong: 0b0110), PrimaryOnly);
        cluster.Pass(100_000);
        isSlow = false;
        delayed.ForEach(vote => cluster.Inject(vote.To, 3, vote.Message));
        cluster.Pass(3 * Second);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>Otherwise the primary could replace a batch that has prepared at a correct backup.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_backup_waits_for_the_primarys_commit_of_a_revocable_proposal(bool restarts)
    {
        using InMemoryCluster cluster = WithOneBackupDown(n: 4);
        List<byte[]> commits = cluster.Record(
            (_, from, m) => from != Primary && m.Is(MessageTag.Commit),
            passes: (_, from, m) => from != Primary || m.Tag() is not (MessageTag.Commit or MessageTag.Committed));
        cluster.Invoke(s_small);
        if (restarts)
        {
            RestartTwice(cluster, 1);
        }
        cluster.Pass(100_000);
        Assert.Empty(commits);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(2 * Second);
        Assert.Single(cluster.Results[0].Completed);
    }

    /// <summary>A restart takes the flags from the old batches, which keep no null batch.</summary>
    [Fact]
    public void A_final_reproposal_of_nothing_needs_all_backups_after_two_restarts()
    {
        using InMemoryCluster cluster = WithRecentVotes();
        RawClient faulty = new RawClient(cluster, 1).Start();
        List<byte[]> commits = cluster.Record((_, from, message) => from == 1 && message.Is(MessageTag.Commit),
            passes: (to, from, message) => !message.Is(MessageTag.Prepare) || (to == 1 && from == 2));
        faulty.Send(faulty.Request(0, 1, s_small, wrong: Backups), PrimaryOnly);
        cluster.Pass(100_000);
        Assert.Equal(1, cluster.Replicas[Primary].Counters.ProposedAnew);
        RestartTwice(cluster, 1);
        cluster.Pass(100_000);
        Assert.Empty(commits);
    }

    [Theory]
    [InlineData(9, false, PrePrepareFlags.None)]
    [InlineData(9, true, PrePrepareFlags.Revocable)]
    [InlineData(8, true, PrePrepareFlags.None)]
    internal void Proposals_are_revocable_only_from_version_9_and_while_a_backup_does_not_vote(int version,
        bool isBackupDown, PrePrepareFlags expected)
    {
        using InMemoryCluster cluster = isBackupDown ? WithOneBackupDown(n: 4, version) : WithRecentVotes();
        var seen = new HashSet<PrePrepareFlags?>();
        cluster.Filter = (_, _, message) =>
        {
            seen.Add(FlagsOf(cluster, message));
            return true;
        };
        Assert.NotNull(cluster.Invoke(s_small));
        Assert.Equal([expected], seen.OfType<PrePrepareFlags>());
    }

    /// <summary>A backup that has disputed a batch needs the primary's repetition before its timer expires.</summary>
    [Theory]
    [InlineData(100_000)]
    [InlineData(150_000)]
    [InlineData(200_000)]
    [InlineData(220_000)]
    public void A_final_proposal_prepares_if_its_client_authenticates_within_the_timeout(long lateMicros)
    {
        using InMemoryCluster cluster = WithShortestTimeout(NewCluster(n: 4, version: 8));
        cluster.Ended.Add(Down);
        RawClient client = new RawClient(cluster, 1).Start();
        client.Send(client.Request(0, 1, s_small, wrong: Backups), PrimaryOnly);
        cluster.Pass(lateMicros);
        client.Send(client.Request(0, 1, s_small, signature: true, again: true));
        cluster.Pass(Second);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
        Assert.Equal(101, BitConverter.ToInt64(cluster.Invoke([(byte)'r', 0, 0])));
    }

    /// <summary>A status names only a few of the requests, so the primary must not wait for a report of each.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_full_batch_of_requests_with_wrong_macs_is_replaced_once(bool isBackupDown)
    {
        using InMemoryCluster cluster =
            WithShortestTimeout(isBackupDown ? WithOneBackupDown(n: 4) : NewCluster(n: 4, version: 9));
        RawClient faulty = new RawClient(cluster, 1).Start();
        for (int slot = 0; slot < cluster.Config.SlotsPerClient; slot++)
        {
            faulty.Send(faulty.Request(slot, 1, s_small, wrong: Backups), PrimaryOnly);
        }
        cluster.Pass(2 * Second);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
        Assert.Equal(1, cluster.Replicas[Primary].Counters.ProposedAnew);
    }

    /// <summary>No request has f+1 reports, but the client has. Otherwise its requests stop every batch.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_client_whose_requests_each_fail_at_another_backup_is_suspected(bool isBackupDown)
    {
        using InMemoryCluster cluster = isBackupDown ? WithOneBackupDown(n: 4) : WithRecentVotes();
        RawClient faulty = new RawClient(cluster, 1).Start();
        for (int backup = 1; backup <= 3; backup++)
        {
            faulty.Send(faulty.Request(backup, 1, s_small, wrong: 1 << backup), PrimaryOnly);
        }
        cluster.Pass(3 * Second);
        Assert.Equal(1, cluster.Replicas[Primary].Counters.ProposedAnew);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    /// <summary>No client has f+1 reports, and the requests return to the queue together.</summary>
    [Fact]
    public void Three_clients_whose_macs_each_fail_at_another_backup_do_not_stop_every_batch()
    {
        using InMemoryCluster cluster = new InMemoryCluster(
            c => c with { FirstVersion = 9, KeyRefreshMillis = 0 }, clients: 4, speaks: 9).Start();
        var correct = new SteadyClient(cluster, s_small);
        correct.Run(seconds: 1);
        long best = correct.Completed;
        RawClient[] faulty = [.. Enumerable.Range(1, 3).Select(i => new RawClient(cluster, i).Start())];
        for (int i = 0; i < faulty.Length; i++)
        {
            faulty[i].Send(faulty[i].Request(0, 1, s_small, wrong: 2 << i), PrimaryOnly);
        }
        correct.Run(seconds: 3);
        Assert.InRange(correct.Completed / 3, best / 2, best);
    }

    /// <summary>The timeout follows the response times, which backups measure on large requests.</summary>
    private static InMemoryCluster WithShortestTimeout(InMemoryCluster cluster)
    {
        for (int i = 0; i < 100; i++)
        {
            Assert.NotNull(cluster.Invoke(s_large));
        }
        return cluster;
    }

    private static void RestartTwice(InMemoryCluster cluster, int replica)
    {
        for (int i = 0; i < 2; i++)
        {
            cluster.Replicas[replica].RestartLog();
            cluster.Restart(replica);
        }
    }

    private static PrePrepareFlags? FlagsOf(InMemoryCluster cluster, byte[] message) =>
        PrePrepare.TryParse(message, cluster.Config.Format, out PrePrepare proposal) ? proposal.Flags : null;

    private static InMemoryCluster NewCluster(int n, int version) =>
        new InMemoryCluster(c => c with { FirstVersion = version, KeyRefreshMillis = 0, SlotsPerClient = 64 }, n,
            speaks: version).Start();

    private static InMemoryCluster WithRecentVotes()
    {
        InMemoryCluster cluster = NewCluster(n: 4, version: 9);
        Assert.NotNull(cluster.Invoke(s_small));
        cluster.Results[0].Completed.Clear();
        return cluster;
    }

    private static InMemoryCluster WithOneBackupDown(int n, int version = 9)
    {
        InMemoryCluster cluster = NewCluster(n, version);
        Assert.NotNull(cluster.Invoke(s_small));
        cluster.Results[0].Completed.Clear();
        cluster.Ended.Add(Down);
        cluster.Pass((2 * Second) + 10_000);
        return cluster;
    }
}
