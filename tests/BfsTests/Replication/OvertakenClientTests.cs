using System.Reflection;
using BfsCore.Client;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>A client resumed from a snapshot of its memory has valid keys, and timestamps that were used.</summary>
public sealed class OvertakenClientTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public void A_client_believes_that_it_is_overtaken_only_from_more_than_f_replicas(int heard, bool isOvertaken)
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.NotNull(cluster.Invoke([1]));
        Assert.NotNull(cluster.Invoke([2]));
        Assert.NotNull(cluster.Invoke([3]));
        var slots = (ClientSlot[])typeof(BftClient).GetField("_slots", BindingFlags.NonPublic | BindingFlags.Instance)!
            .GetValue(cluster.Clients[0])!;
        typeof(ClientSlot).GetProperty(nameof(ClientSlot.Timestamp))!.SetValue(slots[0], 0UL);
        cluster.Filter = (to, from, _) => to < cluster.Config.N || from < heard;
        Assert.Null(cluster.Invoke([4]));
        cluster.Pass(2_000_000);
        Assert.Equal(isOvertaken, cluster.Clients[0].IsOvertaken);
    }

    [Fact]
    public void A_late_copy_of_its_own_request_does_not_make_a_client_overtaken()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        List<(int From, byte[] Bytes)> requests = [];
        cluster.Filter = (_, from, bytes) =>
        {
            if (from >= cluster.Config.N && bytes.Is(MessageTag.Request))
            {
                requests.Add((from, bytes));
            }
            return true;
        };
        cluster.Invoke([1]);
        cluster.Invoke([2]);
        for (int replica = 0; replica < cluster.Config.N; replica++)
        {
            cluster.Inject(replica, requests[0].From, requests[0].Bytes);
        }
        cluster.Run();
        Assert.False(cluster.Clients[0].IsOvertaken);
    }
}
