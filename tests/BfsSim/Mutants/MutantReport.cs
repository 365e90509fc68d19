using System.Globalization;
using System.Text.RegularExpressions;

namespace BfsSim.Mutants;

/// <summary>What a seed showed when a protection was gone.</summary>
internal sealed record Finding(long Seed, string Failure);

/// <summary>
/// The page that lists all mutants with the seeds or tests that found them last. It is also where the next run looks
/// for the seeds to try first.
/// </summary>
internal sealed partial class MutantReport
{
    private const string Begin = "<!-- mutants -->", End = "<!-- end of mutants -->";

    private readonly string _path;
    private readonly Dictionary<string, Finding> _findings = [];
    private readonly Dictionary<string, string> _failedTests = [];

    public MutantReport(string sources)
    {
        _path = Path.Combine(sources, "tests", "BfsSim", "Mutants", "findings.md");
        string page = File.ReadAllText(_path);
        foreach (Match row in TestRow().Matches(page))
        {
            _failedTests[row.Groups["name"].Value] = row.Groups["test"].Value;
        }
        foreach (Match row in SeedRow().Matches(page))
        {
            _findings[row.Groups["name"].Value] =
                new Finding(long.Parse(row.Groups["seed"].Value, CultureInfo.InvariantCulture), row.Groups["as"].Value);
        }
    }

    [GeneratedRegex(@"^\| `(?<name>[\w-]+)` \| .* \| `[\w-]+ (?<seed>\d+)`: (?<as>.*) \|$", RegexOptions.Multiline)]
    private static partial Regex SeedRow();

    [GeneratedRegex(@"^\| `(?<name>[\w-]+)` \| .* \| `(?<test>\w+\.\w+)` was seen to fail \|$", RegexOptions.Multiline)]
    private static partial Regex TestRow();

    public int Found => MutantList.All.Count(m => Last(m) is not null || HasFailedTest(m));

    public Finding? Last(Mutant mutant) => mutant.Test is null ? _findings.GetValueOrDefault(mutant.Name) : null;

    /// <summary>Whether a run saw the test fail that the mutant names now.</summary>
    public bool HasFailedTest(Mutant mutant) =>
        _failedTests.TryGetValue(mutant.Name, out string? test) && test == mutant.Test;

    /// <summary>Notes what came of a mutant, and writes the page at once: a run takes long, and may be ended.</summary>
    public void Note(Mutant mutant, Finding? finding)
    {
        _findings.Remove(mutant.Name);
        if (finding is not null)
        {
            _findings[mutant.Name] = finding;
        }
        Write();
    }

    /// <summary>As <see cref="Note"/>, for a mutant that names a test.</summary>
    public void NoteTest(Mutant mutant, bool hasFailed)
    {
        _failedTests.Remove(mutant.Name);
        if (hasFailed)
        {
            _failedTests[mutant.Name] = mutant.Test!;
        }
        Write();
    }

    private void Write()
    {
        string page = File.ReadAllText(_path);
        int from = page.IndexOf(Begin, StringComparison.Ordinal) + Begin.Length;
        int to = page.IndexOf(End, StringComparison.Ordinal);
        File.WriteAllText(_path, $"{page[..from]}\n{Table()}{page[to..]}");
    }

    private string Table()
    {
        var text = new StringWriter();
        int byTests = MutantList.All.Count(HasFailedTest);
        text.Write($"Of {MutantList.All.Count} mutants, seeds found {Found - byTests} and tests {byTests}. ");
        text.Write($"Redundant protections: {MutantList.All.Count(m => m.Survives is not null)}.\n\n");
        text.Write("| mutant | protection that is removed | demanded by | seed and what it violates, or test |\n");
        text.Write("|---|---|---|---|\n");
        foreach (Mutant mutant in MutantList.All)
        {
            text.Write($"| `{mutant.Name}` | {mutant.Protection} | {mutant.Source} | {Evidence(mutant)} |\n");
        }
        return text.ToString();
    }

    private string Evidence(Mutant mutant)
    {
        if (mutant.Test is { } test)
        {
            return HasFailedTest(mutant) ? $"`{test}` was seen to fail" : $"not confirmed: `{test}` should fail";
        }
        if (Last(mutant) is { } finding)
        {
            return $"`{mutant.Profile ?? "all"} {finding.Seed}`: {finding.Failure}";
        }
        return mutant.Survives is { } reason ? $"redundant: {reason}" : "no seed is known, or none was looked for yet";
    }
}
