using BfsCore;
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
}
