using BfsCore;
using BfsCore.Host;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using static BfsTests.Health.ModelCluster;

namespace BfsTests.Health;

/// <summary>How a replica measures and sends its figures.</summary>
public sealed class FiguresTests
{
    private static readonly ClusterConfig s_config = new ModelCluster(4).Config;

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
    public void All_figures_fit_one_datagram()
    {
        long next = long.MinValue;
        ReplicaFigures figures = Figures.All(() => next++);
        byte[] answer = Questions.Figures.Write(figures);
        Assert.InRange(answer.Length, 1, MonitorProtocol.QueryBytes - CallKey.OverheadBytes - Call.BodyAt);
        Assert.Equal(figures.Values, Questions.Figures.ReadAnswer(answer, s_config)!.Values);
    }

    [Fact]
    public void Another_build_may_send_more_or_fewer_figures()
    {
        ReplicaFigures fewer = Questions.Figures.ReadAnswer("""{"Values":[null,null,9]}"""u8, s_config)!;
        Assert.Equal((9, null), (fewer[Figure.TransferBytesPerSecond], fewer[Figure.Sealed]));
        byte[] more = Questions.Figures.Write(new ReplicaFigures([.. Enumerable.Range(0, 99).Select(i => (long?)i)]));
        Assert.Equal((int)Figure.Sealed, Questions.Figures.ReadAnswer(more, s_config)![Figure.Sealed]);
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
}
