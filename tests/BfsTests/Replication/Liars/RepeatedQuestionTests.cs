using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication.Liars;

/// <summary>A replica that repeats a query can make another send only a bounded amount.</summary>
public sealed class RepeatedQuestionTests
{
    private const int Liar = 3;

    /// <summary>No replica needs a larger burst, or a much higher sustained rate.</summary>
    private const long MostBytesAtOnce = 2_000_000, MostBytesInASecond = 10_000_000;

    private static readonly byte[] Large = [(byte)'a', 0, 0, .. new byte[60_000]];

    /// <summary>The liar has not taken part since the start; forty batches of 60 KB wait for it, or others.</summary>
    private static InMemoryCluster NewCluster(Action<byte[]>? sent = null, int batches = 40, byte[]? operation = null)
    {
        InMemoryCluster cluster = new InMemoryCluster().Start();
        cluster.Filter = (to, from, message) =>
        {
            if (from == Liar && to == 0)
            {
                sent?.Invoke(message);
            }
            return to != Liar;
        };
        for (int i = 0; i < batches; i++)
        {
            Assert.NotNull(cluster.Invoke(operation ?? Large));
        }
        cluster.Pass(2_000_000);
        return cluster;
    }

    /// <summary>
    /// What replica 0 sends the liar, in bytes, while that one sends the same message so many times, a millisecond
    /// apart.
    /// </summary>
    private static long BytesFor(InMemoryCluster cluster, byte[] question, int times, long stepMicros)
    {
        long bytes = 0;
        cluster.Filter = (to, from, message) =>
        {
            bytes += from == 0 && to == Liar ? message.Length : 0;
            return to != Liar;
        };
        for (int i = 0; i < times; i++)
        {
            cluster.Inject(0, Liar, question);
            if (stepMicros > 0)
            {
                cluster.Pass(stepMicros, stepMicros);
            }
        }
        cluster.Run();
        return bytes;
    }

    [Fact]
    public void What_a_status_brings_is_not_sent_again_for_each_copy()
    {
        byte[] status = [];
        using InMemoryCluster cluster =
            NewCluster(m => status = (MessageTag)m[0] == MessageTag.StatusActive ? m : status);
        Assert.InRange(BytesFor(cluster, status, times: 100, stepMicros: 0), 60_000, MostBytesAtOnce);
        Assert.InRange(BytesFor(cluster, status, times: 1_000, stepMicros: 1_000), 60_000, MostBytesInASecond);
    }

    /// <summary>Small answers are cheap to send, but costly to find and to authenticate.</summary>
    [Fact]
    public void Nor_are_many_small_answers()
    {
        const int Millis = 1_000, MostInASecond = 2_500;
        byte[] status = [];
        using InMemoryCluster cluster =
            NewCluster(m => status = (MessageTag)m[0] == MessageTag.StatusActive ? m : status, batches: 100,
                operation: [(byte)'a', 0, 0]);
        int answers = 0;
        cluster.Filter = (to, from, _) =>
        {
            answers += from == 0 && to == Liar ? 1 : 0;
            return to != Liar;
        };
        for (int i = 0; i < Millis; i++)
        {
            for (int copy = 0; copy < 4; copy++)
            {
                cluster.Inject(0, Liar, status);
            }
            cluster.Pass(1_000, 1_000);
        }
        Assert.InRange(answers, 100, MostInASecond);
    }

    /// <summary>STATUS-PENDING names batches by digest, the same one as often as it likes.</summary>
    [Fact]
    public void Nor_what_a_new_view_is_said_to_need()
    {
        using InMemoryCluster cluster = NewCluster();
        byte[] question = Wanting(cluster, LastBatch(cluster));
        Assert.InRange(BytesFor(cluster, question, times: 100, stepMicros: 0), 0, MostBytesAtOnce);
        Assert.InRange(BytesFor(cluster, question, times: 1_000, stepMicros: 1_000), 0, MostBytesInASecond);
    }

    private static (SeqNum Seq, Digest Digest) LastBatch(InMemoryCluster cluster)
    {
        (SeqNum, Digest) last = default;
        cluster.Filter = (to, _, message) =>
        {
            if (PrePrepare.TryParse(message, cluster.Config.Format, out PrePrepare prePrepare))
            {
                last = (prePrepare.Seq, prePrepare.Digest);
            }
            return to != Liar;
        };
        Assert.NotNull(cluster.Invoke(Large));
        return last;
    }

    private static byte[] Wanting(InMemoryCluster cluster, (SeqNum Seq, Digest Digest) batch)
    {
        MessageFormat format = cluster.Config.Format;
        byte[] message = new byte[StatusPending.SizeFor(StatusPending.MaxWanted, format)];
        var wanted = Enumerable.Repeat(batch, StatusPending.MaxWanted).ToList();
        int size = StatusPending.Write(message, format, new View(0), default, new ReplicaId(Liar), false, 0, wanted);
        cluster.Replicas[Liar].Keys.Authenticate(message.AsSpan(0, StatusPending.HeaderBytes),
            message.AsSpan(size - format.AuthenticatorBytes));
        return message;
    }

    /// <summary>The bound does not starve a replica that needs the data.</summary>
    [Fact]
    public void Who_is_behind_has_all_of_it_soon()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Filter = (_, _, _) => true;
        // It asks once a second as long as it knows of no work.
        cluster.Pass(2_000_000, 1_000);
        Assert.Equal(40, cluster.Replicas[Liar].LastCommitted.Value);
    }
}
