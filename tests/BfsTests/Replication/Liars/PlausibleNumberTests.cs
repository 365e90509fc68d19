using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;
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

    /// <summary>
    /// After a power failure the checkpoint is only retained, so no replica serves it. The primary of each view up to
    /// the timely one begins to fetch it.
    /// </summary>
    [Theory]
    [InlineData(1, 1)]
    [InlineData(3, 1)]
    [InlineData(1, 9)]
    [InlineData(3, 9)]
    public void A_liar_s_entry_in_p_does_not_stall_a_cold_restart(int timelyView, int version)
    {
        using InMemoryCluster cluster = WithUnstableCheckpoint(version);
        bool isTimely = false;
        LieInEveryView(cluster, (to, from, m) =>
        {
            if (isTimely || !ViewChange.TryParse(m, cluster.Config, out ViewChange left))
            {
                return true;
            }
            isTimely = left.View.Value > timelyView
                || cluster.Replicas.GetRange(1, timelyView).TrueForAll(r => r.TransferTarget.Value == 8);
            // Until then each primary lacks one correct VIEW-CHANGE.
            return to != left.View.Primary(4).Value || from != (to % 3) + 1;
        });

        Array.ForEach([1, 2, 3], replica => cluster.Restart(replica, silently: true));
        cluster.Pass(10_000_000);

        Assert.True(isTimely);
        Assert.Equal(9, cluster.Add(maxMicros: 120_000_000));
    }

    /// <summary>Nothing executes in doubt, so retained batches cannot replace the pages that were fetched.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_new_primary_abandons_the_transfer_of_a_retained_checkpoint_unless_it_is_in_doubt(bool isInDoubt)
    {
        var events = new AbandonedTransfers();
        using InMemoryCluster cluster = WithUnstableCheckpoint(events: events);
        bool isFetching = false;
        int? abandoned = null;
        LieInEveryView(cluster, (to, from, m) =>
        {
            if (!isFetching && cluster.Replicas[1].TransferTarget.Value == 8)
            {
                isFetching = true;
                cluster.Replicas[1].Parts().Machine.IsInDoubt = isInDoubt;
            }
            if (isFetching && cluster.Replicas[1].ViewActive)
            {
                abandoned ??= events.Count;
            }
            return isFetching || to != 1 || from != 2 || !m.Is(MessageTag.ViewChange);
        });

        Array.ForEach([1, 2, 3], replica => cluster.Restart(replica, silently: true));
        cluster.Pass(10_000_000);

        Assert.Equal(isInDoubt ? 0 : 1, abandoned);
    }

    /// <summary>The invented message stands for a survivor's: the primary cannot tell them apart.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_forced_primary_leaves_out_no_view_change(bool vote)
    {
        using InMemoryCluster cluster = WithUnstableCheckpoint();
        bool isDecided = false;
        LieInEveryView(cluster, (_, from, m) =>
        {
            isDecided |= from == 1 && m.Is(MessageTag.NewView);
            return !m.Is(MessageTag.Checkpoint);
        });

        Array.ForEach([1, 2, 3], replica => cluster.Restart(replica, silently: true, vote: vote));
        cluster.Pass(5_000_000);

        Assert.True(cluster.Replicas[1].View.Value > 0);
        Assert.Equal(!vote, isDecided);
    }

    /// <summary>Only replica 2 can accept batch 17. The liar's Q makes that f+1, and it then falls silent.</summary>
    [Fact]
    public void A_liar_s_echo_in_q_delays_a_new_primary_only_until_one_checkpoint_message_arrives()
    {
        using InMemoryCluster cluster = NewCluster();
        HashSet<int> vouchers = [];
        cluster.Filter = (to, from, m) =>
        {
            if (ViewChange.TryParse(m, cluster.Config, out ViewChange left)
                && ViewChangeFacts.From(left).PrePreparedAt(new SeqNum(17)).Any())
            {
                vouchers.Add(from);
            }
            return !Checkpoint.TryParse(m, cluster.Config.Format, out Checkpoint vote)
                || (vote.Seq.Value == 8 && to is Liar or 2);
        };
        for (int i = 0; i < 16; i++)
        {
            cluster.Add();
        }
        Assert.Null(cluster.Invoke([(byte)'a', 0, 0], client: 1));
        cluster.Replicas[Liar].LeaveView();
        cluster.Run();
        cluster.Ended.Add(Liar);
        Assert.True(vouchers.SetEquals([Liar, 2]));
        Assert.False(cluster.Replicas[1].ViewActive);

        cluster.Filter = (_, from, m) => from == 2 || !m.Is(MessageTag.Checkpoint);
        cluster.Pass(150_000);

        Assert.All(cluster.Replicas[1..], r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
        cluster.Filter = (_, _, _) => true;
        Assert.Equal(18, cluster.Add());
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

    private static InMemoryCluster WithUnstableCheckpoint(int version = 1, IReplicaEvents? events = null)
    {
        InMemoryCluster cluster = NewCluster(version: version, events: events);
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Checkpoint);
        for (int i = 0; i < 8; i++)
        {
            cluster.Add();
        }
        cluster.Ended.Add(Liar);
        return cluster;
    }

    /// <summary>Each new primary first gets a P above its marks. The liar's engine only exchanges keys.</summary>
    private static void LieInEveryView(InMemoryCluster cluster, Func<int, int, byte[], bool> passes)
    {
        const long Prepared = 24;
        Dictionary<View, long> liedMicros = [];
        cluster.Filter = (to, from, m) =>
        {
            if (from == Liar)
            {
                return m.Is(MessageTag.NewKey) || IsInvented(cluster, m, Prepared);
            }
            if (!ViewChange.TryParse(m, cluster.Config, out ViewChange left))
            {
                return passes(to, from, m);
            }
            if (liedMicros.TryAdd(left.View, cluster.NowMicros))
            {
                byte[] lie = InventViewChange(cluster, left.View, Prepared);
                Array.ForEach([1, 2, 3], replica => cluster.Inject(replica, Liar, lie));
            }
            bool overtakesLie = to == left.View.Primary(4).Value && cluster.NowMicros <= liedMicros[left.View];
            return !overtakesLie && passes(to, from, m);
        };
        cluster.Ended.Remove(Liar);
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

    private static InMemoryCluster NewCluster(int n = 4, int version = 1, IReplicaEvents? events = null) =>
        new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }, n, speaks: version,
            events: events is null ? null : (_, _) => events).Start();

    private sealed class AbandonedTransfers : IReplicaEvents
    {
        public int Count { get; private set; }

        public void StateTransferAbandoned(SeqNum checkpoint) => Count++;
    }
}
