namespace BfsBench;

/// <summary>The figures of one run.</summary>
internal sealed record RunFigures(string Name, IReadOnlyList<Figure> Figures)
{
    /// <summary>
    /// Merges several runs. All figures of one kind come from a single run, because they are compared with each other:
    /// the first of the runs that have the most of them.
    /// </summary>
    public static Figure[] Together(IReadOnlyList<RunFigures> runs)
    {
        Dictionary<string, RunFigures> chosen = runs.SelectMany(r => r.Figures.Select(KindOf)).Distinct()
            .ToDictionary(kind => kind, kind => runs.MaxBy(r => r.CountOf(kind))!);
        return [.. runs.SelectMany(run => run.Figures.Where(f => chosen[KindOf(f)] == run))];
    }

    private int CountOf(string kind) => Figures.Count(f => KindOf(f) == kind);

    /// <summary>The first word of a name: latency, growth, andrew.</summary>
    private static string KindOf(Figure figure) => figure.Benchmark.Split('-')[0];
}
