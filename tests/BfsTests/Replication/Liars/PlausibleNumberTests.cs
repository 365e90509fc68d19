using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsTests.Replication.Liars;

/// <summary>A liar names a number that a correct replica could have named, and thereby tries to stop others.</summary>
public sealed class PlausibleNumberTests
{
    private const int Liar = 0;

    /// <summary>Replicas that only learned a batch withhold their CHECKPOINTs until a view is active.</summary>
    [Theory]
    [InlineData(16)]
    [InlineData(24)]
    public void A_liar_s_entry_in_p_does_not_make_a_new_primary_wait_for_a_stable_checkpoint(long prepared)
    {
        using InMemoryCluster cluster = WithUnstableCheckpoint();

        // The others follow their primary out of its view.
        for (int to = 1; to < 4; to++)
        {
            cluster.Inject(to, Liar, InventViewChange(cluster, new View(1), prepared));
        }
        cluster.Pass(100_000);

        Assert.All(cluster.Replicas[1..], r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
    }

    /// <summary>After a power failure the checkpoint is only retained, so no replica serves it.</summary>
    [Theory]
    [InlineData(16)]
    [InlineData(24)]
    public void A_liar_s_entry_in_p_does_not_stall_a_cold_restart(long prepared)
    {
        using InMemoryCluster cluster = WithUnstableCheckpoint();
        Dictionary<View, long> liedMicros = [];
        cluster.Filter = (to, from, m) =>
        {
            if (from == Liar)
            {
                // Its engine only exchanges keys.
                return m.Is(MessageTag.NewKey) || IsInvented(cluster, m, prepared);
            }
            if (!ViewChange.TryParse(m, cluster.Config, out ViewChange left))
            {
                return true;
            }
            if (liedMicros.TryAdd(left.View, cluster.NowMicros))
            {
                byte[] lie = InventViewChange(cluster, left.View, prepared);
                Array.ForEach([1, 2, 3], replica => cluster.Inject(replica, Liar, lie));
            }
            // The new primary gets the lie first.
            return to != left.View.Primary(4).Value || cluster.NowMicros > liedMicros[left.View];
        };
        cluster.Ended.Remove(Liar);

        Array.ForEach([1, 2, 3], replica => cluster.Restart(replica, silently: true));
        cluster.Pass(10_000_000);
        // A host saves a fetched state, which its replica announces only then.
        cluster.Replicas[1..].FindAll(r => r.StableCheckpoint.Value > 0).ForEach(r => r.RestartLog());

        Assert.Equal(9, cluster.Add(maxMicros: 60_000_000));
    }

    /// <summary>
    /// A correct replica can learn the recovery request while it is in an old view. Replica 1 stands for such a one.
    /// </summary>
    [Fact]
    public void A_liar_and_a_replica_in_an_old_view_do_not_make_a_recovering_replica_retreat()
    {
        const int Recovering = 2, Slow = 3;
        using InMemoryCluster cluster = NewCluster();
        for (int view = 0; view < 8; view++)
        {
            cluster.Replicas.ForEach(r => r.LeaveView());
            cluster.Add();
        }
        long slowUntilMicros = cluster.NowMicros + 1_000_000;
        cluster.Filter = (to, from, m) =>
        {
            if (to != Recovering || !m.Is(MessageTag.Reply))
            {
                return true;
            }
            if (from == Slow)
            {
                return cluster.NowMicros > slowUntilMicros;
            }
            SetView(cluster, m, from, to, view: from == Liar ? 3 : 0);
            return true;
        };

        cluster.Restart(Recovering, recover: true);
        Replica replica = cluster.Replicas[Recovering];
        for (int step = 0; step < 300; step++)
        {
            cluster.Pass(10_000);
            Assert.Equal((8, false), (replica.View.Value, replica.IsSilent));
        }

        Assert.Equal(RecoveryPhase.Recovered, replica.Recovery.Phase);
    }

    /// <summary>One of the five correct replicas is exactly n views behind, and the others one more.</summary>
    [Fact]
    public void An_attacker_s_view_is_given_up_although_a_correct_replica_has_left_its_view_alone()
    {
        const int Recovering = 2;
        using InMemoryCluster cluster = NewCluster(n: 7);
        cluster.Add();
        cluster.Filter = (to, from, m) =>
        {
            if (to == Recovering && from == 1 && m.Is(MessageTag.Reply))
            {
                SetView(cluster, m, from, to, view: 1);
            }
            return from != 6;
        };
        cluster.Logs[Recovering] = new MemoryVoteLog();
        cluster.Stores[Recovering].SaveView(new View(8));

        cluster.Restart(Recovering, recover: true);
        cluster.Pass(3_000_000);

        Replica replica = cluster.Replicas[Recovering];
        Assert.Equal((RecoveryPhase.Recovered, 0), (replica.Recovery.Phase, replica.View.Value));
    }

    private static void SetView(InMemoryCluster cluster, byte[] reply, int from, int to, long view)
    {
        BitConverter.TryWriteBytes(reply.AsSpan(8), view);
        cluster.Replicas[from].Keys.AuthenticateTo(new ReplicaId(to), reply.AsSpan(0, Reply.HeaderBytes),
            reply.AsSpan(^MessageHeader.TagBytes));
    }

    private static InMemoryCluster WithUnstableCheckpoint()
    {
        InMemoryCluster cluster = NewCluster();
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Checkpoint);
        for (int i = 0; i < 8; i++)
        {
            cluster.Add();
        }
        cluster.Ended.Add(Liar);
        return cluster;
    }

    private static byte[] InventViewChange(InMemoryCluster cluster, View view, long prepared)
    {
        MessageFormat format = cluster.Config.Format;
        var checkpoint = new SeqNum(8);
        Digest digest = cluster.Pages[Liar].CheckpointDigest(checkpoint);
        byte[] lie = new byte[ViewChange.SizeFor(1, 1, 0, format)];
        ViewChange.Write(lie, format, view, checkpoint, new ReplicaId(Liar), [new(checkpoint, digest, default)],
            [new(new SeqNum(prepared), digest, default)], []);
        cluster.Replicas[Liar].Keys.Authenticate(lie.AsSpan(0, ViewChange.HeaderBytes),
            lie.AsSpan(^format.AuthenticatorBytes));
        return lie;
    }

    private static bool IsInvented(InMemoryCluster cluster, byte[] message, long prepared) =>
        ViewChange.TryParse(message, cluster.Config, out ViewChange left) && left.PreparedCount == 1
        && left.Prepared(0).Seq.Value == prepared;

    private static InMemoryCluster NewCluster(int n = 4) =>
        new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }, n).Start();
}
