using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsTests.Health;

/// <summary>Made-up figures of a replica.</summary>
internal static class Figures
{
    public const long Day = TimeSpan.MicrosecondsPerDay;

    /// <summary>Its last weekly pass ended three days ago, and the next is at 40 %. Nothing needs attention.</summary>
    public static ReplicaFigures Healthy => new()
    {
        [Figure.ScrubPeriodMicros] = 7 * Day,
        [Figure.ScrubPagesChecked] = 4_000_000_000,
        [Figure.ScrubPagesInPass] = 10_000_000_000,
        [Figure.ScrubBeganAgoMicros] = 3 * Day,
        [Figure.LastScrubBeganAgoMicros] = 10 * Day,
        [Figure.LastScrubEndedAgoMicros] = 3 * Day,
        [Figure.Sealed] = 0,
        [Figure.Snapshots] = 7,
        [Figure.NewestSnapshotAgeMicros] = Day / 2,
        [Figure.SnapshotPeriodMicros] = Day,
        [Figure.SnapshotBytes] = 64 << 20,
        [Figure.Quotas] = 2,
        [Figure.FullestQuotaPercent] = 89,
        [Figure.ClientsMounted] = 230,
        [Figure.EncryptedDirectories] = 3,
        [Figure.EncryptedWithFormerClients] = 0,
        [Figure.EncryptedWithoutClients] = 0,
    };

    public static ReplicaFigures All(Func<long> value)
    {
        var figures = new ReplicaFigures();
        foreach (Figure figure in Enum.GetValues<Figure>().Except([Figure.None]))
        {
            figures[figure] = value();
        }
        return figures;
    }

    /// <summary>Changes the figures in place.</summary>
    public static ReplicaFigures With(this ReplicaFigures figures, Figure figure, long? value)
    {
        figures[figure] = value;
        return figures;
    }

    /// <summary>Adds a store of 40 GiB of coded chunks, in place.</summary>
    /// <param name="missingBytes">Null while it is surveyed.</param>
    public static ReplicaFigures WithChunks(this ReplicaFigures figures, long? missingBytes = 0, long lagMicros = 0,
        long lostBytes = 0) => figures.With(Figure.DataLayout, (int)DataLayout.Coded)
        .With(Figure.ChunkBytes, 40L << 30).With(Figure.ChunkDataFragments, 2)
        .With(Figure.ChunksMissingBytes, missingBytes).With(Figure.ChunksLagMicros, lagMicros)
        .With(Figure.ChunksLostBytes, lostBytes);

    public static ReplicaFigures Fetching(long pagesLeft, long stalledMicros = 0) => Healthy
        .With(Figure.TransferPagesLeft, pagesLeft).With(Figure.TransferBytesPerSecond, 100_000_000)
        .With(Figure.TransferStalledMicros, stalledMicros);
}
