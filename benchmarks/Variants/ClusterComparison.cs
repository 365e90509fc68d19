using Spectre.Console;

namespace BfsBench;

/// <summary>
/// Measures null operations and file workloads on several kinds of cluster. The clusters run at the same time and take
/// turns, because the machine's speed drifts.
/// </summary>
/// <param name="ratios">The columns of the second table, each the quotient of two systems' figures.</param>
internal sealed class ClusterComparison(IReadOnlyList<ClusterVariant> variants,
    IReadOnlyList<(string Title, string Over, string Under)> ratios, Func<BenchmarkSettings, IFileWorkload[]> workloads)
{
    public const string NullFigure = "null-operation";

    private const string NullPart = "null";

    public IReadOnlyList<string> PartNames =>
        [NullPart, .. workloads(new BenchmarkSettings()).Select(workload => workload.Name)];

    public void NullOperation(BenchmarkSettings settings, Results results)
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
            Output.WithProgress("null operations", variants.Count * (runs + 1), onDone =>
            {
                foreach (ClusterVariant variant in variants)
                {
                    clusters.Add(variant.StartCluster());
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
                            results.Add(NullFigure, system, "us", result.MedianLatencyMicros);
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

    public void Files(BenchmarkSettings settings, Results results) => FileBenchmark.Run("file systems",
        [.. workloads(settings).Where(workload => settings.Includes(workload.Name))],
        settings.Runs ?? (settings.Quick ? 1 : 2), settings, results, Drives(settings));

    public void Print(IAnsiConsole console, IReadOnlyList<Figure> figures) =>
        RatioTable.Print(console, figures, ratios);

    private IEnumerable<IFileSystemUnderTest> Drives(BenchmarkSettings settings)
    {
        foreach (ClusterVariant variant in variants)
        {
            yield return variant.NewDrive();
        }
        if (settings.EarlierRoot is { } root)
        {
            yield return new BfsMount(SystemNames.BfsEarlier, [], change: null, program: Project.BfsProgramIn(root));
        }
    }
}
