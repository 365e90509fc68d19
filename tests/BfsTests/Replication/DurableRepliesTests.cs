using BfsCore.Engine.Syncing;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>Replies that wait for disks, and the replicas' reports of disk progress.</summary>
public sealed class DurableRepliesTests
{
    private const long StepMicros = 50;

    /// <summary>
    /// One late disk made a client wait for a durability mark. Later requests need none, however soon they follow.
    /// </summary>
    [Fact]
    public void Replicas_tell_of_their_disks_only_while_a_client_waits_for_that()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        List<byte[]> told = cluster.Record((_, _, bytes) => bytes.Is(MessageTag.OnDisk));
        var writing = new List<(long EndMicros, Action End)>();
        long lastMicros = 10_000;
        for (int i = 0; i < cluster.Config.N; i++)
        {
            int self = i;
            cluster.Logs[i].SyncWanted = end =>
                writing.Add((cluster.NowMicros + (self == 3 ? lastMicros : 300 + (self * 100)), end));
        }
        Sync();
        Assert.NotEmpty(told);
        lastMicros = 600;
        for (int i = 0; i < 20; i++)
        {
            Sync();
        }
        told.Clear();
        for (int i = 0; i < 50; i++)
        {
            Sync();
        }
        Assert.Empty(told);

        void Sync()
        {
            Assert.True(cluster.Clients[0].TryInvoke([(byte)'a', 16, 0], RequestKind.Durable, cluster.NowMicros));
            while (cluster.Clients[0].FreeSlots < cluster.Config.SlotsPerClient)
            {
                cluster.Pass(StepMicros, StepMicros);
                writing.FindAll(w => w.EndMicros <= cluster.NowMicros).ForEach(w => w.End());
                writing.RemoveAll(w => w.EndMicros <= cluster.NowMicros);
            }
        }
    }

    /// <summary>Only the next request of the same slot shows that the client has all first replies.</summary>
    [Theory]
    [InlineData(0, false)]
    [InlineData(1, true)]
    public void Replicas_report_their_disks_unless_the_next_request_of_the_slot_has_arrived(int nextClient,
        bool mustReport)
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        byte[] operation = [(byte)'a', 16, 0];
        Assert.True(cluster.Clients[0].TryInvoke(operation, RequestKind.Durable, tag: 1));
        cluster.Pass(4 * StepMicros, StepMicros);
        Assert.Contains(1, cluster.Results[0].Completed);
        List<byte[]> reports = cluster.Record((_, _, bytes) => bytes.Is(MessageTag.OnDisk),
            passes: (_, _, bytes) => !bytes.Is(MessageTag.Prepare));

        Assert.True(cluster.Clients[nextClient].TryInvoke(operation, RequestKind.Durable, tag: 2));
        cluster.Pass(DurabilityMark.LaggardMicros + StepMicros, StepMicros);

        Assert.DoesNotContain(2, cluster.Results[nextClient].Completed);
        Assert.Equal(mustReport, reports.Count > 0);
    }
}
