using System.Diagnostics;
using System.Globalization;

namespace BfsSim.Mutants;

/// <summary>
/// Tests the tests: removes one protection after the other and looks whether seeds find the violation. A protection
/// that can go without a seed that fails is one that nobody watches over.
/// </summary>
internal sealed class MutantRunner(MutantWorkspace workspace, MutantReport report, int? seeds, int jobs,
    TextWriter output)
{
    private const int FirstSeed = 1;
    private const int LongestFailure = 100;

    /// <param name="only">Names to run, or none for all that must be found.</param>
    /// <param name="seeds">Instead of the number that each mutant states.</param>
    /// <returns>The exit code: 0 when every mutant was found that is not expected to survive.</returns>
    public static int Run(IReadOnlyList<string> only, int? seeds, int jobs, TextWriter output)
    {
        List<Mutant> chosen =
            [.. MutantList.All.Where(m => only.Count == 0 ? m.Survives is null : only.Contains(m.Name))];
        if (only.FirstOrDefault(name => !chosen.Exists(m => m.Name == name)) is { } unknown)
        {
            output.WriteLine(
                $"no mutant is called {unknown}; there are {string.Join(", ", MutantList.All.Select(m => m.Name))}");
            return 2;
        }
        string sources = MutantWorkspace.FindSources();
        using var workspace = new MutantWorkspace(sources);
        var report = new MutantReport(Path.Combine(sources, "tests", "BfsSim", "Mutants", "findings.md"));
        var runner = new MutantRunner(workspace, report, seeds, jobs, output);
        int unexpected = 0;
        foreach (Mutant mutant in chosen)
        {
            var clock = Stopwatch.StartNew();
            Finding? finding = runner.Find(mutant);
            report.Note(mutant, finding);
            unexpected += finding is null && mutant.Survives is null ? 1 : 0;
            string result = finding is null ? "SURVIVED" : $"seed {finding.Seed}: {finding.Failure}";
            output.WriteLine($"{mutant.Name} ({clock.Elapsed.TotalSeconds:F0} s): {result}");
        }
        output.WriteLine($"{report.Found} of {MutantList.All.Count} found; of the {chosen.Count} that were run, "
            + $"{unexpected} survived unexpectedly");
        return unexpected == 0 ? 0 : 1;
    }

    /// <summary>A seed that fails without the protection, and not with it; first the one that did so last.</summary>
    private Finding? Find(Mutant mutant)
    {
        workspace.Build(mutant);
        try
        {
            return report.Last(mutant) is { } last && Hunt(mutant, last.Seed, last.Seed + 1) is { } again
                ? again : Hunt(mutant, FirstSeed, FirstSeed + (seeds ?? mutant.Seeds));
        }
        finally
        {
            workspace.Restore(mutant);
        }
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
        (int code, string text) =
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
