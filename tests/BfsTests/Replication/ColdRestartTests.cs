using BfsCore;
using BfsCore.Messages;
using BfsSim.Nodes;
using static BfsTests.Replication.AdministeredCluster;

namespace BfsTests.Replication;

/// <summary>Power failures meet recoveries, lying disks, lost disks and each other.</summary>
public sealed class ColdRestartTests
{
    private static readonly int[] All = [0, 1, 2, 3];

    [Fact]
    public void Three_replicas_suffice_though_one_of_them_was_recovering()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Boot(0, 1);
        a.Pass(5_000_000);
        a.Restart(3, silently: true, recover: true);
        Assert.True(a.Add() == 2, a.ToString());
    }

    [Fact]
    public void Three_replicas_suffice_though_one_of_them_was_silent_before()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.FailPower(3);
        // It learns its bound, and nothing gets it there.
        a.Cluster.Filter = (_, _, m) => Tag(m) != MessageTag.PrePrepare;
        a.Boot(3);
        a.Pass(300_000);
        Assert.True(a.Replicas[3].IsSilent);
        a.FailPower(0, 1, 2);
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(0, 1);
        Assert.True(a.Add() == 2, a.ToString());
    }

    /// <summary>Replica 0 is the faulty one: its disk loses what was synced. Replica 2 starts late.</summary>
    [Fact]
    public void A_durable_request_survives_a_power_failure_during_a_recovery()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        // Replica 3 learns of the batch without voting for it; the client has the replies of all four disks.
        a.Cluster.Filter = (to, _, m) => Tag(m) != MessageTag.OnDisk && !(to == 3 && Tag(m) == MessageTag.PrePrepare);
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        a.FailPower(All);
        a.Cluster.Logs[0] = earlier;
        a.Cluster.Filter = (to, _, m) => !(to == 3 && Tag(m) == MessageTag.ReplyStable);
        a.Boot(0, 1);
        a.Restart(3, silently: true, recover: true);
        a.Pass(500_000);
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(5_000_000);
        a.Boot(2);
        a.Pass(15_000_000);
        Assert.Equal(2, a.Read());
    }

    /// <summary>
    /// Replica 3 remembers that a quorum has some batches on disk. One of that quorum lied, and the view after the power
    /// failure begins without them.
    /// </summary>
    [Fact]
    public void A_durability_mark_ends_with_the_batches_that_it_was_for()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Pass(600_000);
        MemoryVoteLog earlier = a.Cluster.Logs[0].Copy();
        a.Cluster.Filter = (to, from, m) => to != 2 && from != 2 && (Tag(m) != MessageTag.OnDisk || to == 3);
        a.Work(3);
        Assert.Null(a.Add(client: 1, kind: RequestKind.Durable, timeoutMicros: 30_000));
        a.FailPower(All);
        a.Cluster.Logs[0] = earlier;
        const int Gone = Limits.FirstClientId + 1;
        a.Cluster.Filter = (_, from, m) => from != Gone && !(from == 3 && Tag(m) == MessageTag.ViewChange);
        a.Boot(All);
        a.Pass(3_000_000);
        Assert.All(All, i => Assert.Equal(1, a.CounterAt(i)));

        // With its disk stalled, it cannot know any later batch to be durable.
        a.Cluster.Logs[3].SyncWanted = _ => { };
        int replies = 0;
        a.Cluster.Filter = (_, from, m) =>
        {
            replies += from == 3 && Tag(m) == MessageTag.Reply ? 1 : 0;
            return from != Gone;
        };
        Assert.Equal(2, a.Add(kind: RequestKind.Durable));
        Assert.Equal(0, replies);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_replica_that_kept_its_power_undoes_what_the_others_lost(bool restarted)
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Work(3);
        a.Pass(100_000);
        if (restarted)
        {
            a.Restart(3);
        }
        a.FailPower(0, 1, 2);
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.Boot(0, 1, 2);
        Assert.Equal(2, a.Add(client: 1));
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(3_000_000);
        Assert.Equal(2, a.CounterAt(3));
        a.Cluster.Ended.Add(2);
        Assert.Equal(3, a.Add(client: 1, kind: RequestKind.Durable));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Blank_replicas_outvote_no_history_until_an_operator_says_so(bool survivorLostPower)
    {
        using var a = new AdministeredCluster(period: 4);
        a.Work(9);
        Assert.Equal(10, a.Add(kind: RequestKind.Durable));
        Array.ForEach([0, 1, 2], a.LoseDisk);
        if (survivorLostPower)
        {
            a.FailPower(3);
            a.Boot(3);
        }
        a.Boot(0, 1, 2);
        long read = a.Begin('r');
        Assert.Null(a.Await(read, timeoutMicros: 5_000_000));
        // Nor do they forget that they are blank.
        a.Boot(0, 1, 2);
        Assert.Null(a.Await(read, timeoutMicros: 5_000_000));
        Assert.All(a.Replicas[..3], r => Assert.True(r.IsBlank));

        Array.ForEach(All, i => a.Restart(i, vote: true));
        Assert.True(a.Await(read) == 10, a.ToString());
    }

    [Fact]
    public void A_recovering_replica_does_not_distrust_its_state_on_the_word_of_blank_ones()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Work(20);
        a.SaveImage(3);
        Array.ForEach([0, 1, 2], a.LoseDisk);
        a.Boot(0, 1, 2);
        a.Restart(3, recover: true);
        a.Pass(5_000_000);
        Assert.True(a.Replicas[3].StateIsWhole);
        Assert.Equal(20, a.CounterAt(3));
    }

    [Fact]
    public void Blank_replicas_wait_for_the_one_that_is_down()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        Array.ForEach([0, 1, 2], a.LoseDisk);
        a.Cluster.Ended.Add(3);
        a.Boot(0, 1, 2);
        Assert.Null(a.Read(timeoutMicros: 10_000_000));
    }

    [Fact]
    public void A_cluster_starts_when_all_replicas_are_blank()
    {
        using var a = new AdministeredCluster();
        Array.ForEach(All, a.LoseDisk);
        a.Cluster.Observer.Forget();
        a.Boot(All);
        Assert.Equal(1, a.Add());
    }
}
