using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;

namespace BfsTests.Replication.Liars;

/// <summary>
/// A replica that lost power does not vote until it cannot contradict its lost votes (§4.3.2). A faulty replica can
/// make it resume neither too early nor never.
/// </summary>
public sealed class SilenceTests
{
    private const int Forgetful = 3;

    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private static InMemoryCluster NewCluster()
    {
        InMemoryCluster cluster = new InMemoryCluster(c => c with { CheckpointPeriod = 8, LogSize = 16 }).Start();
        Invoke(cluster, 20);
        return cluster;
    }

    private static void Invoke(InMemoryCluster cluster, int times)
    {
        for (int i = 0; i < times; i++)
        {
            Assert.NotNull(cluster.Invoke(Add));
        }
    }

    /// <summary>What a replica answers to QUERY-STABLE, changed and under its own key.</summary>
    private static void Change(InMemoryCluster cluster, byte[] message, int liar, long checkpoint, long prepared,
        bool silent)
    {
        Assert.True(ReplyStable.TryParse(message, cluster.Config.N, out ReplyStable reply));
        ReplyStable.Write(message, reply.Nonce, new SeqNum(checkpoint), new SeqNum(prepared), reply.View, reply.Replica,
            silent);
        cluster.Replicas[liar].Keys.AuthenticateTo(new ReplicaId(Forgetful), message.AsSpan(0, ReplyStable.HeaderBytes),
            message.AsSpan(ReplyStable.HeaderBytes));
    }

    private static bool IsAnswer(int to, byte[] message) =>
        to == Forgetful && message.Is(MessageTag.ReplyStable);

    /// <summary>A checkpoint that no replica will ever reach; otherwise the liar behaves correctly.</summary>
    [Theory]
    [InlineData(1L << 40, 0)]
    [InlineData(1L << 40, 1L << 40)]
    [InlineData(100_000, 100_000)]
    public void A_checkpoint_that_one_liar_names_keeps_no_replica_silent(long checkpoint, long prepared)
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Filter = (to, from, message) =>
        {
            if (from == 1 && IsAnswer(to, message))
            {
                Change(cluster, message, liar: 1, checkpoint, prepared, silent: false);
            }
            return true;
        };
        cluster.Restart(Forgetful, silently: true);
        Invoke(cluster, 60);
        cluster.Pass(30_000_000);
        Invoke(cluster, 60);
        Assert.False(cluster.Replicas[Forgetful].IsSilent);

        // Now the liar goes mute: a quorum needs the replica that was non-voting.
        cluster.Filter = (_, from, _) => from != 1;
        long tag = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        cluster.Pass(10_000_000);
        Assert.Contains(tag, cluster.Results[0].Completed.Keys);
    }

    /// <summary>Such a number would become the recovery's bound, at which no checkpoint can be stable.</summary>
    [Fact]
    public void A_number_between_two_checkpoints_that_one_liar_names_stalls_no_recovery()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Filter = (to, from, message) =>
        {
            if (from == 0 && IsAnswer(to, message))
            {
                Change(cluster, message, liar: 0, checkpoint: 17, prepared: 20, silent: false);
            }
            return true;
        };
        cluster.Restart(Forgetful, recover: true);
        cluster.Pass(10_000_000);

        RecoveryReport report = cluster.Replicas[Forgetful].Recovery;
        Assert.Equal((RecoveryPhase.Recovered, 32), (report.Phase, report.Bound.Value));
    }

    /// <summary>
    /// Replicas that have not executed the replacement may count the predecessor's votes up to #48. The answers name an
    /// earlier checkpoint, which by itself would let the successor vote after #32.
    /// </summary>
    [Fact]
    public void A_successor_votes_for_no_number_that_its_predecessor_can_have_voted_for()
    {
        using var a = new AdministeredCluster(period: 16);
        a.PassCheckpoint();
        long lastStable = 0;
        a.Cluster.Filter = (to, from, message) =>
        {
            if (IsAnswer(to, message))
            {
                Change(a.Cluster, message, from, checkpoint: 0, prepared: 16, silent: false);
            }
            return !Checkpoint.TryParse(message, a.Founding.Format, out Checkpoint vote)
                || vote.Seq.Value <= lastStable;
        };
        a.Replace(Forgetful);
        a.Pass(1_000_000);

        lastStable = 32;
        a.Pass(5_000_000);
        Replica successor = a.Replicas[Forgetful];
        Assert.Equal((32, true, true), (successor.StableCheckpoint.Value, successor.StateIsWhole, successor.IsSilent));
        lastStable = long.MaxValue;
        a.Pass(5_000_000);
        Assert.False(successor.IsSilent);
    }

    /// <summary>
    /// More than f replicas have lost votes only if they report it at the same time. Here one is faulty, reports it and
    /// is repaired, and then another; never two at once.
    /// </summary>
    [Fact]
    public void Two_liars_that_claim_to_be_silent_in_turn_do_not_make_a_silent_replica_vote()
    {
        using InMemoryCluster cluster = NewCluster();
        int liar = 1, told = 0;
        cluster.Filter = (to, from, message) =>
        {
            if (!IsAnswer(to, message))
            {
                // Nor does anything commit meanwhile.
                return to != Forgetful || message.Tag() is MessageTag.NewKey or MessageTag.KeyRequest;
            }
            if (from == liar)
            {
                Change(cluster, message, liar, 1L << 40, 0, silent: true);
                told++;
            }
            // The correct replicas' answers are lost.
            return from == liar;
        };
        cluster.Restart(Forgetful, silently: true);
        cluster.Pass(1_000_000);
        Assert.InRange(told, 1, int.MaxValue);
        (liar, told) = (2, 0);
        cluster.Pass(1_000_000);
        Assert.InRange(told, 1, int.MaxValue);
        Assert.True(cluster.Replicas[Forgetful].IsSilent);

        cluster.Filter = (_, _, _) => true;
        cluster.Pass(30_000_000);
        Assert.False(cluster.Replicas[Forgetful].IsSilent);
    }
}
