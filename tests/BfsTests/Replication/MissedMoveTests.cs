using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>A replica was down while another one moved, and too few others are left to confirm the move.</summary>
public sealed class MissedMoveTests
{
    private const int Mover = 0, Absent = 1, Failed = 2;
    private const string NewHost = "elsewhere";

    [Theory]
    [InlineData(FaultModel.Byzantine, false)]
    [InlineData(FaultModel.Byzantine, true)]
    [InlineData(FaultModel.Crashes, false)]
    [InlineData(FaultModel.Crashes, true)]
    public void A_replica_that_missed_a_move_finds_the_new_address(FaultModel tolerates, bool powerFails)
    {
        using AdministeredCluster a = MoveUnnoticed(tolerates);
        int[] left = [.. Enumerable.Range(0, a.Replicas.Count).Where(i => i != Failed)];
        if (powerFails)
        {
            a.FailPower(left);
            a.Boot(left);
        }
        else
        {
            a.Restart(Absent);
        }
        AssertFound(a);
    }

    [Fact]
    public void A_recovering_replica_that_missed_a_move_finds_the_new_address()
    {
        using AdministeredCluster a = MoveUnnoticed(FaultModel.Byzantine);
        a.Restart(Absent, recover: true);
        AssertFound(a);
    }

    private static void AssertFound(AdministeredCluster a)
    {
        Assert.Empty(a.Replicas[Absent].Applied.Changes);
        Assert.True(a.Add(kind: RequestKind.Durable) == 2, a.ToString());
        Assert.Equal(NewHost, a.Replicas[Absent].Applied.Replicas[Mover].Host);
    }

    /// <summary>The absent replica's messages reach the one that moved only while it uses the new address.</summary>
    private static AdministeredCluster MoveUnnoticed(FaultModel tolerates)
    {
        int n = tolerates == FaultModel.Byzantine ? 4 : 3;
        var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest,
            adjust: config => config with { Tolerates = tolerates, Replicas = [.. config.Replicas.Take(n)] });
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Ended.Add(Absent);
        a.Changes.Add(a.SignNext(ChangeOf.Address(new ReplicaId(Mover), NewHost, 1)));
        a.Send(a.Changes[0]);
        Assert.Equal(NewHost, a.Replicas[Mover].Applied.Replicas[Mover].Host);
        a.Cluster.Ended.Add(Failed);
        a.Cluster.RequiredHosts[(Absent, Mover)] = NewHost;
        a.Restart(Mover);
        return a;
    }
}
