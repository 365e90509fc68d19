using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>Three of four replicas are blank, and an operator has them vote: they continue from the fourth.</summary>
public sealed class SurvivorTests
{
    private const int Survivor = 3;
    private const long Second = 1_000_000;

    private static readonly byte[] s_add = [(byte)'a', 0, 0];

    /// <param name="operations">Fewer than a checkpoint has, or more.</param>
    /// <param name="leavesView">Its batches are then no longer in the log of its view.</param>
    /// <param name="lateSeconds">It may take long to start.</param>
    [Theory]
    [InlineData(5, false, 0)]
    [InlineData(5, true, 0)]
    [InlineData(5, true, 10)]
    [InlineData(20, true, 0)]
    [InlineData(20, false, 10)]
    public void Blank_replicas_that_are_told_to_vote_learn_all_that_the_survivor_has(int operations, bool leavesView,
        int lateSeconds)
    {
        using InMemoryCluster cluster = WithSurvivor(operations, leavesView);
        cluster.Pass(lateSeconds * Second);
        cluster.Restart(Survivor);
        cluster.Pass(10 * Second);
        Assert.Equal(operations + 1, Add(cluster));
    }

    [Fact]
    public void Blank_replicas_wait_for_a_survivor_that_is_ahead_however_long_its_batches_take()
    {
        using InMemoryCluster cluster = WithSurvivor(operations: 5, leavesView: false);
        cluster.Filter = (_, _, message) => BitConverter.ToUInt16(message) != (ushort)MessageTag.Batch;
        cluster.Restart(Survivor);
        cluster.Pass(70 * Second, stepMicros: Second / 10);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(10 * Second);
        Assert.Equal(6, Add(cluster));
    }

    [Fact]
    public void Blank_replicas_do_not_wait_for_ever_for_a_replica_that_is_gone()
    {
        using InMemoryCluster cluster = WithSurvivor(operations: 5, leavesView: false);
        cluster.Pass(70 * Second, stepMicros: Second / 10);
        Assert.DoesNotContain(cluster.Replicas, replica => replica.IsSilent);
    }

    /// <param name="isDamaged">The images are there, but fail their digests; otherwise they are missing.</param>
    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Replicas_with_only_their_logs_that_are_told_to_vote_fetch_the_survivors_state(bool isDamaged,
        bool isOneGone)
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 },
            speaks: ProtocolVersion.Latest).Start();
        for (int i = 0; i < 20; i++)
        {
            Assert.NotNull(cluster.Invoke(s_add));
        }
        cluster.Pass(Second);
        cluster.Restart(Survivor, vote: true);
        for (int i = 0; i < Survivor; i++)
        {
            cluster.Replicas[i].RestartLog();
            cluster.Restart(i, isDamaged ? Images.Damaged(cluster.Pages[i], bytes => bytes[^1]++) : null, vote: true);
        }
        if (isOneGone)
        {
            cluster.Ended.Add(0);
        }
        cluster.Pass(70 * Second, stepMicros: Second / 10);
        Assert.Equal(21, Add(cluster));
    }

    /// <summary>As in combined seed 810225. Each view on the way would take a timeout.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Blank_replicas_that_are_told_to_vote_join_the_survivor_in_a_distant_view(bool isOneGone)
    {
        using InMemoryCluster cluster = WithSurvivor(operations: 5, leavesView: false, views: 40);
        if (isOneGone)
        {
            cluster.Ended.Add(0);
        }
        cluster.Restart(Survivor, vote: true);
        cluster.Pass(70 * Second, stepMicros: Second / 10);
        Assert.Equal(6, Add(cluster));
        Assert.Single(cluster.Replicas.Skip(1).Select(replica => replica.View).Distinct());
    }

    /// <summary>With one replica gone, the view can choose neither null nor a batch that only one Q has.</summary>
    [Fact]
    public void Blank_replicas_that_are_told_to_vote_back_a_batch_that_only_prepared_at_the_survivor()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Cluster.Filter = (_, _, m) => m.Tag() is not (MessageTag.Commit or MessageTag.Committed);
        Assert.Equal(2, a.Add(client: 1));
        for (int i = 0; i < Survivor; i++)
        {
            a.LoseDisk(i);
            // The key of its receipts goes with the disk.
            a.Cluster.Stores[i] = new MemoryStore();
        }
        a.Cluster.Filter = (_, _, _) => true;
        a.Boot(1, 2);
        foreach (int i in (int[])[Survivor, 1, 2])
        {
            a.Restart(i, vote: true);
        }
        a.Pass(70 * Second, stepMicros: Second / 10);
        Assert.True(a.Add() == 3, a.ToString());
    }

    /// <summary>As in combined seeds 810366 and 831838. No quorum can vouch for the replacement.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Blank_replicas_with_outdated_members_find_a_survivor_that_is_a_successor(bool hasNewAddress)
    {
        using var a = new AdministeredCluster(period: 4);
        a.Replace(Survivor);
        a.Work(40);
        a.Pass(Second);
        for (int i = 0; i < Survivor; i++)
        {
            a.LoseDisk(i);
            a.MemberFiles[i].Clear();
            a.Boot(i);
        }
        // Keys that were wrapped for the predecessor are of no use to the successor.
        a.Cluster.Filter = (to, from, message) => to != Survivor || from > Survivor || a.MemberFiles[from].Count > 0
            || message.Tag() != MessageTag.NewKey;
        for (int i = 0; i < Survivor && hasNewAddress; i++)
        {
            a.Cluster.RequiredHosts[(i, Survivor)] = a.Changes[^1].Host;
        }
        foreach (int i in (int[])[Survivor, 0, 1, 2])
        {
            a.Restart(i, vote: true);
        }
        Assert.True(a.Add(timeoutMicros: 90 * Second) == 41, a.ToString());
    }

    /// <summary>As in crash-only seed 535, whose network reorders the changes that the survivor sends.</summary>
    [Fact]
    public void Blank_replicas_wait_for_a_moved_survivor_however_long_its_changes_take()
    {
        using AdministeredCluster a = WithMovedSurvivor(changes: 12);
        long start = a.Cluster.NowMicros;
        a.Cluster.Filter = (_, _, message) => !MemberMessage.TryParse(message, out MemberMessage member)
            || ChangeEncoding.NumberOf(member.Change) <= (a.Cluster.NowMicros - start) / (8 * Second);
        a.Pass(110 * Second, stepMicros: Second / 10);
        Assert.True(a.Add() == 2, a.ToString());
    }

    /// <param name="areMovable">Then none of the changes confirms another.</param>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_moved_survivor_sends_a_long_chain_without_pauses(bool areMovable)
    {
        using AdministeredCluster a = WithMovedSurvivor(changes: 50, areMovable);
        a.Pass(15 * Second, stepMicros: Second / 10);
        Assert.All(a.MemberFiles, files => Assert.Equal(a.Changes.Count, files.Count));
        Assert.True(a.Add() == 2, a.ToString());
    }

    /// <summary>The others have lost their member files too, and all have just been started to vote.</summary>
    private static AdministeredCluster WithMovedSurvivor(int changes, bool areMovable = false)
    {
        var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        long validUntilNanos = areMovable ? a.Cluster.Now.WallNanos + (1000 * 3600 * Second) : 0;
        for (int i = 1; i <= changes; i++)
        {
            MemberChange draft = i < changes ? ChangeOf.Command(new byte[] { (byte)'r', 0, 0, (byte)i })
                : ChangeOf.Address(new ReplicaId(Survivor), "elsewhere", 1);
            a.Changes.Add(a.SignNext(draft with { ValidUntilNanos = validUntilNanos }));
            a.Send(a.Changes[^1]);
        }
        Assert.Equal(changes, a.MemberFiles[Survivor].Count);
        for (int i = 0; i < Survivor; i++)
        {
            a.LoseDisk(i);
            a.MemberFiles[i].Clear();
            a.Cluster.RequiredHosts[(i, Survivor)] = a.Changes[^1].Host;
        }
        a.Boot(0, 1, 2);
        foreach (int i in (int[])[Survivor, 0, 1, 2])
        {
            a.Restart(i, vote: true);
        }
        return a;
    }

    /// <summary>The survivor is down, and the others have just been started to vote.</summary>
    private static InMemoryCluster WithSurvivor(int operations, bool leavesView, int views = 0)
    {
        InMemoryCluster cluster = new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }).Start();
        for (int i = 0; i < views; i++)
        {
            cluster.Replicas.ForEach(replica => replica.LeaveView());
            cluster.Run();
        }
        for (int i = 0; i < operations; i++)
        {
            Assert.NotNull(cluster.Invoke(s_add));
        }
        cluster.Pass(Second);
        for (int i = 0; i < Survivor; i++)
        {
            cluster.Stores[i] = new MemoryStore();
            cluster.LoseLog(i);
        }
        // It mistakes a blank primary for one that has handed over.
        cluster.Pass(leavesView ? 5 * Second : 0);
        Assert.Equal(leavesView, !cluster.Replicas[Survivor].ViewActive);
        cluster.Ended.Add(Survivor);
        for (int i = 0; i < Survivor; i++)
        {
            cluster.Restart(i, vote: true);
        }
        return cluster;
    }

    private static long Add(InMemoryCluster cluster)
    {
        _ = cluster.Invoke(s_add, client: 1);
        cluster.Pass(10 * Second);
        return BitConverter.ToInt64(Assert.Single(cluster.Results[1].Completed).Value);
    }
}
