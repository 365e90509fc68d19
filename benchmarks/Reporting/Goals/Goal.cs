using System.Globalization;

namespace BfsBench;

/// <summary>A performance target.</summary>
/// <param name="What">What is measured, and relative to what.</param>
/// <param name="Thesis">The thesis's result; empty if it has none.</param>
/// <param name="Asked">The target value.</param>
/// <param name="AtLeast">Whether higher is better.</param>
/// <param name="Measure">Finds the value in a run's figures; null if the run did not measure it.</param>
internal sealed record Goal(string What, string Thesis, double Asked, bool AtLeast, Func<RunFigures, double?> Measure)
{
    /// <summary>
    /// The value if BFS's only overhead over NO-REP were datagrams and digests, from the same run; null if unknown.
    /// This is not a strict bound, because it is itself measured with BFS's transport and event loop.
    /// </summary>
    public Func<RunFigures, double?> DatagramsAlone { get; init; } = _ => null;

    /// <summary>The factor by which a value beats the target; 1 just meets it.</summary>
    public double Better(double value) => AtLeast ? value / Asked : Asked / value;

    public bool IsReached(double value) => Better(value) >= 1;

    public string AskedText => (AtLeast ? "≥ " : "≤ ") + Asked.ToString("#,0.##", CultureInfo.InvariantCulture);
}

/// <summary>The figures of one run, by name.</summary>
/// <param name="Name">What to call the run.</param>
internal sealed record RunFigures(string Name, IReadOnlyList<Figure> Figures)
{
    public double? Value(string benchmark, string system = SystemNames.Bfs) => Find(benchmark, system)?.Value;

    /// <summary>BFS over NO-REP.</summary>
    public double? OverNoRep(string benchmark) => Find(benchmark, SystemNames.Bfs)?.OverNoRep;

    /// <summary>BFS over another system.</summary>
    public double? Over(string system, string benchmark) => Value(benchmark) / Value(benchmark, system);

    /// <summary>Another system's time over that of BFS.</summary>
    public double? TimesFasterThan(string system, string benchmark) => Value(benchmark, system) / Value(benchmark);

    /// <summary>
    /// The extra microseconds that an operation's datagrams take over NO-REP's, between echo servers.
    /// </summary>
    /// <param name="echo"><c>model-echo</c> or <c>model-echo-ordered</c>.</param>
    public double? MoreDatagramsMicros(string echo) => Value(echo) - Value(echo, SystemNames.NoRep);

    /// <summary>What a digest takes, microseconds.</summary>
    public double? DigestMicros(double kilobytes) =>
        Value("model-digest-fixed") + (kilobytes * Value("model-digest-per-kilobyte"));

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

    private Figure? Find(string benchmark, string system) =>
        Figures.FirstOrDefault(f => f.Benchmark == benchmark && f.System == system);
}
