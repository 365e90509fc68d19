namespace BfsBench;

/// <summary>
/// What it costs to sync each vote before it is sent, on this machine's disk and with <see cref="SlowFlushes"/>
/// (docs/reference/performance.md).
/// </summary>
internal static class SyncVotesBenchmark
{
    private const int QuickTreeCopies = 10;
    private const int TreeCopies = 30;
    private const int QuickSyncedFileCount = 60;
    private const int SyncedFileCount = 200;

    public static ClusterComparison Comparison { get; } = new(
        [
            new(SystemNames.Bfs),
            new(SystemNames.SyncVotes, SyncVotes: true),
            new(SystemNames.BfsSlowDisk, HasSlowFlushes: true),
            new(SystemNames.SyncVotesSlowDisk, SyncVotes: true, HasSlowFlushes: true),
        ],
        [
            ("synced / default", SystemNames.SyncVotes, SystemNames.Bfs),
            ($"the same with flushes of {SlowFlushes.Millis} ms", SystemNames.SyncVotesSlowDisk,
                SystemNames.BfsSlowDisk),
        ],
        Workloads);

    /// <summary>Fails the run if an operation that waits for a slowed flush took less time than that flush.</summary>
    public static void CheckSlowFlushes(Results results)
    {
        foreach (Figure figure in results.Figures().Where(WaitsForSlowFlush))
        {
            if (figure.Min < SlowFlushes.Millis * 1000)
            {
                results.Failed($"{figure.Benchmark} on {figure.System} took less than {SlowFlushes.Millis} ms: the "
                    + "replicas' flushes were not slowed. $TMPDIR must allow programs to run");
            }
        }
    }

    private static bool WaitsForSlowFlush(Figure figure) => (figure.Benchmark, figure.System)
        is (ClusterComparison.NullFigure, SystemNames.SyncVotesSlowDisk)
        or (SyncedFiles.LatencyFigure, SystemNames.BfsSlowDisk or SystemNames.SyncVotesSlowDisk);

    private static IFileWorkload[] Workloads(BenchmarkSettings settings) =>
    [
        new PostMarkProgram(new PostMarkSize(settings.Scale ?? BenchmarkCatalog.Scale(settings.Size))),
        new TreeOfFiles(settings.Quick ? QuickTreeCopies : TreeCopies, cold: false),
        new SyncedFiles(settings.Quick ? QuickSyncedFileCount : SyncedFileCount),
    ];
}
