using System.Diagnostics;

namespace BfsSim;

/// <summary>Runs seeds for the command line. Exit code 0: nothing was violated.</summary>
internal static class SeedRunner
{
    public const string CommonMix = "common";
    private const int ProgressSeconds = 5;

    public static int RunOne(long seed, string? profile, bool trace, TextWriter output)
    {
        using ISimulation simulation = SimProfiles.Create(seed, profile);
        output.WriteLine(simulation.Description);
        if (trace)
        {
            simulation.Trace = output.WriteLine;
        }
        try
        {
            SimResult result = simulation.Run();
            foreach ((string name, long count) in result.Tally.Counts)
            {
                output.WriteLine($"{count,10} {name}");
            }
            output.WriteLine(result);
            return 0;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            output.WriteLine($"seed {seed} FAILED: {e}");
            return 1;
        }
    }

    /// <param name="profile">A name in <see cref="SimProfiles"/>; null for the common mix.</param>
    public static int RunMany(long first, int count, int jobs, string? profile)
    {
        var totals = new RunTotals(_ => profile);
        RunAll(totals, Enumerable.Range(0, count).Select(i => first + i), jobs, () =>
            $"{totals.Seeds:N0} of {count:N0} seeds");
        totals.WriteTable(Console.Out);
        return totals.HasFailed ? 1 : 0;
    }

    /// <summary>One line for each seed, in a fixed order, so that the output of two builds can be compared.</summary>
    /// <param name="profiles">Empty for all.</param>
    public static int PrintHashes(int count, IReadOnlyList<string> profiles, int jobs, TextWriter output)
    {
        bool failed = false;
        foreach (string profile in profiles.Count > 0 ? profiles : [CommonMix, .. SimProfiles.Names])
        {
            var lines = new string[count];
            Parallel.For(0, count, new ParallelOptions { MaxDegreeOfParallelism = jobs }, i =>
                lines[i] = $"{profile} {i + 1} {HashOf(i + 1, profile)}");
            Array.ForEach(lines, output.WriteLine);
        }
        return failed ? 1 : 0;

        string HashOf(long seed, string profile)
        {
            try
            {
                using ISimulation simulation = SimProfiles.Create(seed, profile == CommonMix ? null : profile);
                return $"{simulation.Run().TraceHash:x16}";
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                failed = true;
                return $"FAILED: {e.Message.ReplaceLineEndings(" ")}";
            }
        }
    }

    /// <summary>The common mix and all profiles take turns.</summary>
    /// <param name="jsonPath">Where the summary goes, also while it runs.</param>
    public static int Soak(double minutes, long first, int jobs, string jsonPath)
    {
        string?[] profiles = [null, .. SimProfiles.Names];
        var totals = new RunTotals(seed => profiles[seed % profiles.Length]);
        var clock = Stopwatch.StartNew();
        Console.WriteLine($"seeds from {first}");
        RunAll(totals, SeedsUntil(), jobs, () =>
        {
            totals.WriteJson(jsonPath);
            return $"{clock.Elapsed.TotalMinutes:N1} of {minutes:N1} minutes, {totals.Seeds:N0} seeds";
        });
        totals.WriteJson(jsonPath);
        totals.WriteTable(Console.Out);
        return totals.HasFailed ? 1 : 0;

        IEnumerable<long> SeedsUntil()
        {
            for (long seed = first; clock.Elapsed.TotalMinutes < minutes; seed++)
            {
                yield return seed;
            }
        }
    }

    private static void RunAll(RunTotals totals, IEnumerable<long> seeds, int jobs, Func<string> progress)
    {
        var clock = Stopwatch.StartNew();
        long nextProgress = ProgressSeconds;
        Parallel.ForEach(Partitioned(seeds), new ParallelOptions { MaxDegreeOfParallelism = jobs }, seed =>
        {
            if (totals.Run(seed) is { } failure)
            {
                Console.WriteLine($"seed {seed} FAILED: {failure}");
            }
            long due = Interlocked.Read(ref nextProgress);
            if (clock.Elapsed.TotalSeconds >= due
                && Interlocked.CompareExchange(ref nextProgress, (long)clock.Elapsed.TotalSeconds + ProgressSeconds,
                    due) == due)
            {
                Console.WriteLine($"{progress()}, {totals.Operations:N0} operations, {totals.Failures.Count} failed");
            }
        });
    }

    /// <summary>One seed at a time: they take from a moment to a minute.</summary>
    private static System.Collections.Concurrent.OrderablePartitioner<long> Partitioned(IEnumerable<long> seeds) =>
        System.Collections.Concurrent.Partitioner.Create(seeds,
            System.Collections.Concurrent.EnumerablePartitionerOptions.NoBuffering);
}
