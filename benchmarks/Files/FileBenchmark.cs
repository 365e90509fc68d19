namespace BfsBench;

/// <summary>
/// Runs workloads on file systems in turns. In each run, every system is started, warmed up, measured and stopped;
/// every second run reverses the order, so each system is first equally often. BFS and its baselines run at the same
/// time and alternate within each workload, because the machine's speed drifts from minute to minute.
/// </summary>
internal static class FileBenchmark
{
    /// <param name="candidates">Null for the <see cref="SystemCatalog"/>.</param>
    public static void Run(string title, IReadOnlyList<IFileWorkload> workloads, int runs, BenchmarkSettings settings,
        Results results, IEnumerable<IFileSystemUnderTest>? candidates = null)
    {
        List<IFileWorkload> usable = [.. workloads.Where(w => IsUsable(w, results))];
        if (usable.Count == 0)
        {
            return;
        }
        IReadOnlyList<IFileSystemUnderTest> systems = SystemCatalog.Usable((candidates
            ?? SystemCatalog.All(settings.Quick, settings.EarlierRoot))
            .Where(s => usable.Any(w => TakesPart(s.Name, w, run: 0, settings))), settings, results);
        usable.ForEach(w => results.Note(w.Description));
        var failed = new HashSet<string>();
        (int Run, IFileSystemUnderTest[] Systems)[] turns = [.. Turns(systems, s => s.Name, runs).Where(t => t.Run == 0
            || !settings.Quick || t.Systems.Any(s => IsClose(s.Name)))];
        int steps = turns.Sum(t => t.Systems.Sum(s => 1 + usable.Count(w => TakesPart(s.Name, w, t.Run, settings))));
        Output.WithProgress(title, steps, onDone =>
        {
            foreach ((int run, IFileSystemUnderTest[] together) in turns)
            {
                string names = string.Join(" and ", together.Select(s => s.Name).Order(StringComparer.Ordinal));
                if (!failed.Contains(names)
                    && Turn(together, run, usable, settings, results, onDone) is { } problem)
                {
                    failed.Add(names);
                    results.Failed($"{title} on {names} failed: {problem}");
                }
                results.Keep();
            }
        });
    }

    /// <summary>The turns of each run. The systems of one turn run at the same time.</summary>
    public static IEnumerable<(int Run, T[] Systems)> Turns<T>(IReadOnlyList<T> systems, Func<T, string> name, int runs)
    {
        T[][] turns = [.. systems.GroupBy(s => RunsBesideBfs(name(s)) ? SystemNames.Bfs : name(s))
            .Select(g => g.ToArray())];
        return Enumerable.Range(0, runs).SelectMany(run => run % 2 == 0
            ? turns.Select(turn => (run, turn))
            : turns.Reverse().Select(turn => (run, turn.Reverse().ToArray())));
    }

    private static bool RunsBesideBfs(string system) =>
        system is SystemNames.BfsNoRings or SystemNames.NoRep or SystemNames.PassThrough or SystemNames.Local
            or SystemNames.BfsEarlier or SystemNames.BfsLoopback
            or SystemNames.CrashOnly or SystemNames.BfsMemory or SystemNames.CrashOnlyMemory
            or SystemNames.SyncVotes or SystemNames.BfsSlowDisk or SystemNames.SyncVotesSlowDisk
        || SystemNames.OnRequest.Contains(system) || SystemNames.Private.Contains(system);

    /// <summary>These systems are close in speed. For the others, one turn is enough in quick runs.</summary>
    private static bool IsClose(string system) => system is SystemNames.Bfs or SystemNames.NoRep;

    /// <summary>
    /// MooseFS takes part only in the tree workload. CephFS takes part in those with much data, unless it is named.
    /// </summary>
    private static bool TakesPart(string system, IFileWorkload workload, int run, BenchmarkSettings settings) =>
        workload.TakesPart(system, run) && (system != SystemNames.MooseFs || workload is TreeOfFiles)
        && (system != SystemNames.CephFs || settings.Systems is not null
            || workload is SequentialFiles or FioJobs or RealTree or LossyLinks);

    private static bool IsUsable(IFileWorkload workload, Results results)
    {
        if (workload.WhyNot() is not { } reason)
        {
            return true;
        }
        string note = $"{workload.Name} was left out: {reason}";
        Output.Warn(note);
        results.Note(note);
        return false;
    }

    /// <returns>What went wrong, or null.</returns>
    private static string? Turn(IFileSystemUnderTest[] systems, int run, List<IFileWorkload> workloads,
        BenchmarkSettings settings, Results results, Action<string> onDone)
    {
        try
        {
            OnAll(systems, [], roots =>
            {
                Array.ForEach(roots, r => onDone($"{r.System} has started"));
                foreach (IFileWorkload workload in workloads)
                {
                    Measure(workload, [.. roots.Where(r => TakesPart(r.System, workload, run, settings))],
                        settings.Rounds, results, onDone);
                    results.Keep();
                }
                Array.ForEach(systems, s => s.Report(results));
            });
            return null;
        }
        catch (Exception e) when (e is IOException or BenchException or UnauthorizedAccessException)
        {
            return e.Message;
        }
    }

    /// <summary>
    /// Starts the systems in order, does the work while all are running, and stops each even after a failure.
    /// </summary>
    /// <param name="started">The systems that are already running.</param>
    internal static void OnAll(IFileSystemUnderTest[] systems, Place[] started, Action<Place[]> work)
    {
        if (started.Length == systems.Length)
        {
            work(started);
            return;
        }
        using IFileSystemUnderTest system = systems[started.Length];
        OnAll(systems, [.. started, new Place(system.Name, system.Start(), system.Remount, system)], work);
    }

    private static void Measure(IFileWorkload workload, Place[] roots, int? rounds, Results results,
        Action<string> onDone)
    {
        if (roots.Length == 0)
        {
            return;
        }
        Place[] places = [.. roots.Select(r => r with { Directory = Path.Combine(r.Directory, workload.Name) })];
        foreach (Place place in places)
        {
            string warm = place.Directory + "-warm";
            Directory.CreateDirectory(warm);
            workload.WarmUp(warm);
            Directory.Delete(warm, recursive: true);
            Directory.CreateDirectory(place.Directory);
        }
        int roundCount = places.Length > 1 ? workload.Rounds : 1;
        // A workload with a single round may leave files behind, so it cannot be repeated.
        if (rounds is { } wanted && workload.Rounds != 1)
        {
            roundCount = wanted;
        }
        workload.Run(places, roundCount, results);
        foreach (Place place in places)
        {
            Directory.Delete(place.Directory, recursive: true);
            onDone($"{workload.Name} on {place.System}");
        }
    }
}
