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
    /// <param name="statuses">Those that the liar has sent to replica 0.</param>
    private static InMemoryCluster NewCluster(out List<byte[]> statuses, int batches = 40, byte[]? operation = null)
    {
        InMemoryCluster cluster = new InMemoryCluster().Start();
        statuses = cluster.Record((to, from, m) => from == Liar && to == 0 && m.Is(MessageTag.StatusActive),
            passes: (to, _, _) => to != Liar);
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
    public void The_answer_to_a_status_is_not_sent_again_for_each_copy()
    {
        using InMemoryCluster cluster = NewCluster(out List<byte[]> statuses);
        byte[] status = statuses[^1];
        Assert.InRange(BytesFor(cluster, status, times: 100, stepMicros: 0), 60_000, MostBytesAtOnce);
        Assert.InRange(BytesFor(cluster, status, times: 1_000, stepMicros: 1_000), 60_000, MostBytesInASecond);
    }

    /// <summary>Small answers are cheap to send, but costly to find and to authenticate.</summary>
    [Fact]
    public void Small_answers_to_repeated_questions_are_bounded()
    {
        const int Millis = 1_000, MostInASecond = 2_500;
        using InMemoryCluster cluster = NewCluster(out List<byte[]> statuses, batches: 100, [(byte)'a', 0, 0]);
        byte[] status = statuses[^1];
        List<byte[]> answers = cluster.Record((to, from, _) => from == 0 && to == Liar,
            passes: (to, _, _) => to != Liar);
        for (int i = 0; i < Millis; i++)
        {
            for (int copy = 0; copy < 4; copy++)
            {
                cluster.Inject(0, Liar, status);
            }
            cluster.Pass(1_000, 1_000);
        }
        Assert.InRange(answers.Count, 100, MostInASecond);
    }

    /// <summary>STATUS-PENDING names batches by digest, the same one as often as it likes.</summary>
    [Fact]
    public void Batches_that_a_new_view_is_said_to_need_are_not_sent_again_for_each_copy()
    {
        using InMemoryCluster cluster = NewCluster(out _);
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
    public void A_lagging_replica_gets_all_that_it_lacks_soon()
    {
        using InMemoryCluster cluster = NewCluster(out _);
        cluster.Filter = (_, _, _) => true;
        // It asks once a second as long as it knows of no work.
        cluster.Pass(2_000_000, 1_000);
        Assert.Equal(40, cluster.Replicas[Liar].LastCommitted.Value);
    }
}
