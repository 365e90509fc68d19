using System.Diagnostics;
using System.Globalization;

namespace BfsSim.Mutants;

/// <summary>
/// Tests the tests: removes one protection after the other and looks whether seeds, or the test that the mutant names,
/// find the violation. A protection that can go without a failure is one that nobody watches over.
/// </summary>
internal sealed class MutantRunner(MutantWorkspace workspace, UnitTests tests, MutantSeeds known, int? seeds,
    int jobs, TextWriter output)
{
    private const int FirstSeed = 1;
    private const int LongestFailure = 100;

    /// <summary>Prints the names that <see cref="Run"/> would try.</summary>
    public static int List(IReadOnlyList<string> only, TextWriter output)
    {
        if (Choose(only, output) is not { } chosen)
        {
            return 2;
        }
        chosen.ForEach(mutant => output.WriteLine(mutant.Name));
        return 0;
    }

    /// <param name="only">Names to run, or none for all that must be found.</param>
    /// <param name="seeds">Instead of the number that each mutant states.</param>
    /// <returns>The exit code: 0 when every mutant compiled, and was found unless it is expected to survive.</returns>
    public static int Run(IReadOnlyList<string> only, int? seeds, int jobs, TextWriter output)
    {
        if (Choose(only, output) is not { } chosen)
        {
            return 2;
        }
        string sources = MutantWorkspace.FindSources();
        string[] named = [.. chosen.Select(m => m.Test).OfType<string>().Distinct()];
        if (MutantWorkspace.MissingBuild(sources, named.Length > 0) is { } advice)
        {
            output.WriteLine(advice);
            return 2;
        }
        using var workspace = new MutantWorkspace(sources, chosen);
        var known = new MutantSeeds(sources);
        var runner = new MutantRunner(workspace, new UnitTests(workspace.Tests, named), known, seeds, jobs, output);
        int unexpected = 0;
        foreach (Mutant mutant in chosen)
        {
            var clock = Stopwatch.StartNew();
            (bool isExpected, string result) = runner.Try(mutant);
            unexpected += isExpected ? 0 : 1;
            output.WriteLine($"{mutant.Name} ({clock.Elapsed.TotalSeconds:F0} s): {result}");
        }
        output.WriteLine($"of {chosen.Count} mutants, {unexpected} survived unexpectedly");
        return unexpected == 0 ? 0 : 1;
    }

    /// <returns>Null if a name is unknown.</returns>
    private static List<Mutant>? Choose(IReadOnlyList<string> only, TextWriter output)
    {
        List<Mutant> chosen =
            [.. MutantList.All.Where(m => only.Count == 0 ? m.Survives is null : only.Contains(m.Name))];
        if (only.FirstOrDefault(name => !chosen.Exists(m => m.Name == name)) is { } unknown)
        {
            output.WriteLine(
                $"no mutant is called {unknown}; there are {string.Join(", ", MutantList.All.Select(m => m.Name))}");
            return null;
        }
        return chosen;
    }

    private (bool IsExpected, string Result) Try(Mutant mutant)
    {
        try
        {
            return mutant.Test is { } test ? TryTest(mutant, test) : TrySeeds(mutant);
        }
        catch (InvalidDataException e)
        {
            return (false, $"DOES NOT COMPILE: {e.Message}");
        }
    }

    private (bool IsExpected, string Result) TryTest(Mutant mutant, string test)
    {
        TestRun whole = tests.WithProtections(test);
        if (whole.Outcome != TestOutcome.Passed)
        {
            return (false, $"NOT TRIED: with all protections in place, {test} {whole}");
        }
        TestRun mutated = workspace.With(mutant, () => tests.Run(test));
        bool hasFailed = mutated.Outcome is TestOutcome.Failed or TestOutcome.TimedOut;
        return (hasFailed, hasFailed ? $"{test} {mutated}" : $"SURVIVED: {test} {mutated}");
    }

    /// <summary>Seeks a seed that fails without the protection, and not with it; first the one that did last.</summary>
    private (bool IsExpected, string Result) TrySeeds(Mutant mutant)
    {
        Finding? finding = workspace.With(mutant,
            () => known.Last(mutant) is { } last && Hunt(mutant, last, last + 1) is { } again
                ? again : Hunt(mutant, FirstSeed, FirstSeed + (seeds ?? mutant.Seeds)));
        known.Note(mutant, finding);
        return finding is null ? (mutant.Survives is not null, "SURVIVED")
            : (true, $"seed {finding.Seed}: {finding.Failure}");
    }

    private Finding? Hunt(Mutant mutant, long first, long end)
    {
        while (first < end && FirstFailure(mutant, first, end) is { } found)
        {
            if (FailureWithProtection(mutant, found.Seed) is not { } failure)
            {
                return found;
            }
            output.WriteLine($"seed {found.Seed} fails with all protections in place: {failure}");
            first = found.Seed + 1;
        }
        return null;
    }

    private static string? FailureWithProtection(Mutant mutant, long seed) => mutant.SoakFaults is { } faults
        ? SoakHunt.FailureOf(seed, faults, AppContext.BaseDirectory)
        : SeedHunt.FailureOf(seed, mutant.Profile, !mutant.Stops);

    /// <summary>The first seed that fails with what was built last.</summary>
    private Finding? FirstFailure(Mutant mutant, long first, long end) => mutant.SoakFaults is { } faults
        ? FirstFailureInSoak(faults, first, end) : FirstFailureInSimulator(mutant, first, end);

    private Finding? FirstFailureInSoak(string faults, long first, long end)
    {
        for (long seed = first; seed < end; seed++)
        {
            output.WriteLine($"soaking with seed {seed} and the faults {faults}");
            if (SoakHunt.FailureOf(seed, faults, workspace.Programs) is { } failure)
            {
                return new Finding(seed, Shorten(failure));
            }
        }
        return null;
    }

    private Finding? FirstFailureInSimulator(Mutant mutant, long first, long end)
    {
        (int? code, string text) =
            workspace.Simulate(["seeds", Text(first), Text(end - first), "--jobs", Text(jobs), "--until-failure",
            .. mutant.Profile is { } profile ? ["--profile", profile] : Array.Empty<string>(), .. mutant.Stops
                ? Array.Empty<string>() : ["--safety"]]);
        int at = text.IndexOf(SeedHunt.Found, StringComparison.Ordinal);
        if (at < 0)
        {
            return code == 0 ? null : throw new InvalidOperationException($"the simulator ended with {code}: {text}");
        }
        string line = text[(at + SeedHunt.Found.Length)..].Split('\n')[0];
        int colon = line.IndexOf(':', StringComparison.Ordinal);
        return new Finding(long.Parse(line[..colon], CultureInfo.InvariantCulture),
            Shorten(line[(colon + 1)..].Trim()));
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>Fit for a cell of a table.</summary>
    private static string Shorten(string failure)
    {
        string text = failure.Replace('|', '/');
        return text.Length <= LongestFailure ? text : text[..LongestFailure] + "...";
    }
}
