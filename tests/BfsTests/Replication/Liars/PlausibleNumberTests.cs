using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;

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
        using InMemoryCluster cluster = NewCluster();
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Checkpoint);
        for (int i = 0; i < 8; i++)
        {
            cluster.Add();
        }
        cluster.Ended.Add(Liar);
        MessageFormat format = cluster.Config.Format;
        var checkpoint = new SeqNum(8);
        Digest digest = cluster.Pages[Liar].CheckpointDigest(checkpoint);
        byte[] lie = new byte[ViewChange.SizeFor(1, 1, 0, format)];
        ViewChange.Write(lie, format, new View(1), checkpoint, new ReplicaId(Liar), [new(checkpoint, digest, default)],
            [new(new SeqNum(prepared), digest, default)], []);
        cluster.Replicas[Liar].Keys.Authenticate(lie.AsSpan(0, ViewChange.HeaderBytes),
            lie.AsSpan(^format.AuthenticatorBytes));

        // The others follow their primary out of its view.
        for (int to = 1; to < 4; to++)
        {
            cluster.Inject(to, Liar, lie);
        }
        cluster.Pass(100_000);

        Assert.All(cluster.Replicas[1..], r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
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
            BitConverter.TryWriteBytes(m.AsSpan(8), from == Liar ? 3L : 0L);
            cluster.Replicas[from].Keys.AuthenticateTo(new ReplicaId(to), m.AsSpan(0, Reply.HeaderBytes),
                m.AsSpan(^MessageHeader.TagBytes));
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

    private static InMemoryCluster NewCluster() =>
        new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }).Start();
}
