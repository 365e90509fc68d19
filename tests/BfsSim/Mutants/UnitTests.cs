using System.Text.RegularExpressions;

namespace BfsSim.Mutants;

internal enum TestOutcome
{
    Passed,
    Failed,
    TimedOut,

    /// <summary>No test has the name, it was skipped, or the program ended without a summary.</summary>
    NotRun,
}

/// <param name="Detail">The first line of a failure's message, or the last line of a program that ran no test.</param>
internal sealed record TestRun(TestOutcome Outcome, string Detail = "")
{
    public override string ToString() => Outcome switch
    {
        TestOutcome.Passed => "passes",
        TestOutcome.Failed => $"fails: {Detail}",
        TestOutcome.TimedOut => "exceeds the time limit",
        _ => $"did not run: {Detail}",
    };
}

/// <summary>Runs tests of BfsTests, each named as "ClassName.Method_name".</summary>
/// <param name="directory">A copy of the built tests.</param>
/// <param name="named">All tests that will be asked for.</param>
internal sealed partial class UnitTests(string directory, string[] named)
{
    public const string Program = "BfsTests.dll";

    /// <summary>Generous, because a test that only waits for a busy processor must not count as failed.</summary>
    private static readonly TimeSpan _limitPerTest = TimeSpan.FromMinutes(5);

    private TestRun? _together;

    /// <summary>
    /// The result with the unmutated libraries, which must be in place. Starting the program costs more than most tests
    /// do, so all named tests first run together, and one by one only if that fails.
    /// </summary>
    public TestRun WithProtections(string test)
    {
        _together ??= Run(named);
        return _together.Outcome == TestOutcome.Passed || named.Length == 1 ? _together : Run(test);
    }

    public TestRun Run(params string[] tests)
    {
        (int? code, string output) = Dotnet.Run(directory,
            [Program, "-noColor", "-stopOnFail", .. tests.SelectMany(test => new[] { "-method", $"*.{test}" })],
            _limitPerTest * tests.Length);
        return code is null ? new TestRun(TestOutcome.TimedOut) : Parse(output);
    }

    public static TestRun Parse(string output)
    {
        if (Failure().Match(output) is { Success: true } failure)
        {
            return new TestRun(TestOutcome.Failed, failure.Groups["message"].Value.Trim());
        }
        return AllPassed().IsMatch(output) ? new TestRun(TestOutcome.Passed)
            : new TestRun(TestOutcome.NotRun, output.TrimEnd().Split('\n')[^1].Trim());
    }

    [GeneratedRegex(@" \[FAIL\]\n(?<message>.*)")]
    private static partial Regex Failure();

    [GeneratedRegex(@"Total: [1-9]\d*, Errors: 0, Failed: 0, Skipped: 0, Not Run: 0")]
    private static partial Regex AllPassed();
}
