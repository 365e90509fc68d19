using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// Session keys are refreshed every T_k, which discards the messages outside complete certificates (§4.3.1).
/// </summary>
public sealed class KeyChangeTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private static InMemoryCluster NewCluster(int keyRefreshMillis) =>
        new InMemoryCluster(c => c with { KeyRefreshMillis = keyRefreshMillis }).Start();

    [Theory]
    [InlineData(1_000)]
    [InlineData(1_500)]
    [InlineData(2_000)]
    [InlineData(4_000)]
    public void A_replica_that_left_alone_is_followed_although_keys_change_meanwhile(int keyRefreshMillis)
    {
        using InMemoryCluster cluster = NewCluster(keyRefreshMillis);
        cluster.Pass(100_000);
        cluster.Replicas[1].LeaveView();
        cluster.Pass(15_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((2, true), (r.View.Value, r.ViewActive)));
    }

    [Fact]
    public void Keys_change_every_period()
    {
        using InMemoryCluster cluster = NewCluster(10_000);
        cluster.Pass(45_000_000, 50_000);
        Assert.All(cluster.Replicas, r => Assert.Equal(5, r.Counters.KeysChosen));
        Assert.NotNull(cluster.Invoke(Add));
    }

    [Fact]
    public void Operations_complete_while_keys_change()
    {
        using InMemoryCluster cluster = NewCluster(100);
        for (int i = 0; i < 300; i++)
        {
            long tag = cluster.Results[0].NextTag++;
            Assert.True(cluster.Clients[0].TryInvoke(Add, false, tag));
            for (int wait = 0; wait < 200 && !cluster.Results[0].Completed.ContainsKey(tag); wait++)
            {
                cluster.Pass(5_000, 1_000);
            }
            Assert.Equal((byte)(i + 1), cluster.Results[0].Completed[tag][0]);
        }
        Assert.All(cluster.Replicas, r => Assert.True(r.Counters.KeysChosen > 3));
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.Counters.ViewChanges));
    }

    [Fact]
    public void Votes_under_old_keys_do_not_complete_a_certificate()
    {
        using InMemoryCluster cluster = NewCluster(10_000);
        Assert.NotNull(cluster.Invoke(Add));
        int heard = 1;
        cluster.Filter = (to, from, m) =>
            to != 3 || from == heard || m.Tag() is not (MessageTag.Commit or MessageTag.Committed);
        Assert.NotNull(cluster.Invoke(Add));
        cluster.Pass(1_000_000, 50_000);
        heard = -1;
        cluster.Pass(12_500_000, 50_000);
        Assert.Equal(2, cluster.Replicas[3].Counters.KeysChosen);
        // It had replica 1's commit, and gets replica 2's under later keys: with its own, never three of one key epoch.
        heard = 2;
        cluster.Pass(3_000_000, 50_000);
        Assert.Equal(1, cluster.Replicas[3].LastCommitted.Value);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(3_000_000, 50_000);
        Assert.Equal(2, cluster.Replicas[3].LastCommitted.Value);
    }

    [Fact]
    public void A_client_that_was_idle_for_long_is_served_at_once()
    {
        using InMemoryCluster cluster = NewCluster(1_000);
        Assert.NotNull(cluster.Invoke(Add));
        cluster.Pass(60_000_000, 100_000);
        Assert.NotNull(cluster.Invoke(Add));
        Assert.Equal(0, cluster.Clients[0].Retransmissions);
    }

    [Fact]
    public void A_client_that_does_not_change_its_keys_is_refused()
    {
        using InMemoryCluster cluster = NewCluster(1_000);
        RawClient client = new RawClient(cluster, 1).Start();
        client.Send(client.Request(0, 1, Add));
        cluster.Pass(2_000, 1_000);
        Assert.All(cluster.Replicas, r => Assert.Equal(1, r.Counters.RequestsExecuted));
        cluster.Pass(10_000_000, 100_000);
        client.Send(client.Request(0, 2, Add));
        cluster.Pass(2_000, 1_000);
        Assert.All(cluster.Replicas, r => Assert.Equal(1, r.Counters.RequestsExecuted));
        Assert.All(cluster.Replicas, r => Assert.True(r.Counters.Dropped(DropReason.BadMac) > 0));
    }

    [Fact]
    public void A_new_key_with_an_old_counter_is_refused()
    {
        using InMemoryCluster cluster = NewCluster(1_000);
        List<byte[]> sent = cluster.Record((to, from, m) => to == 1 && from == 0 && m.Is(MessageTag.NewKey));
        cluster.Pass(5_000_000, 100_000);
        Assert.True(sent.Count >= 3);
        long before = cluster.Replicas[1].Counters.Dropped(DropReason.StaleKey);
        sent.ForEach(m => cluster.Replicas[1].Step(m, new SourceAddress(1)));
        Assert.Equal(before + sent.Count, cluster.Replicas[1].Counters.Dropped(DropReason.StaleKey));
        Assert.NotNull(cluster.Invoke(Add));
    }
}
