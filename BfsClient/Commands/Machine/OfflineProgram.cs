using System.CommandLine;
using System.Diagnostics;
using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Machine;

/// <summary>Runs the replica's program on replicas' directories, since only it knows the drive's format.</summary>
[SupportedOSPlatform("linux")]
internal static class OfflineProgram
{
    public static Option<string> ScratchOption() => new("--scratch")
    {
        Description = "Where a large drive's tables and the copy of a running replica's state are kept meanwhile "
            + "(default: $TMPDIR, or /var/tmp)",
        HelpName = "DIR",
    };

    /// <param name="given">From --scratch.</param>
    public static string Scratch(string? given, string[] replicas)
    {
        if (given is not null)
        {
            RequireOutside(given, replicas);
        }
        return Path.GetFullPath(
            given ?? (Environment.GetEnvironmentVariable("TMPDIR") is { Length: > 0 } usual ? usual : "/var/tmp"));
    }

    /// <summary>Checks a directory that is to be written.</summary>
    public static void RequireOutside(string target, string[] replicas)
    {
        if (!Directory.Exists(target))
        {
            throw UsageError.Of($"there is no directory {target}");
        }
        string resolved = Resolve(target);
        if (replicas.Any(replica => resolved.StartsWith(Resolve(replica), StringComparison.Ordinal)))
        {
            throw UsageError.Of(
                $"{target} is in the replica's directory, which is never written; choose another place");
        }
    }

    public static string[] RequireDistinct(string[] replicas) =>
        replicas.GroupBy(Resolve).FirstOrDefault(same => same.Count() > 1) is { } repeated
            ? throw UsageError.Of($"{repeated.First()} is named twice; name the directories of different replicas")
            : replicas;

    /// <param name="captures">Its standard output is returned instead of shown.</param>
    /// <param name="input">Its standard input; null for this program's.</param>
    public static (int Status, string Output) Run(string[] arguments, bool captures = false, string? input = null)
    {
        string[] program = [.. ProgramFile.Command(Programs.Replica), .. arguments];
        using Process child = Process.Start(new ProcessStartInfo(program[0], program[1..])
        {
            RedirectStandardOutput = captures,
            RedirectStandardInput = input is not null,
            KillOnParentExit = true,
        })!;
        if (input is not null)
        {
            child.StandardInput.Write(input);
            child.StandardInput.Close();
        }
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => child.Kill());
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => child.Kill());
        string output = captures ? child.StandardOutput.ReadToEnd() : "";
        child.WaitForExit();
        return (child.ExitCode, output);
    }

    private static string Resolve(string path) => (SystemFiles.RealPath(path) ?? Path.GetFullPath(path)) + "/";
}
