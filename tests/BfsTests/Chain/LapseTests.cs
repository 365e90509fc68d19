using BfsTests.Replication;

namespace BfsTests.Chain;

/// <summary>The replicas remove an ephemeral client after its silence, and only then.</summary>
public sealed class LapseTests : IDisposable
{
    private const int Spare = AdministeredCluster.Spare;
    private const long Second = 1_000_000;

    private readonly AdministeredCluster _cluster = new();

    public LapseTests()
    {
        _cluster.Changes.Add(_cluster.SignNext(_cluster.Addition() with { SilenceSeconds = 10 }));
        _cluster.Send(_cluster.Changes[0]);
        _cluster.Work(1, Spare);
    }

    private bool IsMember => _cluster.Replicas.TrueForAll(replica => replica.MembersInForce.Clients[Spare].Exists);

    public void Dispose() => _cluster.Dispose();

    private void Pass(int seconds) => _cluster.Pass(seconds * Second, stepMicros: 100_000);

    [Fact]
    public void Each_request_restarts_the_silence()
    {
        Pass(8);
        _cluster.Work(1, Spare);
        Pass(8);
        Assert.True(IsMember);
        Pass(7);
        Assert.All(_cluster.Replicas, replica => Assert.True(replica.MembersInForce.Clients[Spare].IsRevoked));
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.View.Value));
        Assert.Equal(-1, _cluster.Add(Spare));
    }

    [Fact]
    public void An_outage_of_the_drive_is_not_the_silence_of_its_clients()
    {
        _cluster.Add(kind: BfsCore.Messages.RequestKind.Durable);
        _cluster.FailPower(0, 1, 2, 3);
        Pass(30);
        _cluster.Boot(0, 1, 2, 3);
        _cluster.Work(1);
        Pass(5);
        Assert.True(IsMember);
        Pass(15);
        Assert.False(IsMember);
    }
}
