namespace BfsBench;

/// <summary>The README's workloads, at the same sizes on BFS and on each system that it is compared with.</summary>
internal static class OverviewBenchmark
{
    // GlusterFS and CephFS take minutes for each turn at these sizes.
    private const int AndrewCopies = 2;
    private const double PostMarkScale = 0.05;
    private const int TreeCopies = 10;
    private const int SyncedFileCount = 100;
    private const int FioMegabytes = 64;
    private const int FioSeconds = 3;
    private const int DbenchSeconds = 10;

    private const int Runs = 3;

    public static string[] Systems { get; } = [SystemNames.Bfs, SystemNames.BfsCoded, .. OverviewReport.Others];

    public static IReadOnlyList<string> PartNames => [.. Workloads(new()).Select(workload => workload.Name)];

    public static void Run(BenchmarkSettings settings, Results results) => FileBenchmark.Run("overview",
        [.. Workloads(settings).Where(workload => settings.Includes(workload.Name))], settings.Runs ?? Runs,
        settings with { Systems = settings.Systems ?? Systems, Rounds = settings.Rounds ?? 1 }, results);

    private static IFileWorkload[] Workloads(BenchmarkSettings settings) =>
    [
        new AndrewBenchmark("andrew", AndrewCopies),
        new PostMarkProgram(new PostMarkSize(PostMarkScale)),
        new TreeOfFiles(TreeCopies, cold: false),
        new SyncedFiles(SyncedFileCount),
        new FioJobs(FioMegabytes, FioSeconds),
        new DbenchProgram(DbenchSeconds, once: false),
        new SequentialFiles("sequential", settings.Megabytes ?? SequentialFiles.UsualMegabytes, once: false)
        {
            IsBrief = true,
        },
    ];
}
