namespace BfsBench;

/// <summary>Calculates the costs of larger drives from those of the two measured sizes.</summary>
internal static class Sizing
{
    public const string Prefix = "calculated-";

    /// <summary>Peaks of memory that differ by less are equal but for the garbage collector.</summary>
    private const double MemoryNoise = 1.2;

    private const double SecondsPerHour = 3600;

    private static readonly (string Label, double Bytes)[] s_drives =
        [("100 GB", 1e11), ("1 TB", 1e12), ("10 TB", 1e13)];

    private static readonly (string Name, string From)[] s_times =
        [("rebuild", RebuildParts.Time), ("scrub", RecoveryPart.Time), ("fsck", OfflineParts.FsckTime)];

    /// <summary>Adds the figures for which both sizes were measured.</summary>
    public static void Add(ScaleSizes sizes, Results results)
    {
        AddRow(RebuildParts.Memory, "MB", RebuildParts.Memory,
            (small, large, bytes) => Memory(small, large, OfSparse(RebuildParts.Memory), bytes));
        AddRow(OfflineParts.FsckMemory, "MB", OfflineParts.FsckMemory,
            (small, large, bytes) => FsckMemory(small, large, OfSparse(OfflineParts.FsckMemory), bytes));
        foreach ((string name, string from) in s_times)
        {
            AddRow(name, "h", from, (small, large, bytes) => Time(small, large, bytes) / SecondsPerHour);
        }

        void AddRow(string name, string unit, string from, Func<Point, Point, double, double> calculate)
        {
            if (OfDrive(sizes.SmallMegabytes, from) is not { } small || OfDrive(sizes.Megabytes, from) is not { } large)
            {
                return;
            }
            foreach ((string label, double bytes) in s_drives)
            {
                results.Add(ScaleColumn.Prefix + Prefix + name, label, unit, calculate(small, large, bytes));
            }
        }

        Point? OfDrive(int megabytes, string name) =>
            Find(ScaleSizes.DriveLabel(megabytes), (long)megabytes << 20, name);

        Point? OfSparse(string name) => Find(sizes.SparseLabel, sizes.SparseBytes, name);

        Point? Find(string label, long bytes, string name) =>
            new ScaleColumn(results, label).Find(name) is { } value ? new Point(bytes, value) : null;
    }

    /// <summary>The line through both points; in proportion to the size if noise has hidden the growth.</summary>
    private static double Time(Point small, Point large, double bytes) =>
        large.Value > small.Value ? OnLine(small, large, bytes) : large.Value * bytes / large.Bytes;

    /// <summary>
    /// The highest peak, plus any growth beyond noise. The sparse drive shows no growth: its scattered blocks fill the
    /// replica's bounded pool of 2 MB chunks at any size.
    /// </summary>
    private static double Memory(Point small, Point large, Point? sparse, double bytes)
    {
        double memory = Math.Max(small.Value, large.Value);
        if (large.Value > MemoryNoise * small.Value)
        {
            memory = Math.Max(memory, OnLine(small, large, bytes));
        }
        return Math.Max(memory, sparse?.Value ?? 0);
    }

    /// <summary>Its tables grow only up to a limit, which the sparse drive's reach.</summary>
    private static double FsckMemory(Point small, Point large, Point? sparse, double bytes)
    {
        double unlimited = Memory(small, large, sparse, bytes);
        return sparse is { } full ? Math.Min(unlimited, Math.Max(small.Value, large.Value) + full.Value) : unlimited;
    }

    private static double OnLine(Point a, Point b, double bytes)
    {
        (double intercept, double slope) = Statistics.Line([(a.Bytes, a.Value), (b.Bytes, b.Value)]);
        return intercept + (slope * bytes);
    }

    private readonly record struct Point(double Bytes, double Value);
}
