using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Replicas;
using static BfsTests.Health.ModelCluster;

namespace BfsTests.Health;

/// <summary>How a replica measures and sends its figures.</summary>
public sealed class FiguresTests
{
    private static readonly ReplicaId s_id = new(2);

    [Fact]
    public void Tags_are_frozen() => Assert.Equal(
        "None TransferPagesLeft TransferBytesPerSecond TransferStalledMicros FetchedUnsavedMicros SavesFailingMicros "
            + "ScrubPeriodMicros ScrubPagesChecked ScrubPagesInPass ScrubBeganAgoMicros LastScrubBeganAgoMicros "
            + "LastScrubEndedAgoMicros DataLayout ChunkBytes ChunkDataFragments ChunksMissingBytes ChunksLostBytes "
            + "ChunksLagMicros ChunksRepairedBytes FragmentsDamaged RepairBytesPerSecond RepairStalledMicros "
            + "Sealed Snapshots NewestSnapshotAgeMicros SnapshotPeriodMicros SnapshotBytes Quotas FullestQuotaPercent "
            + "ClientsMounted ReceivedBytes SentToClientsBytes "
            + "EncryptedDirectories EncryptedWithFormerClients EncryptedWithoutClients",
        string.Join(' ', Enumerable.Range(0, 35).Select(tag => (Figure)tag)));

    [Fact]
    public void All_figures_fit_one_answer()
    {
        long next = 1L << 40;
        ReplicaFigures figures = Figures.All(() => next++);
        Assert.Equal(figures.All, FiguresProtocol.ReadAnswer(Answer(figures), 7, s_id)!.All);
        Assert.Null(FiguresProtocol.ReadAnswer(Answer(figures), 8, s_id));
    }

    [Fact]
    public void Fields_of_later_builds_are_skipped()
    {
        byte[] answer = Answer(new ReplicaFigures());
        Convert.FromHexString("ff7f0300aabbcc" + "fe7f08000100000000000000" + "01000000" + "020008000900000000000000")
            .CopyTo(answer, 20);
        Assert.Equal([new(Figure.TransferBytesPerSecond, 9)], FiguresProtocol.ReadAnswer(answer, 7, s_id)!.All);
    }

    [Fact]
    public void A_field_that_exceeds_the_answer_voids_it()
    {
        byte[] answer = Answer(new ReplicaFigures());
        Convert.FromHexString("0100e903").CopyTo(answer, 20);
        Assert.Null(FiguresProtocol.ReadAnswer(answer, 7, s_id));
    }

    [Fact]
    public void A_short_query_gets_no_answer()
    {
        byte[] query = new byte[FiguresProtocol.SizeBytes];
        FiguresProtocol.WriteQuery(query, 7);
        Assert.True(FiguresProtocol.TryReadQuery(query, out _));
        Assert.False(FiguresProtocol.TryReadQuery(query.AsSpan(..^1), out _));
    }

    [Fact]
    public void The_meter_follows_the_recent_rate_and_counts_comparing_as_progress()
    {
        var meter = new TransferMeter();
        long now = 0;
        var counts = new TransferCounts(Pages: 5_000_000_000, Work: 0);
        Assert.Equal((null, null), After(1, c => c));
        Assert.Equal((4096_000, 0), After(5, c => new(c.Pages + 1000, c.Work + 1000)));
        Assert.Equal((40_960, 0), After(30, c => new(c.Pages + 10, c.Work + 10)));
        Assert.Equal((0, 30 * Second), After(30, c => c));
        Assert.Equal((0, 0), After(1, c => c with { Work = c.Work + 1 }));
        Assert.Equal((null, null), After(1, c => c with { Pages = 0 }));

        (long? Rate, long? Stalled) After(int seconds, Func<TransferCounts, TransferCounts> step)
        {
            for (int i = 0; i < seconds; i++)
            {
                meter.Add(counts = step(counts), now += Second);
            }
            return (meter.BytesPerSecond, meter.StalledMicros);
        }
    }

    private static byte[] Answer(ReplicaFigures figures)
    {
        byte[] answer = new byte[FiguresProtocol.SizeBytes];
        FiguresProtocol.WriteAnswer(answer, 7, s_id, figures);
        return answer;
    }
}
