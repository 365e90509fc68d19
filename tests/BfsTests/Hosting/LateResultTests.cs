using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>Reads whose results are late while the links seem busy. Time is virtual.</summary>
public sealed class LateResultTests : IDisposable
{
    /// <summary>Too small for a channel to measure its link by.</summary>
    private const int Bytes = 12 << 8;

    /// <summary>Eight transfers over a link that has not been measured, and a margin.</summary>
    private const long OneWaitMicros = 4_500_000;

    private readonly InMemoryCluster _cluster;
    private long _invoked;

    /// <summary>By default replica 0 trickles fragments.</summary>
    private Func<int, LinkState> _link = replica => default(LinkState) with { IsReceiving = replica == 0 };

    public LateResultTests() => _cluster =
        new InMemoryCluster(c => c with { SlotsPerClient = 64 }, clients: 1, clientLinks: replica => _link(replica));

    private BftClient Client => _cluster.Clients[0];

    private Dictionary<long, byte[]> Completed => _cluster.Results[0].Completed;

    /// <param name="passes">Decides on each full result, given its sender.</param>
    private void Start(Func<int, bool> passes)
    {
        _cluster.Filter = (_, from, m) => m[0] != (byte)MessageTag.Reply || m.Length <= Bytes || passes(from);
        _cluster.Start();
        _cluster.Pass(300_000);
    }

    private void QueueOnAllLinks() => _link = _ => default(LinkState) with { IsQueueing = true };

    private void Read(int count)
    {
        for (int i = 0; i < count; i++)
        {
            Assert.True(Client.TryInvoke([(byte)'r', 0, Bytes >> 8], readOnly: true, _invoked++));
        }
        _cluster.Run();
    }

    private void DemandKeys()
    {
        byte[] request = new byte[KeyRequest.SizeBytes];
        KeyRequest.Write(request, 0, ulong.MaxValue);
        Client.Step(request, default);
    }

    [Fact]
    public void A_replier_that_also_demands_keys_delays_a_read_only_once()
    {
        Start(from => from != 0);
        Read(4);
        _cluster.Pass(3_900_000);
        Assert.DoesNotContain(0L, Completed.Keys);
        Read(4);
        DemandKeys();
        _cluster.Pass(OneWaitMicros - 3_900_000);
        Assert.Contains(0L, Completed.Keys);
    }

    [Fact]
    public void A_read_whose_results_are_all_lost_is_ordered()
    {
        QueueOnAllLinks();
        Start(_ => Client.ReadOnlyRetries > 0);
        Read(1);
        _cluster.Pass(3_000_000);
        Assert.Single(Completed);
        Assert.Equal(1, Client.ReadOnlyRetries);
    }

    public void Dispose() => _cluster.Dispose();
}
