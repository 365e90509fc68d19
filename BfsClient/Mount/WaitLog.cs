using BfsClient.Mount.Statistics;

namespace BfsClient.Mount;

/// <summary>
/// Logs calls that have waited for ten seconds. For each cause there is a line when that begins, reminders at doubling
/// intervals, and a line when it ends; a cause that comes and goes is logged at most every ten seconds.
/// </summary>
internal sealed class WaitLog(string mountPoint, Action<string> warn, Action<string> inform)
{
    public const long ThresholdMicros = 10_000_000;

    private const long FirstReminderMicros = 60_000_000;
    private const long MaxReminderMicros = 3_600_000_000;

    private readonly Dictionary<WaitCause, Episode> _episodes = [];
    private readonly Dictionary<WaitCause, long> _quietUntilMicros = [];

    /// <summary>To be called about once a second.</summary>
    /// <param name="waiting">Longest first, for each cause.</param>
    public void Update(IReadOnlyList<WaitingCall> waiting, long nowMicros)
    {
        ILookup<WaitCause, WaitingCall> overdue =
            waiting.Where(call => call.WaitedMicros >= ThresholdMicros).ToLookup(call => call.Cause);
        KeyValuePair<WaitCause, Episode>[] over = [.. _episodes.Where(episode => !overdue.Contains(episode.Key))];
        foreach ((WaitCause cause, Episode ended) in over)
        {
            _episodes.Remove(cause);
            _quietUntilMicros[cause] = nowMicros + ThresholdMicros;
            long seconds = Seconds(nowMicros - ended.StartMicros);
            inform($"{mountPoint}: the wait {cause.Subject()} is over after {seconds} s");
        }
        foreach (IGrouping<WaitCause, WaitingCall> calls in overdue)
        {
            Episode? known = _episodes.GetValueOrDefault(calls.Key);
            if (nowMicros >= (known?.NextMicros ?? _quietUntilMicros.GetValueOrDefault(calls.Key)))
            {
                WaitingCall first = calls.First();
                long interval = Math.Min(2 * known?.IntervalMicros ?? FirstReminderMicros, MaxReminderMicros);
                // If this cause has just replaced another, the wait so far does not count toward it.
                long start = known?.StartMicros ?? nowMicros - (over.Length > 0 ? 0 : first.WaitedMicros);
                _episodes[calls.Key] = new Episode(start, nowMicros + interval, interval);
                warn(Line(first, others: calls.Count() - 1));
            }
        }
    }

    private static long Seconds(long micros) => micros / 1_000_000;

    private string Line(WaitingCall first, int others) =>
        $"{mountPoint}: {first.Operation}{(first.Pid == 0 ? "" : $" of process {first.Pid}")} has waited "
        + $"{Seconds(first.WaitedMicros)} s{(others == 0 ? "" : $", with {WaitExplainer.Count(others, "other call")}")}"
        + $": {first.Reason}";

    private sealed record Episode(long StartMicros, long NextMicros, long IntervalMicros);
}
