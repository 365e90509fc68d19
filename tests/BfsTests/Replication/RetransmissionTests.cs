using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>
/// Lost messages are made up for within the view (§5.2). No timeout expires here, because a further view change would
/// repair most losses too, and so hide a missing retransmission.
/// </summary>
public sealed class RetransmissionTests : IDisposable
{
    private const long Second = 1_000_000;

    private static readonly byte[] s_add = [(byte)'a', 0, 0];

    private readonly InMemoryCluster _cluster = new InMemoryCluster(config => config with
    {
        ViewChangeTimeoutMillis = 60_000,
        KeyRefreshMillis = 0,
        CheckpointPeriod = 4,
        LogSize = 8,
    }).Start();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(MessageTag.PrePrepare)]
    [InlineData(MessageTag.Prepare)]
    [InlineData(MessageTag.Commit)]
    internal void Lost_votes_are_sent_again(MessageTag lost)
    {
        _cluster.Filter = (_, _, m) => !m.Is(lost);
        _cluster.Invoke(s_add);
        Assert.All(_cluster.Replicas, r => Assert.Equal(0, r.LastCommitted.Value));
        Heal();
        AssertAllReached(view: 0, committed: 1);
    }

    [Theory]
    [InlineData(MessageTag.ViewChange)]
    [InlineData(MessageTag.NewView)]
    internal void A_replica_that_missed_a_view_change_is_helped_into_the_view(MessageTag lost)
    {
        _cluster.Filter = (to, _, m) => to != 3 || !m.Is(lost);
        LeaveView(0, 1, 2);
        Assert.Equal(1, _cluster.Add());
        Assert.False(_cluster.Replicas[3] is { View.Value: 1, ViewActive: true });
        Heal();
        AssertAllReached(view: 1, committed: 1);
    }

    [Theory]
    [InlineData(3, false)]
    [InlineData(1_000, true)]
    public void A_backup_relays_a_small_or_retransmitted_request_to_the_primary(int bytes, bool again)
    {
        RawClient client = new RawClient(_cluster, 1).Start();
        client.Send(client.Request(0, 1, new byte[bytes], again: again), to: 0b1110);
        _cluster.Run();
        Assert.Equal(1, _cluster.Replicas[0].Counters.RequestsExecuted);
    }

    /// <summary>Those batches were above its water marks when it entered the view (pitfall 24).</summary>
    [Fact]
    public void A_replica_that_was_behind_votes_for_the_batches_of_a_new_view_once_it_has_the_state()
    {
        Replica laggard = _cluster.Replicas[3];
        _cluster.Filter = (to, _, _) => to != 3;
        for (int i = 1; i <= 9; i++)
        {
            Assert.Equal(i, _cluster.Add());
        }
        _cluster.Filter = (to, _, m) => to != 3 && !m.Is(MessageTag.Commit);
        Assert.Equal(10, _cluster.Add());

        _cluster.Ended.Add(2);
        _cluster.Filter = (_, _, m) => !m.Is(MessageTag.Fetch);
        LeaveView(0, 1, 3);
        _cluster.Pass(Second);
        Assert.Equal((1, true, 0), (laggard.View.Value, laggard.ViewActive, laggard.StableCheckpoint.Value));
        Heal();
        AssertAllReached(view: 1, committed: 10);
    }

    private void LeaveView(params int[] replicas)
    {
        Array.ForEach(replicas, replica => _cluster.Replicas[replica].LeaveView());
        _cluster.Run();
    }

    private void Heal()
    {
        _cluster.Filter = (_, _, _) => true;
        _cluster.Pass(5 * Second);
    }

    private void AssertAllReached(long view, long committed) => Assert.All(
        _cluster.Replicas.Where(r => !_cluster.Ended.Contains(r.Id.Value)),
        r => Assert.Equal((view, true, committed), (r.View.Value, r.ViewActive, r.LastCommitted.Value)));
}
