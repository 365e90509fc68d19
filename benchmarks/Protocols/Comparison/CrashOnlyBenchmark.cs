using System.Globalization;
using BfsCore;
using Spectre.Console;

namespace BfsBench.Protocols;

/// <summary>
/// Three crash-only replicas against four Byzantine ones, with and without flushes (docs/comparison.md). The four
/// clusters run at the same time and take turns, because the machine's speed drifts.
/// </summary>
internal static class CrashOnlyBenchmark
{
    private const int QuickFileMegabytes = 128;
    private const int FileMegabytes = 512;
    private const int SyncedFileCount = 200;
    private const string NullPart = "null";

    private static readonly Variant[] s_variants =
    [
        new(SystemNames.Bfs, FaultModel.Byzantine, Durability.Disk),
        new(SystemNames.CrashOnly, FaultModel.Crashes, Durability.Disk),
        new(SystemNames.BfsMemory, FaultModel.Byzantine, Durability.Memory),
        new(SystemNames.CrashOnlyMemory, FaultModel.Crashes, Durability.Memory),
    ];

    private static readonly (string Title, string Over, string Under)[] s_ratios =
    [
        ("crash-only / BFS", SystemNames.CrashOnly, SystemNames.Bfs),
        ("the same in memory", SystemNames.CrashOnlyMemory, SystemNames.BfsMemory),
        ("crash-only: disk / memory", SystemNames.CrashOnly, SystemNames.CrashOnlyMemory),
    ];

    public static IReadOnlyList<string> PartNames =>
        [NullPart, .. Workloads(new BenchmarkSettings()).Select(workload => workload.Name)];

    public static void NullOperation(BenchmarkSettings settings, Results results)
    {
        if (!settings.Includes(NullPart))
        {
            return;
        }
        // Many short turns, so that all clusters meet the same drift.
        int runs = settings.Quick ? 20 : 60;
        TimeSpan compile = TimeSpan.FromSeconds(settings.Quick ? 4 : 5), measured = TimeSpan.FromSeconds(0.1);
        byte[] operation = NullService.Operation(0, 0, readOnly: false);
        List<BenchCluster> clusters = [];
        List<(string System, Load Load)> loads = [];
        try
        {
            Output.WithProgress("null operations", s_variants.Length * (runs + 1), onDone =>
            {
                foreach (Variant variant in s_variants)
                {
                    clusters.Add(new BenchCluster(ClusterMode.Bft, clients: 1, variant.Replicas,
                        change: variant.Configure, tolerates: variant.Faults));
                    loads.Add((variant.Name, new Load(clusters[^1], 1)));
                    loads[^1].Load.Run(operation, readOnly: false, compile, measured);
                    onDone(variant.Name);
                }
                for (int run = 0; run < runs; run++, loads.Reverse())
                {
                    foreach ((string system, Load load) in loads)
                    {
                        LoadResult result = load.Run(operation, readOnly: false, measured / 3, measured);
                        // A stall of the machine can outlast a turn.
                        if (result.OperationsPerSecond > 0)
                        {
                            results.Add("null-operation", system, "us", result.MedianLatencyMicros);
                            results.Add("null-operation-cpu", system, "us", result.ServerCpuMicrosPerOperation.Sum());
                        }
                        onDone(system);
                    }
                }
            });
        }
        finally
        {
            loads.ForEach(turn => turn.Load.Dispose());
            clusters.ForEach(cluster => cluster.Dispose());
        }
    }

    public static void Files(BenchmarkSettings settings, Results results) => FileBenchmark.Run("file systems",
        [.. Workloads(settings).Where(workload => settings.Includes(workload.Name))],
        settings.Runs ?? (settings.Quick ? 1 : 2), settings, results, Drives(settings));

    /// <summary>The figures, and then their ratios.</summary>
    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures)
    {
        ResultTable.Print(console, figures);
        Table table = new Table().RoundedBorder().AddColumn("benchmark").AddColumn("unit")
            .AddColumns([.. s_ratios.Select(ratio => new TableColumn(ratio.Title).RightAligned())]);
        foreach (IGrouping<string, Figure> row in figures.GroupBy(figure => figure.Benchmark))
        {
            double? Of(string system) => row.FirstOrDefault(figure => figure.System == system)?.Value;
            table.AddRow([row.Key, row.First().Unit, .. s_ratios.Select(ratio =>
                (Of(ratio.Over) / Of(ratio.Under))?.ToString("0.00", CultureInfo.InvariantCulture) ?? "")]);
        }
        console.Write(table);
    }

    private static IEnumerable<IFileSystemUnderTest> Drives(BenchmarkSettings settings)
    {
        foreach (Variant variant in s_variants)
        {
            yield return new BfsDrive(variant.Name, ["--tolerate", variant.Option], variant.Configure);
        }
        if (settings.EarlierRoot is { } root)
        {
            yield return new BfsDrive(SystemNames.BfsEarlier, [], change: null, program: Project.BfsProgramIn(root));
        }
    }

    private static IFileWorkload[] Workloads(BenchmarkSettings settings) =>
    [
        new PostMarkProgram(new PostMarkSize(settings.Scale ?? BenchmarkCatalog.Scale(settings.Size))),
        new SyncedFiles(SyncedFileCount),
        new LargeFileRates(settings.Quick ? QuickFileMegabytes : FileMegabytes),
        new AndrewBenchmark("andrew", settings.Copies ?? BenchmarkCatalog.Copies(settings.Size)),
    ];

    private sealed record Variant(string Name, FaultModel Faults, Durability Durability)
    {
        public int Replicas => Faults == FaultModel.Crashes ? 3 : 4;

        public string Option => Faults == FaultModel.Crashes ? "crashes" : "byzantine";

        public ClusterConfig Configure(ClusterConfig config) =>
            config with { Durability = Durability, WatchdogSeconds = 0 };
    }
}
