using System.Diagnostics;
using System.Runtime.InteropServices;
using BfsSoak.Machines;

namespace BfsSoak;

/// <summary>
/// Runs the soak in a child process and cleans up after it. As root the child gets mount, network and PID namespaces
/// of its own, so that whatever it starts or mounts ends with it.
/// </summary>
internal static class Sandbox
{
    /// <summary>In the run's directory; tells the child to end.</summary>
    public const string InterruptFile = "interrupt";

    private static readonly string[] s_unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child",
        "--mount-proc"];

    /// <summary>The words that start this program.</summary>
    public static string[] Self => ["dotnet", typeof(Sandbox).Assembly.Location];

    public static int Run(SoakOptions options, string[] arguments)
    {
        // The real path, as the mount table has it; open to the guests' user.
        string scratch = Command.Must("realpath", Directory.CreateTempSubdirectory("bfs-soak-").FullName);
        Command.Must("chmod", "711", scratch);
        using IDisposable signals = OnInterrupt(scratch);
        try
        {
            // The shell is process 1 and reaps orphans. Shared mounts let an unmount reach the machines' namespaces.
            string[] words = CanIsolate()
                ? ["setpriv", "--pdeathsig", "KILL", .. s_unshare, "bash", "-c",
                    "umask 022; mount --make-rshared / && \"$@\"; exit $?", "soak", .. Self, "--isolated"]
                : Self;
            // With diagnostics, each .NET process that is killed leaves three files in the temporary directory.
            using var child = Process.Start("env", [Marker(scratch), "DOTNET_EnableDiagnostics=0", .. words,
                .. arguments, "--seed", $"{options.Seed}", "--scratch", scratch]);
            child.WaitForExit();
            return child.ExitCode;
        }
        finally
        {
            CleanUp(scratch);
        }
    }

    /// <summary>Turns SIGINT, SIGTERM and SIGHUP into <see cref="InterruptFile"/>.</summary>
    public static IDisposable OnInterrupt(string scratch) => new Registrations([.. new[]
    {
        PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGHUP,
    }.Select(signal => PosixSignalRegistration.Create(signal, context =>
    {
        context.Cancel = true;
        Posix.Abandon(Posix.Open(Path.Combine(scratch, InterruptFile), Posix.WriteOnly | Posix.Create));
    }))]);

    private static string Marker(string scratch) => $"BFS_SOAK_RUN={scratch}";

    private static bool CanIsolate() => Posix.User == 0 && Command.Exists("setpriv") && Command.Exists("nsenter")
        && !Command.Run([.. s_unshare, "sh", "-ec",
            "ip link add name switch type bridge; ip link add name one type veth peer name other"]).Failed;

    /// <summary>Without namespaces, processes and mounts outlive the child.</summary>
    private static void CleanUp(string scratch)
    {
        for (Func<bool> late = Command.Deadline(); Command.ProcessesWith(Marker(scratch)) is [_, ..] left && !late();)
        {
            Array.ForEach(left, pid => Posix.Signal(pid, Posix.Kill));
            Thread.Sleep(50);
        }
        foreach (string line in File.ReadAllLines("/proc/self/mounts"))
        {
            string mountPoint = line.Split(' ')[1].Replace("\\040", " ");
            if (mountPoint.StartsWith(scratch + "/", StringComparison.Ordinal))
            {
                Command.Detach(mountPoint);
            }
        }
        Command.Must("rm", "-rf", "--one-file-system", scratch);
    }

    private sealed class Registrations(PosixSignalRegistration[] all) : IDisposable
    {
        public void Dispose() => Array.ForEach(all, registration => registration.Dispose());
    }
}
