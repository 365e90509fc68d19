using System.Diagnostics;
using BfsCore;
using BfsCore.Platform;

namespace BfsBench;

/// <summary>"bfs recover" of an idle drive's backup: how long it is down, and how long the whole check takes.</summary>
internal static class RecoveryPart
{
    public const string Time = "recovery-with-full-check";

    private const int PollMillis = 10;

    public static void Run(ScaleDrive drive, ScaleColumn column)
    {
        drive.Start();
        drive.Unmount();
        drive.DropImages();
        int old = drive.Ask(ScaleDrive.Subject)?.Pid ?? throw new BenchException("the replica does not answer");
        var sinceLastAnswer = Stopwatch.StartNew();
        using var command = new BackgroundProgram(drive.Command("recover", $"{ScaleDrive.Subject}"));
        int current = old;
        var work = new ProcessWatch();
        Watchdog.Until("the restart, CPU seconds", () =>
        {
            bool hasEnded = command.HasEnded();
            if (drive.Ask(ScaleDrive.Subject) is not { } answer)
            {
                return false;
            }
            current = answer.Pid;
            if (current != old)
            {
                return true;
            }
            if (hasEnded)
            {
                throw new BenchException("the replica was not restarted");
            }
            sinceLastAnswer.Restart();
            return false;
        }, () => BusySeconds(work, ReplicaProcess(drive)), PollMillis);
        column.Add("recovery-downtime", "s", sinceLastAnswer.Elapsed.TotalSeconds);
        var check = new ProcessWatch();
        column.Add(Time, "s", command.Wait("the check, CPU seconds", () => BusySeconds(check, current)));
        column.Add("recovery-memory", "MB", check.PeakMegabytes);
    }

    /// <summary>Also one that does not answer yet; 0 for none.</summary>
    private static int ReplicaProcess(ScaleDrive drive) =>
        Math.Max(0, ProcessLock.HolderOf(drive.Cluster.PidFile(new ReplicaId(ScaleDrive.Subject))) ?? 0);

    private static long BusySeconds(ProcessWatch watch, int process)
    {
        watch.Sample(process);
        return watch.BusySeconds;
    }
}
