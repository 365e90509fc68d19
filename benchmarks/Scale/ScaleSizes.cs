using System.Globalization;

namespace BfsBench;

/// <summary>The sizes of the scale benchmark.</summary>
/// <param name="Megabytes">The data of the large drive, in MiB.</param>
/// <param name="Names">In the large directory.</param>
/// <param name="SparseBlocks">Each is an extent in eight files, and some disks take milliseconds to free one.</param>
/// <param name="Interval">How long a rate is measured.</param>
internal sealed record ScaleSizes(int Megabytes, int Names, int SparseGigabytes, int SparseBlocks, int Snapshots,
    TimeSpan Interval)
{
    /// <summary>The large drive over the small one.</summary>
    public const int Factor = 10;

    /// <summary>The large directory over the small one.</summary>
    public const int NamesFactor = 100;

    public const string SparsePrefix = "sparse ";

    /// <summary>What a node above the pages spans: more blocks would not enlarge the tree.</summary>
    private const int MinApartBytes = 256 << 10;

    public int SmallMegabytes => Megabytes / Factor;

    public long SparseBytes => SparseGigabytes * 1_000_000_000L;

    public long SparseApartBytes => SparseBytes / SparseBlocks / MinApartBytes * MinApartBytes;

    public string SparseLabel => $"{SparsePrefix}{SparseGigabytes} GB";

    public static ScaleSizes For(BenchmarkSize size) => size == BenchmarkSize.Quick
        ? new(Megabytes: 640, Names: 20_000, SparseGigabytes: 30, SparseBlocks: 256, Snapshots: 20,
            TimeSpan.FromSeconds(1))
        : new(Megabytes: 10_240, Names: 1_000_000, SparseGigabytes: 1000, SparseBlocks: 4000, Snapshots: 100,
            TimeSpan.FromSeconds(4));

    public static ScaleSizes For(BenchmarkSettings settings)
    {
        ScaleSizes usual = For(settings.Size);
        ScaleSizes chosen = usual with
        {
            Megabytes = settings.Megabytes ?? usual.Megabytes,
            Names = settings.Names ?? usual.Names,
            SparseGigabytes = settings.SparseGigabytes ?? usual.SparseGigabytes,
        };
        int maxBlocks = (int)(chosen.SparseBytes / MinApartBytes);
        return chosen with { SparseBlocks = Math.Min(settings.SparseBlocks ?? usual.SparseBlocks, maxBlocks) };
    }

    /// <summary>The column of a drive's figures.</summary>
    public static string DriveLabel(int megabytes) =>
        megabytes % 1024 == 0 ? $"{megabytes / 1024} GiB" : $"{megabytes} MiB";

    /// <summary>The column of a directory's figures.</summary>
    public static string NamesLabel(int names) =>
        names.ToString("#,0", CultureInfo.InvariantCulture).Replace(',', ' ') + " names";
}
