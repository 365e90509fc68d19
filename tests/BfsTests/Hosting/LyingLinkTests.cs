using BfsCore.Model.Configuration;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>A faulty replica trickles fragments to a client, whose links then seem busy for ever.</summary>
public sealed class LyingLinkTests
{
    [Fact]
    public void Key_refreshes_do_not_keep_an_unanswered_read_from_being_ordered()
    {
        using InMemoryCluster cluster = new(c => c with { KeyRefreshMillis = 1_000 }, clients: 1,
            clientLinks: replica => default(LinkState) with { IsReceiving = replica == 3 });
        cluster.Start();
        Assert.Null(cluster.Invoke([(byte)'a', 0, 0], readOnly: true));
        cluster.Pass(10_000_000);
        Assert.Single(cluster.Results[0].Completed);
    }
}
