namespace BfsBench;

/// <summary>How much <see cref="SnapshotBenchmark"/> does.</summary>
/// <param name="ManyFiles">On the fuller of the two drives on which snapshots are taken.</param>
/// <param name="Period">Between snapshots during PostMark.</param>
/// <param name="Snapshots">How many are read and deleted.</param>
/// <param name="SmallFiles">In the tree that is read and restored, beside one large file.</param>
/// <param name="Runs">Of each short measurement.</param>
internal sealed record SnapshotSizes(int ManyFiles, PostMarkSize PostMark, TimeSpan Period, int PostMarkRuns,
    int Snapshots, int SmallFiles, int LargeBytes, int Runs)
{
    public const int FewFiles = 1000;
    public const int SmallBytes = 16 * 1024;

    public static SnapshotSizes For(BenchmarkSettings settings) => settings.Quick
        ? new(10_000, new PostMarkSize(0.01), TimeSpan.FromSeconds(1), settings.Runs ?? 1, 12, 100, 4 << 20,
            settings.Runs ?? 1)
        : new(1_000_000, new PostMarkSize(0.5), TimeSpan.FromSeconds(10), settings.Runs ?? 2, 500, 4000, 128 << 20,
            settings.Runs ?? 5);

    public override string ToString() => $"taken among {FewFiles:#,0} (few) and {ManyFiles:#,0} (many) files; PostMark "
        + $"with {PostMark.Files} files, {PostMark.Transactions} transactions and a snapshot every "
        + $"{Period.TotalSeconds} s; {Snapshots} snapshots of {SmallFiles} files of {SmallBytes >> 10} KB and one of "
        + $"{LargeBytes >> 20} MB";
}
