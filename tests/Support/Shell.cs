using System.Diagnostics;

namespace BfsTests;

internal static class Shell
{
    /// <returns>The output of a script that must succeed.</returns>
    public static string Run(string directory, string script)
    {
        using Process process = Process.Start(new ProcessStartInfo("bash", ["-ec", "exec 2>&1; " + script])
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
        })!;
        string output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        Assert.True(process.ExitCode == 0, output);
        return output;
    }
}
