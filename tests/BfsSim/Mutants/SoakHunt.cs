using System.Diagnostics;
using System.Globalization;

namespace BfsSim.Mutants;

/// <summary>Runs the soak (docs/internals/soak.md), for protections in code that the simulator does not run.</summary>
internal static class SoakHunt
{
    public const string Profile = "soak";

    private const string Episodes = "6";

    /// <param name="build">A directory with the command and the replica's program.</param>
    /// <returns>Null if it passes.</returns>
    public static string? FailureOf(long seed, string faults, string build)
    {
        string number = seed.ToString(CultureInfo.InvariantCulture), failed = $"FAILED with seed {number}: ";
        var start = new ProcessStartInfo(Path.Combine(MutantWorkspace.FindSources(), "scripts", "soak.sh"),
            ["--seed", number, "--episodes", Episodes, "--faults", faults, "--size", "512M",
                "--bfs", Path.Combine(build, "bfs.dll")])
        {
            RedirectStandardOutput = true,
        };
        using Process soak = Process.Start(start)!;
        string output = soak.StandardOutput.ReadToEnd();
        soak.WaitForExit();
        string? verdict = Array.Find(output.Split('\n'), line => line.StartsWith(failed, StringComparison.Ordinal));
        return soak.ExitCode == 0 ? null : verdict?[failed.Length..]
            ?? throw new InvalidOperationException($"the soak ended with {soak.ExitCode}: {output}");
    }
}
