using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>A replica with a congested link extends its timeouts, within bounds.</summary>
public sealed class FullLinkTests : IDisposable
{
    private readonly InMemoryCluster _cluster =
        new InMemoryCluster(links: default(LinkState) with { IsQueueing = true }).Start();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_dead_primary_is_replaced_later_behind_a_full_link()
    {
        _cluster.Ended.Add(0);
        Assert.Null(_cluster.Invoke(new byte[16]));
        _cluster.Pass(3_000_000);
        Assert.Equal(0, _cluster.Replicas[1].View.Value);
        _cluster.Pass(4_000_000);
        Assert.Single(_cluster.Results[0].Completed);
    }

    [Fact]
    public void A_large_request_is_asked_for_later_behind_a_full_link()
    {
        int passedOn = 0;
        _cluster.Filter = (to, from, message) =>
        {
            bool isForBackup = message.Is(MessageTag.Request) && to != 0;
            passedOn += isForBackup && from == 0 ? 1 : 0;
            return !isForBackup || from == 0;
        };
        Assert.Null(_cluster.Invoke(new byte[10_000]));
        _cluster.Pass(800_000);
        Assert.Equal(0, passedOn);
        _cluster.Pass(1_500_000);
        Assert.Single(_cluster.Results[0].Completed);
    }
}
