using System.Collections.Concurrent;
using System.Diagnostics;

namespace BfsSoak.Machines;

/// <param name="Output">The end of its standard output and standard error.</param>
internal sealed record Outcome(bool Failed, string Output);

/// <summary>Runs programs.</summary>
internal static class Command
{
    private const int KeptLines = 300;
    private const int PollMillis = 200;

    /// <summary>Starts a program, and passes on each line of its output.</summary>
    public static Process Start(string[] words, Action<string> onLine) => Start(words, onLine, out _);

    public static Outcome Run(params string[] words) => Run(words, Deadline());

    /// <param name="giveUp">Polled; the program is killed when it says so.</param>
    public static Outcome Run(string[] words, Func<bool> giveUp)
    {
        var lines = new ConcurrentQueue<string>();
        using Process process = Start(words, lines.Enqueue, out Thread[] readers);
        process.StandardInput.Close();
        while (!process.WaitForExit(PollMillis))
        {
            if (giveUp())
            {
                process.Kill(entireProcessTree: true);
                return new Outcome(Failed: true, string.Join('\n', [.. lines.TakeLast(KeptLines), "(killed)"]));
            }
        }
        // Bounded, as a process that it left behind may hold the pipes.
        Array.ForEach(readers, reader => reader.Join(TimeSpan.FromSeconds(10)));
        return new Outcome(process.ExitCode != 0, string.Join('\n', lines.TakeLast(KeptLines)));
    }

    public static string Must(params string[] words) => Run(words) is var outcome && outcome.Failed
        ? throw new SoakFailure($"{string.Join(' ', words)} failed: {outcome.Output}") : outcome.Output;

    /// <summary>A condition that becomes true when <see cref="BfsSoak.Run.Timeout"/> has passed.</summary>
    public static Func<bool> Deadline()
    {
        var watch = Stopwatch.StartNew();
        return () => watch.Elapsed > BfsSoak.Run.Timeout;
    }

    public static bool Exists(string program) => !Run("sh", "-c", "command -v \"$0\"", program).Failed;

    /// <summary>Removes a FUSE mount, if there is one, without asking its relay, which may be a zombie.</summary>
    public static void Detach(string mountPoint) => Run(Posix.User == 0
        ? ["umount", "--lazy", "--force", "--no-canonicalize", "--internal-only", mountPoint]
        : ["fusermount3", "-u", "-z", mountPoint]);

    /// <summary>
    /// The processes that were started with "NAME=VALUE" in their environment, and their descendants.
    /// </summary>
    public static int[] ProcessesWith(string variable) => [.. Directory.GetDirectories("/proc")
        .Select(path => int.TryParse(Path.GetFileName(path), out int pid) ? pid : 0)
        .Where(pid => pid != 0 && EnvironmentOf(pid).Contains(variable + '\0'))];

    private static string EnvironmentOf(int pid)
    {
        try
        {
            return File.ReadAllText($"/proc/{pid}/environ");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }

    private static Process Start(string[] words, Action<string> onLine, out Thread[] readers)
    {
        Process process = Process.Start(new ProcessStartInfo(words[0], words[1..])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = "/",
        })!;
        readers = [Follow(process.StandardOutput, onLine), Follow(process.StandardError, onLine)];
        return process;
    }

    private static Thread Follow(StreamReader output, Action<string> onLine)
    {
        var thread = new Thread(() =>
        {
            using (output)
            {
                while (output.ReadLine() is { } line)
                {
                    onLine(line);
                }
            }
        })
        { IsBackground = true };
        thread.Start();
        return thread;
    }
}
