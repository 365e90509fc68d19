using System.Diagnostics;

namespace BfsSim.Mutants;

/// <summary>Runs the <c>dotnet</c> command.</summary>
internal static class Dotnet
{
    /// <returns>The exit code, or null if the process was killed at the time limit, and the standard output.</returns>
    public static (int? Code, string Output) Run(string directory, IEnumerable<string> arguments,
        TimeSpan? limit = null)
    {
        var start = new ProcessStartInfo("dotnet", arguments)
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
        };
        // These processes are short, and spend much of their time in the JIT, which W^X slows down.
        start.Environment["DOTNET_EnableWriteXorExecute"] = "0";
        using Process process = Process.Start(start)!;
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        if (process.WaitForExit(limit ?? Timeout.InfiniteTimeSpan))
        {
            return (process.ExitCode, output.Result);
        }
        process.Kill(entireProcessTree: true);
        process.WaitForExit();
        return (null, "");
    }
}
