using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>
/// Only the disks of replicas 0 and 1 have reached a checkpoint when the power fails. Replica 3 fetches it for one
/// view. The next view is decided without replica 1, and begins before it, as in combined seed 2042.
/// </summary>
public sealed class LeftOutTransferTests
{
    private const long Second = 1_000_000;
    private const int Period = 8;

    /// <param name="losesPower">Otherwise replica 3 leads the next view, and its transfer ends in that view.</param>
    [Theory]
    [InlineData(8, true)]
    [InlineData(8, false)]
    [InlineData(9, true)]
    [InlineData(9, false)]
    public void A_replica_executes_nothing_on_a_checkpoint_that_a_view_leaves_out(int version, bool losesPower)
    {
        using var a = new AdministeredCluster(Period, speaks: version);
        BeginTransfer(a, losesPower);
        EnterEarlierView(a);
        AssertWaitsForNewHistory(a);
    }

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public void The_doubt_survives_a_restart(bool losesPower, bool rotatesLog)
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower);
        EnterEarlierView(a);
        RestartFetcher(a, rotatesLog);
        AssertWaitsForNewHistory(a);
    }

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public void The_doubt_survives_a_power_failure(bool losesPower, bool rotatesLog)
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower);
        EnterEarlierView(a);
        if (rotatesLog)
        {
            a.SaveImage(3);
        }
        a.FailPower(3);
        a.Boot(3);
        a.Cluster.Observer.Forget();
        AssertWaitsForNewHistory(a);
    }

    [Fact]
    public void A_restart_before_the_next_view_does_not_prevent_the_doubt()
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower: true);
        EnterEarlierView(a, afterTransfer: () => RestartFetcher(a, rotatesLog: true));
        AssertWaitsForNewHistory(a);
    }

    [Fact]
    public void A_checkpoint_that_a_view_contradicts_is_in_doubt_after_a_restart()
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower: true);
        EnterEarlierView(a);
        a.Cluster.Filter = (to, from, m) => (to != 3 && from != 3) || !IsCatchUp(m);
        while (a.Replicas[0].StableCheckpoint.Value < Period)
        {
            Assert.Equal(1, a.Read(client: 1));
        }
        a.Replicas.ForEach(replica => replica.LeaveView());
        Until(a, () => a.Replicas[3].Diverged);

        a.Cluster.Observer.Forget();
        RestartFetcher(a, rotatesLog: false);
        Assert.Equal(1, a.Read(client: 1));
        a.Pass(Second);
        Assert.Equal(Period, a.Replicas[3].LastExecuted.Value);
    }

    [Fact]
    public void A_confirmed_checkpoint_is_not_in_doubt_after_a_restart()
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower: false);
        EnterEarlierView(a, keepsBatches: true);
        Assert.True(a.Replicas[3].Parts().Machine.IsInDoubt);
        // Without an image, the restarted replica would fetch the checkpoint again.
        a.SaveImage(3);
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Fetch)
            && !(m.Is(MessageTag.Checkpoint) && BitConverter.ToInt64(m, 8) > Period);
        long? counter = a.Add(client: 1);
        Until(a, () => a.CounterAt(3) == counter);

        a.Cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.Checkpoint);
        a.Restart(3);
        // Progress alone proves nothing, because the next view or checkpoint ends a doubt too.
        Assert.False(a.Replicas[3].Parts().Machine.IsInDoubt);
        Assert.Equal(counter + 1, a.Add(client: 1));
        Until(a, () => a.CounterAt(3) == counter + 1);
    }

    [Theory]
    [InlineData(8, false)]
    [InlineData(9, true)]
    public void The_doubt_is_logged_only_once_no_downgrade_is_possible(int version, bool isLogged)
    {
        using var a = new AdministeredCluster(Period, speaks: version);
        BeginTransfer(a, losesPower: true);
        EnterEarlierView(a);
        List<VoteRecordKind> kinds = [];
        a.Cluster.Logs[3].Read(record => kinds.Add((VoteRecordKind)record[0]));
        Assert.Equal(isLogged, kinds.Contains(VoteRecordKind.FetchedStart));
        Assert.Equal(isLogged, kinds.Contains(VoteRecordKind.InDoubt));
    }

    [Fact]
    public void A_replica_repeats_no_result_of_a_checkpoint_in_doubt()
    {
        using var a = new AdministeredCluster(Period);
        byte[] discarded = BeginTransfer(a, losesPower: false);
        EnterEarlierView(a);
        int replies = 0;
        a.Cluster.Filter = (_, from, m) =>
        {
            replies += from == 3 && m.Is(MessageTag.Reply) ? 1 : 0;
            return !IsCatchUp(m);
        };
        a.Cluster.Inject(3, Limits.FirstClientId, discarded);
        a.Pass(Second / 10);
        Assert.Equal(0, replies);
    }

    [Fact]
    public void The_replacement_of_a_contradicted_checkpoint_is_not_in_doubt()
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower: false);
        EnterEarlierView(a);
        Replica fetcher = a.Replicas[3];
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Fetch);
        Until(a, () => fetcher.Diverged);

        a.Cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.Checkpoint) || fetcher.Diverged;
        Until(a, () => !fetcher.Diverged);
        Assert.Equal(Period, fetcher.StableCheckpoint.Value);
        Assert.True(fetcher.LastExecuted.Value > Period, a.ToString());
    }

    /// <summary>The receipts of replica 1 make the view choose the same batches again.</summary>
    [Fact]
    public void Announcements_of_two_others_end_the_doubt()
    {
        using var a = new AdministeredCluster(Period);
        BeginTransfer(a, losesPower: false);
        EnterEarlierView(a, keepsBatches: true);
        (View view, long counter) = (a.Replicas[3].View, a.CounterAt(3));
        Assert.Equal(Period, a.Replicas[3].LastExecuted.Value);

        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.Fetch)
            && !(m.Is(MessageTag.Checkpoint) && BitConverter.ToInt64(m, 8) > Period);
        Assert.Equal(counter + 1, a.Add(client: 1));
        Until(a, () => a.CounterAt(3) == counter + 1);
        Assert.Equal(view, a.Replicas[3].View);
    }

    /// <returns>The last request before the power failure.</returns>
    private static byte[] BeginTransfer(AdministeredCluster a, bool losesPower)
    {
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(Second);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        a.Cluster.Logs[2].SyncWanted = _ => { };
        byte[] request = [];
        a.Cluster.Filter = (to, _, m) =>
        {
            request = m.Is(MessageTag.Request) ? m : request;
            return to != 3 && !m.Is(MessageTag.Checkpoint);
        };
        while (a.Replicas[0].LastCommitted.Value < Period)
        {
            a.Work(1);
        }
        a.FailPower(losesPower ? [0, 1, 2, 3] : [0, 1, 2]);
        a.Cluster.Filter = (_, from, m) => !IsCatchUp(m) && (from == 3 || !m.Is(MessageTag.Receipt));
        a.Boot(losesPower ? [0, 1, 3] : [0, 1]);
        Until(a, () => a.Replicas[3] is { ViewActive: true, StateIsWhole: false });
        // The disk of replica 0 has lied.
        a.FailPower(0);
        a.Cluster.Logs[0] = earlier;
        return request;
    }

    private static void EnterEarlierView(AdministeredCluster a, bool keepsBatches = false, Action? afterTransfer = null)
    {
        Replica fetcher = a.Replicas[3];
        View first = fetcher.View;
        a.Cluster.Filter = (to, from, m) => !IsCatchUp(m)
            && !(from == 1 && (m.Is(MessageTag.ViewChange) || (m.Is(MessageTag.Receipt) && !keepsBatches)))
            && !(m.Is(MessageTag.NewView) && (to is 1 or 3 || from == 1));
        fetcher.LeaveView();
        a.Boot(0, 2);
        Until(a, () => a.Replicas[2].ViewActive && a.Replicas[2].View > first);
        a.Cluster.Filter = (to, _, m) =>
            m.Is(MessageTag.Fetch) || !(to == 1 || IsCatchUp(m) || m.Is(MessageTag.NewView));
        // The observer would compare the checkpoints of the two histories.
        a.Cluster.Observer.Forget();
        Until(a, () => fetcher.StateIsWhole);
        a.Cluster.Observer.Forget();
        Assert.Equal(Period, fetcher.StableCheckpoint.Value);
        afterTransfer?.Invoke();
        a.Cluster.Filter = (_, _, m) => !IsCatchUp(m);
        Until(a, () => a.Replicas.TrueForAll(replica => replica.ViewActive && replica.View > first));
    }

    private static void RestartFetcher(AdministeredCluster a, bool rotatesLog)
    {
        if (rotatesLog)
        {
            a.SaveImage(3);
        }
        a.Restart(3);
        // The start reports the checkpoint of the discarded history again.
        a.Cluster.Observer.Forget();
    }

    private static void AssertWaitsForNewHistory(AdministeredCluster a)
    {
        Until(a, () => a.CounterAt(2) == 1);
        Assert.NotEqual(1, a.CounterAt(3));

        // Reads leave the counter below that of the discarded history.
        a.Cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.Checkpoint);
        while (a.Replicas[0].LastCommitted.Value <= Period)
        {
            Assert.True(a.Read(client: 1) == 1, a.ToString());
        }
        a.Pass(Second);
        Assert.Equal(Period, a.Replicas[3].LastExecuted.Value);

        a.Cluster.Filter = (_, _, _) => true;
        a.Cluster.Ended.Add(1);
        Assert.True(a.Add(client: 1) == 2, a.ToString());
        Assert.Equal(2, a.CounterAt(3));
    }

    private static bool IsCatchUp(byte[] message) =>
        message.Tag() is MessageTag.Checkpoint or MessageTag.Fetch or MessageTag.Committed;

    private static void Until(AdministeredCluster a, Func<bool> condition)
    {
        for (long end = a.Cluster.NowMicros + (30 * Second); !condition(); a.Pass(10_000))
        {
            Assert.True(a.Cluster.NowMicros < end, a.ToString());
        }
    }
}
