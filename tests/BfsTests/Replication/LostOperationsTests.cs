using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsTests.Replication;

/// <summary>A client that outlives the replicas' power failure is told of a loss, and only of a real one.</summary>
public sealed class LostOperationsTests
{
    private static readonly int[] All = [0, 1, 2, 3];

    [Fact]
    public void A_durable_request_reports_that_earlier_ones_were_lost()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        a.Work(3);
        a.FailPower(All);
        a.Boot(All);
        Assert.Equal(1, a.Read(kind: RequestKind.Durable));
        Assert.Equal(1, a.Losses[0]);

        a.Work(3);
        Assert.Equal(4, a.Read(kind: RequestKind.Durable));
        Assert.Equal(1, a.Losses[0]);
    }

    /// <summary>The disks have the client's batch, but not the other client's batch before it.</summary>
    [Fact]
    public void A_request_that_is_executed_again_with_another_result_is_reported_as_lost()
    {
        using var a = new AdministeredCluster();
        Assert.Equal(1, a.Add(kind: RequestKind.Durable));
        long delayed = a.Replicas[0].LastCommitted.Value + 1;
        a.Cluster.Filter = (_, _, m) => !m.Is(MessageTag.PrePrepare) || BitConverter.ToInt64(m, 16) != delayed;
        long lost = a.Begin('a', client: 1), kept = a.Begin('a');
        a.Pass(20_000);
        a.Cluster.Logs[1..].ForEach(log => log.SyncAll());
        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(2, a.Await(lost, client: 1));
        Assert.Equal(3, a.Await(kept));
        a.FailPower(All);
        a.Boot(All);
        Assert.Equal(2, a.Read(kind: RequestKind.Durable));
        Assert.Equal(1, a.Losses[0]);
    }

    [Fact]
    public void A_client_that_lost_nothing_gets_no_report()
    {
        using var a = new AdministeredCluster();
        a.Work(3);
        Assert.Equal(4, a.Add(kind: RequestKind.Durable));
        a.Work(3, client: 1);
        a.FailPower(All);
        a.Boot(All);
        Assert.Equal(4, a.Read(kind: RequestKind.Durable));
        Assert.Equal(4, a.Read(client: 1));
        Assert.Equal([0, 1, 0], a.Losses);
    }

    [Fact]
    public void The_loss_is_reported_though_the_version_switch_was_lost_too()
    {
        using var a = new AdministeredCluster();
        a.Work(3);
        a.FailPower(All);
        a.Boot(All);
        Assert.Equal(0, a.Read(kind: RequestKind.Durable));
        Assert.Equal((0, 1), (a.Replicas[0].VersionInForce, a.Losses[0]));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_durable_request_waits_for_the_reply_to_one_that_was_executed_before_it(bool powerFails)
    {
        using var a = new AdministeredCluster();
        a.Add(kind: RequestKind.Durable);
        a.Work(1);
        if (powerFails)
        {
            a.FailPower(All);
            a.Boot(All);
            a.Read(client: 1);
        }
        a.Cluster.Filter = (_, _, m) => !Reply.TryParse(m, a.Founding.Format, out Reply reply) || reply.Slot != 0;
        long earlier = a.Begin('a');
        a.Pass(3_000_000);
        long durable = a.Begin('r', kind: RequestKind.Durable);
        Assert.Null(a.Await(durable, timeoutMicros: 1_000_000));

        a.Cluster.Filter = (_, _, _) => true;
        Assert.NotNull(a.Await(durable));
        Assert.NotNull(a.Await(earlier));
        Assert.Equal(powerFails ? 1 : 0, a.Losses[0]);
    }

    [Fact]
    public void One_replica_s_verifier_decides_nothing()
    {
        var slot = new ClientSlot(4);
        slot.Begin(tag: 1, RequestKind.Ordered);
        var format = MessageFormat.Macs(4);
        byte[] message = new byte[256];
        for (int replica = 0; replica < 4; replica++)
        {
            int size = Reply.Write(message, format, ReplyFlags.None, default, 1, 1, default, 0, new ReplicaId(replica),
                default, new SeqNum(replica == 0 ? 666 : 7), default);
            Assert.True(Reply.TryParse(message.AsSpan(0, size), format, out Reply reply));
            slot.Add(reply, withResult: false);
        }
        Assert.Equal(0b1110UL, slot.WhoAgrees(default));
        Assert.Equal(7, slot.VerifierOf(slot.WhoProvesDurable(default, Quorums.Byzantine(1))));
    }

    [Fact]
    public void Replies_in_any_order_show_a_loss_exactly_when_there_is_one()
    {
        for (int seed = 0; seed < 2000; seed++)
        {
            var random = new Random(seed);
            var detector = new LossDetector();
            long[] serials = [.. Enumerable.Range(0, 8).Select(_ => detector.Issue())];
            // Each is executed once; but after one of them the state may be rolled back by one request.
            int undone = random.Next(2) == 0 ? random.Next(7) : -1;
            long[] verifiers = new long[8];
            long verifier = 0;
            for (int slot = 0; slot < 8; slot++)
            {
                verifiers[slot] = Verifier.After(verifier, slot, 1, default);
                if (slot != undone)
                {
                    verifier = verifiers[slot];
                }
            }
            List<int> inFlight = [.. Enumerable.Range(0, 8).OrderBy(_ => random.Next())];
            bool lost = false;
            while (inFlight is [int slot, ..])
            {
                inFlight.RemoveAt(0);
                detector.Completed(serials[slot], slot, 1, default, verifiers[slot]);
                lost |= detector.FindLoss(inFlight.Count == 0 ? long.MaxValue : serials[inFlight.Min()]);
            }
            Assert.True(lost == undone >= 0 && detector.IsSettled, $"seed {seed}");
        }
    }
}
