using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>A process crash loses no vote that others rely on (pitfall 33).</summary>
public sealed class VoteLogTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private static InMemoryCluster NewCluster(int period = 128) =>
        new InMemoryCluster(c => c with { CheckpointPeriod = period, LogSize = 2 * period }).Start();

    private static void Invoke(InMemoryCluster cluster, int times)
    {
        for (int i = 0; i < times; i++)
        {
            Assert.NotNull(cluster.Invoke(Add));
        }
    }

    /// <summary>New session keys must be exchanged before the operation completes.</summary>
    private static long InvokeAfterRestart(InMemoryCluster cluster, int client = 0)
    {
        long tag = cluster.Results[client].NextTag;
        _ = cluster.Invoke(Add, client: client);
        cluster.Pass(5_000_000);
        return BitConverter.ToInt64(cluster.Results[client].Completed[tag]);
    }

    [Fact]
    public void Committed_batches_are_executed_again_after_a_restart()
    {
        using InMemoryCluster cluster = NewCluster();
        byte[] large = new byte[3000];
        Add.CopyTo(large, 0);
        Invoke(cluster, 5);
        Assert.NotNull(cluster.Invoke(large));
        cluster.Restart(1);
        Assert.Equal(6, cluster.Replicas[1].LastCommitted.Value);
        Assert.Equal(0, cluster.Replicas[1].Counters.StateTransfers);
        cluster.Pass(100_000);
        Invoke(cluster, 5);
        Assert.Equal(11, cluster.Replicas[1].LastCommitted.Value);
    }

    [Fact]
    public void All_replicas_may_end_at_once()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        Invoke(cluster, 30);
        for (int i = 0; i < 4; i++)
        {
            cluster.Restart(i);
        }
        Assert.Equal(31, InvokeAfterRestart(cluster));
        Assert.All(cluster.Replicas, r => Assert.Equal(31, r.LastCommitted.Value));
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.Counters.StateTransfers));
        Assert.All(cluster.Replicas, r => Assert.Equal(24, r.StableCheckpoint.Value));
    }

    [Fact]
    public void A_prepared_batch_is_named_in_the_view_change_after_a_restart()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 1);
        // Everybody prepares batch 2 and nobody hears a commit.
        cluster.Filter = (_, _, m) => m[0] != (byte)MessageTag.Commit;
        cluster.Settle = false;
        _ = cluster.Invoke(Add);
        for (int i = 0; i < 4; i++)
        {
            cluster.Restart(i);
        }
        cluster.Filter = (to, from, _) => to != 0 && from != 0;
        Assert.Equal(3, InvokeAfterRestart(cluster, client: 1));
        Assert.All(cluster.Replicas.Skip(1), r => Assert.True(r.View.Value > 0));
    }

    /// <summary>That the view was left is on every disk, and the VIEW-CHANGE that named the batch is on none.</summary>
    [Fact]
    public void A_prepared_batch_outlives_a_power_failure_of_all_during_a_view_change()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 1);
        cluster.Filter = (_, _, m) => m[0] != (byte)MessageTag.Commit;
        cluster.Settle = false;
        Assert.NotNull(cluster.Invoke(Add));
        for (int i = 0; i < 4; i++)
        {
            cluster.Stores[i].SaveView(new View(1));
            cluster.Restart(i, silently: true);
            // As the host does; then it crashes again.
            cluster.Replicas[i].RestartLog();
            cluster.Restart(i);
        }
        cluster.Filter = (_, _, _) => true;
        Assert.Equal(3, InvokeAfterRestart(cluster, client: 1));
    }

    /// <summary>Its log says that the view began, and not yet what it proposed first.</summary>
    [Fact]
    public void A_new_primary_that_ended_at_once_proposes_nothing_in_the_place_of_what_its_view_decided()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 1);
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Commit);
        cluster.Settle = false;
        Assert.NotNull(cluster.Invoke(Add));
        Assert.True(cluster.Replicas[0].HandOver());
        cluster.Run();
        Assert.Equal((1, true), (cluster.Replicas[1].View.Value, cluster.Replicas[1].ViewActive));
        MemoryVoteLog begun = new();
        bool entered = false;
        cluster.Logs[1].Read(record =>
        {
            if (!entered)
            {
                record.CopyTo(begun.Reserve(record.Length));
                begun.Append();
            }
            entered |= VoteRecord.TryParse(record, out VoteRecord parsed) && parsed.Kind == VoteRecordKind.Entered;
        });
        cluster.Logs[1] = begun;
        cluster.Restart(1);
        cluster.Filter = (_, _, _) => true;
        Assert.Equal(3, InvokeAfterRestart(cluster, client: 1));
        Assert.All(cluster.Replicas, r => Assert.Equal(1, r.View.Value));
    }

    /// <summary>
    /// Where the power failed everywhere, others may have lost what follows the last stable checkpoint: it is executed
    /// again when they confirm it.
    /// </summary>
    [Fact]
    public void Batches_executed_in_silence_are_executed_again_up_to_the_stable_checkpoint()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        Invoke(cluster, 3);
        cluster.Restart(3, silently: true);
        cluster.Pass(500_000);
        // Within ten seconds, no replica proposes null batches for it again.
        cluster.Restart(3, silently: true);
        cluster.Pass(500_000);
        Assert.True(cluster.Replicas[3].IsSilent);
        Invoke(cluster, 5);
        SeqNum committed = cluster.Replicas[3].LastCommitted;
        Assert.Equal(cluster.Replicas[0].LastCommitted, committed);
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        cluster.Restart(3);
        Assert.Equal(new SeqNum(committed.Value / 8 * 8), cluster.Replicas[3].LastCommitted);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(1_000_000);
        Assert.Equal(committed, cluster.Replicas[3].LastCommitted);
    }

    [Fact]
    public void The_view_and_its_decision_survive_a_restart()
    {
        using InMemoryCluster cluster = NewCluster();
        Invoke(cluster, 1);
        cluster.Filter = (to, from, _) => to != 0 && from != 0;
        _ = cluster.Invoke(Add);
        cluster.Pass(3_000_000);
        Assert.All(cluster.Replicas.Skip(1), r => Assert.Equal(1, r.View.Value));
        for (int i = 1; i < 4; i++)
        {
            cluster.Restart(i);
            Assert.Equal(1, cluster.Replicas[i].View.Value);
            Assert.True(cluster.Replicas[i].ViewActive);
        }
        // The old primary learns of the view from those who were restarted in it.
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(3_000_000);
        Assert.Equal(1, cluster.Replicas[0].View.Value);
        Assert.True(cluster.Replicas[0].ViewActive);
        Assert.Equal(3, InvokeAfterRestart(cluster, client: 1));
    }

    [Fact]
    public void A_log_that_begins_above_the_state_keeps_its_replica_out_until_the_state_is_there()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        Invoke(cluster, 20);
        cluster.Replicas[3].RestartLog();
        cluster.Restart(3);
        Assert.Equal(0, cluster.Replicas[3].LastCommitted.Value);
        List<byte[]> votes = cluster.Record(
            (_, from, m) => from == 3 && m.Is(MessageTag.Prepare) && BitConverter.ToInt64(m, 16) <= 16);
        cluster.Pass(3_000_000);
        Invoke(cluster, 1);
        Assert.Empty(votes);
        Assert.Equal(21, cluster.Replicas[3].LastCommitted.Value);
    }

    /// <summary>Its votes through checkpoint 16 are discarded, and a new one could contradict them.</summary>
    [Fact]
    public void A_replica_without_its_state_votes_only_above_the_checkpoint_that_its_log_begins_with()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        Invoke(cluster, 16);
        cluster.Replicas[3].RestartLog();
        cluster.Restart(3);
        List<byte[]> votes = cluster.Record((_, from, m) => from == 3 && m.Is(MessageTag.Prepare),
            passes: (_, _, m) => m.Tag() is not (MessageTag.Checkpoint or MessageTag.Fetch or MessageTag.Committed));
        cluster.Pass(500_000);
        Assert.Equal(0, cluster.Replicas[3].LastCommitted.Value);

        // A faulty primary proposes a null batch for a used number, and for the next free one.
        MessageFormat format = cluster.Config.Format;
        foreach (long seq in (long[])[16, 17])
        {
            byte[] proposal = new byte[PrePrepare.SizeFor(0, format)];
            PrePrepare.WriteHeader(proposal, format, default, new SeqNum(seq), cluster.Now.WallNanos, default, 0,
                new ReplicaId(0), 0);
            cluster.Replicas[0].Keys.Authenticate(proposal.AsSpan(0, PrePrepare.HeaderBytes),
                proposal.AsSpan(^format.AuthenticatorBytes));
            cluster.Inject(3, 0, proposal);
        }
        cluster.Run();
        Assert.Equal([17], votes.Select(vote => BitConverter.ToInt64(vote, 16)).Distinct());
    }

    [Fact]
    public void A_saved_image_shortens_the_log()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        Invoke(cluster, 20);
        Replica replica = cluster.Replicas[2];
        Assert.Equal(16, replica.StableCheckpoint.Value);
        long before = cluster.Logs[2].Bytes;
        replica.RestartLog();
        Assert.InRange(cluster.Logs[2].Bytes, 1, before / 2);
    }

    /// <summary>Others may need its votes, but must not count on its having a state that it could lose.</summary>
    [Fact]
    public void A_replica_whose_fetched_state_is_not_saved_votes_but_announces_no_checkpoint()
    {
        using InMemoryCluster cluster = NewCluster(period: 8);
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        Invoke(cluster, 40);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(3_000_000);
        Replica replica = cluster.Replicas[3];
        Assert.True(replica.ImageNeeded);
        SeqNum fetched = replica.StableCheckpoint;
        int announced = 0;
        // Another replica is down, so nothing commits without this one.
        cluster.Filter = (to, from, m) =>
        {
            announced += from == 3 && m.Is(MessageTag.Checkpoint) ? 1 : 0;
            return to != 2 && from != 2;
        };
        Invoke(cluster, 10);
        Assert.Equal(50, replica.LastCommitted.Value);
        Assert.Equal((0, fetched), (announced, replica.StableCheckpoint));
        replica.BeginLog();
        Invoke(cluster, 1);
        Assert.Equal((0, fetched), (announced, replica.StableCheckpoint));
        replica.EndLog(saved: true);
        Invoke(cluster, 1);
        Assert.False(replica.ImageNeeded);
        Assert.Equal(48, replica.StableCheckpoint.Value);
    }
}
