using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>An idle drive costs little, and responds at full speed when it is used again.</summary>
public sealed class IdlenessTests
{
    private const long StepMicros = 1_000;

    [Fact]
    public void A_replica_without_work_wakes_up_some_ten_times_a_second()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.NotNull(cluster.Invoke([(byte)'a', 16, 0]));
        cluster.Pass(3_000_000);
        int wakes = 0;
        for (int i = 0; i < 1_000; i++)
        {
            wakes += cluster.Replicas[1].NextDeadlineMicros <= cluster.NowMicros + StepMicros ? 1 : 0;
            cluster.Pass(StepMicros, StepMicros);
        }
        Assert.InRange(wakes, 5, 25);
    }

    [Fact]
    public void A_message_lost_right_after_idleness_is_asked_for_without_extra_delay()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Replica replica = cluster.Replicas[1];
        // In sequence, so that some fall between two polls, whenever those occur.
        for (int i = 0; i < 5; i++)
        {
            cluster.Pass(1_011_000, StepMicros);
            cluster.Filter = (to, _, bytes) => to != 1 || !IsOf(bytes, MessageTag.Commit);
            Assert.NotNull(cluster.Invoke([(byte)'a', 16, 0]));
            cluster.Filter = (_, _, _) => true;
            Assert.Equal(i, replica.LastCommitted.Value);
            cluster.Pass(25_000, StepMicros);
            Assert.Equal(i + 1, replica.LastCommitted.Value);
        }
    }

    private static bool IsOf(byte[] message, MessageTag tag) =>
        MessageHeader.TryReadTag(message, out MessageTag found) && found == tag;
}
