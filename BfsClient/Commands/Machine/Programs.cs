using System.Diagnostics;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Windows;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Machine;

/// <summary>Locates BFS's programs, and runs programs as children or as daemons.</summary>
internal static class Programs
{
    /// <summary>
    /// Names the directory of the replica program if it is neither beside this one nor in the source tree.
    /// </summary>
    private const string ReplicaVariable = "BFS_REPLICA";

    private const string Name = "bfs";

    /// <summary>
    /// The command line that runs this program with other arguments. A package has a program for each kind of
    /// processor, and a script above them that chooses, which still works after the machine has changed.
    /// </summary>
    public static IReadOnlyList<string> Self
    {
        get
        {
            string above = Path.GetFullPath(Path.Combine(AppContext.BaseDirectory, ".."));
            if (File.Exists(Path.Combine(above, "processor-level")))
            {
                return [Path.Combine(above, Name)];
            }
            return Path.GetFileNameWithoutExtension(Environment.ProcessPath) == Name
                ? [Environment.ProcessPath!]
                : ProgramFile.Command(Path.Combine(AppContext.BaseDirectory, Name + ".dll"));
        }
    }

    /// <summary>The replica program's file. Each replica's copy is installed from its directory.</summary>
    [SupportedOSPlatform("linux")]
    public static string Replica
    {
        get
        {
            const string Program = InstalledProgram.Name;
            string here = AppContext.BaseDirectory.TrimEnd(Path.DirectorySeparatorChar);
            // In the source tree: BfsClient/bin/Release/net11.0 and BfsReplica/bin/Release/net11.0.
            string framework = Path.GetFileName(here);
            string configuration = Path.GetFileName(Path.GetDirectoryName(here) ?? "");
            string inTree =
                Path.GetFullPath(Path.Combine(here, "../../../..", Program, "bin", configuration, framework));
            string[] candidates = Environment.GetEnvironmentVariable(ReplicaVariable) is { Length: > 0 } named
                ? [named] : [here, Path.Combine(here, "replica"), inTree];
            foreach (string directory in candidates)
            {
                if (ProgramFile.Find(directory, Program) is { } file)
                {
                    return Path.Combine(directory, file);
                }
            }
            throw new CommandException($"{Program} is not in {string.Join(" nor in ", candidates)}; build the project "
                + $"(dotnet build -c Release), or name its directory in {ReplicaVariable}");
        }
    }

    /// <summary>Runs a system program and waits for it to exit.</summary>
    /// <returns>Its standard output.</returns>
    /// <exception cref="CommandException">It has failed; the message is its standard error.</exception>
    public static string Output(string program, params string[] arguments)
    {
        ProcessTextOutput result = Process.RunAndCaptureText(program, arguments);
        return result.ExitStatus.ExitCode == 0 ? result.StandardOutput.Trim()
            : throw new CommandException(result.StandardError.Trim());
    }

    /// <summary>Starts a program in its own session, out of reach of SIGHUP and Ctrl-C.</summary>
    /// <param name="log">Receives its standard error, and its standard output unless that is piped.</param>
    /// <param name="pipeOutput">The caller reads its standard output.</param>
    public static Process StartDetached(IEnumerable<string> command, string log, bool pipeOutput)
    {
        if (OperatingSystem.IsWindows())
        {
            HandleInheritance.Disable();
            // The child opens its log itself, and gets a hidden console.
            return Process.Start(new ProcessStartInfo(command.First(), command.Skip(1))
            {
                // All three or none: otherwise the child gets handle values that are invalid for it.
                RedirectStandardInput = pipeOutput,
                RedirectStandardOutput = pipeOutput,
                RedirectStandardError = pipeOutput,
                CreateNoWindow = true,
                // A working directory cannot be deleted or renamed.
                WorkingDirectory = Environment.SystemDirectory,
            }) ?? throw new CommandException($"cannot start {command.First()}");
        }
        // setsid does not fork, since the child is no group leader: the program keeps the child's pid.
        string detach = OperatingSystem.IsLinux() && Automounter.StartedThisProcess() ? "" : "setsid";
        string script = $"log=$1; shift; exec {detach} \"$@\" </dev/null "
            + (pipeOutput ? "2>>\"$log\"" : ">>\"$log\" 2>&1");
        var start = new ProcessStartInfo("/bin/sh", ["-c", script, "sh", log, .. command])
        {
            RedirectStandardOutput = pipeOutput,
            WorkingDirectory = "/",
        };
        // The runtime's diagnostics socket and debugger pipes let any process of the user read memory and load code.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        return Process.Start(start) ?? throw new CommandException("cannot start /bin/sh");
    }
}
