using System.Diagnostics;

namespace BfsBench;

/// <summary>Waits for work of unknown length, and gives up only when it makes no progress.</summary>
internal static class Watchdog
{
    private const int PollMillis = 20;

    private static readonly TimeSpan s_stallTime = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan s_betweenLines = TimeSpan.FromSeconds(15);

    /// <param name="what">Names the work, and the unit of its progress.</param>
    /// <param name="progress">Rises while the work advances.</param>
    /// <exception cref="BenchException">The progress has reached no new maximum for a long time.</exception>
    public static void Until(string what, Func<bool> isDone, Func<long> progress, int pollMillis = PollMillis)
    {
        var stalled = Stopwatch.StartNew();
        var silent = Stopwatch.StartNew();
        long most = long.MinValue;
        while (!isDone())
        {
            long now = progress();
            if (now > most)
            {
                most = now;
                stalled.Restart();
            }
            if (stalled.Elapsed > s_stallTime)
            {
                throw new BenchException($"no progress for {s_stallTime.TotalSeconds} s; {what}: {now}");
            }
            if (silent.Elapsed > s_betweenLines)
            {
                Output.Say($"  {what}: {now}");
                silent.Restart();
            }
            Thread.Sleep(pollMillis);
        }
    }

    /// <summary>Runs work that may block in a system call on its own thread, which is abandoned if it stalls.</summary>
    /// <returns>Seconds.</returns>
    public static double Run(string what, Action work, Func<long> progress)
    {
        Task<double> task = Task.Factory.StartNew(() => TreeWorkloads.Time(work), TaskCreationOptions.LongRunning);
        Until(what, () => task.IsCompleted, progress);
        return task.GetAwaiter().GetResult();
    }
}
