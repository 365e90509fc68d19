using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using BfsClient.Admin.Terminal;
using BfsClient.Windows;
using BfsCore.Hosting.Recovery;

namespace BfsClient.Admin.Machine;

/// <summary>Where our programs are, and how one is started so that it lives on by itself.</summary>
internal static class Programs
{
    /// <summary>
    /// Names the directory of the replica's program when it is neither with this one nor in the source tree.
    /// </summary>
    private const string ReplicaVariable = "BFS_REPLICA";

    private const string Name = "bfs";

    /// <summary>The command line that runs this program with other arguments.</summary>
    public static IReadOnlyList<string> Self =>
        Path.GetFileNameWithoutExtension(Environment.ProcessPath) == Name
            ? [Environment.ProcessPath!] : Command(Path.Combine(AppContext.BaseDirectory, Name + ".dll"));

    /// <summary>
    /// The directory with the replica's program as it was built, from which it is installed for each replica.
    /// </summary>
    [SupportedOSPlatform("linux")]
    public static string ReplicaSource
    {
        get
        {
            string here = AppContext.BaseDirectory.TrimEnd(Path.DirectorySeparatorChar);
            // In the source tree: BfsClient/bin/Release/net10.0 and BfsReplica/bin/Release/net10.0.
            string framework = Path.GetFileName(here);
            string configuration = Path.GetFileName(Path.GetDirectoryName(here) ?? "");
            string inTree =
                Path.GetFullPath(Path.Combine(here, "../../../..", "BfsReplica", "bin", configuration, framework));
            string[] candidates = Environment.GetEnvironmentVariable(ReplicaVariable) is { Length: > 0 } named
                ? [named] : [here, Path.Combine(here, "replica"), inTree];
            return Array.Find(candidates, c => File.Exists(Path.Combine(c, InstalledProgram.EntryFile)))
                ?? throw new CommandException(
                    $"{InstalledProgram.EntryFile} is not in {string.Join(" nor in ", candidates)}; build the project "
                    + $"(dotnet build -c Release), or name its directory in {ReplicaVariable}");
        }
    }

    /// <summary>The command line that runs a .NET assembly.</summary>
    public static string[] Command(string program)
    {
        string? process = Environment.ProcessPath;
        // As a .NET tool this process has an executable of its own; the runtime is in shared/NAME/VERSION.
        string beside = Path.GetFullPath(Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "../../..", "dotnet"));
        return [Path.GetFileNameWithoutExtension(process) == "dotnet" ? process!
            : File.Exists(beside) ? beside : "dotnet", program];
    }

    /// <summary>Runs a program of the system to its end.</summary>
    /// <returns>What it says.</returns>
    /// <exception cref="CommandException">It fails; the message is its own.</exception>
    public static string Output(string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process process = Process.Start(start)!;
        string output = process.StandardOutput.ReadToEnd().Trim(), error = process.StandardError.ReadToEnd().Trim();
        process.WaitForExit();
        return process.ExitCode == 0 ? output : throw new CommandException(error);
    }

    /// <summary>The user whom a file belongs to: by name, or by number if the system has no name for it.</summary>
    public static string OwnerOf(string path)
    {
        string[] owner = Output("stat", "--dereference", "-c", "%U %u", "--", path).Split(' ');
        return owner[0] == "UNKNOWN" ? owner[1] : owner[0];
    }

    /// <summary>
    /// Starts a program in a session of its own, so that neither the terminal's end nor Ctrl-C reaches it.
    /// </summary>
    /// <param name="log">Receives its error output, and its output too unless that is piped.</param>
    /// <param name="pipeOutput">Its output is for the caller to read.</param>
    /// <param name="waitsMostly">
    /// It has little to do, and starts a third sooner when the runtime does not begin to optimise methods meanwhile.
    /// </param>
    public static Process StartDetached(IEnumerable<string> command, string log, bool pipeOutput,
        bool waitsMostly = false)
    {
        if (OperatingSystem.IsWindows())
        {
            HandleInheritance.Disable();
            // It opens its log itself, and has a console of its own, which nobody sees.
            return Process.Start(new ProcessStartInfo(command.First(), command.Skip(1))
            {
                // All three or none: Windows would pass the numbers of the others, which the child does not have.
                RedirectStandardInput = pipeOutput,
                RedirectStandardOutput = pipeOutput,
                RedirectStandardError = pipeOutput,
                CreateNoWindow = true,
                // A working directory cannot be deleted or renamed.
                WorkingDirectory = Environment.SystemDirectory,
            }) ?? throw new CommandException($"cannot start {command.First()}");
        }
        // setsid does not fork here, since a new process leads no group: the process is the one that was started.
        string detach = OperatingSystem.IsLinux() && Automounter.StartedThisProcess() ? "" : "setsid";
        string script = $"log=$1; shift; exec {detach} \"$@\" </dev/null "
            + (pipeOutput ? "2>>\"$log\"" : ">>\"$log\" 2>&1");
        var start = new ProcessStartInfo("/bin/sh") { RedirectStandardOutput = pipeOutput, WorkingDirectory = "/" };
        // The runtime's diagnostics socket and debugger pipes let any process of the user read memory and load code.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        if (waitsMostly)
        {
            start.Environment["DOTNET_TieredCompilation"] = "0";
        }
        foreach (string argument in (string[])["-c", script, "sh", log, .. command])
        {
            start.ArgumentList.Add(argument);
        }
        return Process.Start(start) ?? throw new CommandException("cannot start /bin/sh");
    }
}
