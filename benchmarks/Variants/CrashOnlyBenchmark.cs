using BfsCore;

namespace BfsBench;

/// <summary>
/// Three crash-only replicas against four Byzantine ones, with and without flushes (docs/reference/comparison.md).
/// </summary>
internal static class CrashOnlyBenchmark
{
    private const int QuickFileMegabytes = 128;
    private const int FileMegabytes = 512;
    private const int SyncedFileCount = 200;

    public static ClusterComparison Comparison { get; } = new(
        [
            new(SystemNames.Bfs),
            new(SystemNames.CrashOnly, FaultModel.Crashes),
            new(SystemNames.BfsMemory, FaultModel.Byzantine, Durability.Memory),
            new(SystemNames.CrashOnlyMemory, FaultModel.Crashes, Durability.Memory),
        ],
        [
            ("crash-only / BFS", SystemNames.CrashOnly, SystemNames.Bfs),
            ("the same in memory", SystemNames.CrashOnlyMemory, SystemNames.BfsMemory),
            ("crash-only: disk / memory", SystemNames.CrashOnly, SystemNames.CrashOnlyMemory),
        ],
        Workloads);

    private static IFileWorkload[] Workloads(BenchmarkSettings settings) =>
    [
        new PostMarkProgram(new PostMarkSize(settings.Scale ?? BenchmarkCatalog.Scale(settings.Size))),
        new SyncedFiles(SyncedFileCount),
        new LargeFileRates(settings.Quick ? QuickFileMegabytes : FileMegabytes),
        new AndrewBenchmark("andrew", settings.Copies ?? BenchmarkCatalog.Copies(settings.Size)),
    ];
}
