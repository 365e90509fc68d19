namespace BfsBench;

/// <summary>What snapshots cost on drives with the default settings. What is compared takes turns.</summary>
internal static class SnapshotBenchmark
{
    public static IReadOnlyList<Action<BenchmarkSettings, Results>> Parts { get; } =
    [
        Part("taking snapshots", SnapshotTaking.StepsOf, SnapshotTaking.Run),
        Part("PostMark with snapshots", SnapshotPostMark.StepsOf, SnapshotPostMark.Run),
        Part("reading, deleting and restoring", SnapshotHistory.StepsOf, SnapshotHistory.Run),
    ];

    /// <summary>A drive without scheduled recoveries, as in all benchmarks.</summary>
    public static BfsMount NewDrive(Growth? content = null, long sizeBytes = 0) =>
        new(SystemNames.Bfs, [], change: null)
        {
            Content = content,
            SizeBytes = Math.Max(sizeBytes, BfsMount.UsualBytes),
        };

    /// <summary>Measures each variant once. Odd runs reverse the order.</summary>
    public static Dictionary<T, double> ByTurns<T>(int run, IEnumerable<T> variants, Func<T, double> measure)
        where T : notnull => (run % 2 == 0 ? variants : variants.Reverse()).ToDictionary(v => v, measure);

    public static void AddFigure(this Results results, string name, string unit, double value) =>
        results.Add($"snapshots-{name}", SystemNames.Bfs, unit, value);

    private static Action<BenchmarkSettings, Results> Part(string title, Func<SnapshotSizes, int> steps,
        Action<SnapshotSizes, Results, Action<string>> run) => (settings, results) =>
    {
        if (BfsMount.WhyNot(Project.BfsProgram) is { } obstacle)
        {
            throw new BenchException($"{title}: {obstacle}");
        }
        var sizes = SnapshotSizes.For(settings);
        results.Note($"snapshots: {sizes}.");
        Output.WithProgress(title, steps(sizes), onDone => run(sizes, results, onDone));
    };
}
