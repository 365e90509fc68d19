using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsCore.Supervisor;

/// <summary>
/// A recovery monitor's configuration: the cluster file as of the monitor's start, and the agreed changes in members/.
/// The replica stores those. A compromised one could withhold a shorter watchdog period, so the others are asked too.
/// </summary>
internal sealed class MonitorConfig(ClusterDirectory directory, ClusterConfig started)
{
    private const int PollsPerSurvey = 30;

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private ClusterConfig? _current;

    /// <summary>The listing of members/ that was last read.</summary>
    private string _listing = "";

    /// <summary>Looks for new changes first. Thread-safe.</summary>
    public ClusterConfig Read()
    {
        lock (_lock)
        {
            _current ??= started;
            try
            {
                if (List() is var listing && listing != _listing)
                {
                    ClusterConfig stored = started.After(ClusterFile.Read(directory.ClusterFile).Changes);
                    (_current, _listing) = (stored.LastNumber < _current.LastNumber ? _current : stored, listing);
                }
            }
            catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
            {
                // The check before a restart reports it.
            }
            return _current;
        }
    }

    /// <summary>Ends when the watchdog's period is no longer this one.</summary>
    public async Task AwaitOtherPeriodAsync(int watchdogSeconds, CancellationToken cancellation)
    {
        for (int polls = 1; Read() is var config && config.WatchdogSeconds == watchdogSeconds; polls++)
        {
            if (polls % PollsPerSurvey == 0)
            {
                await MembershipClient.FollowAsync(directory, config).ConfigureAwait(false);
            }
            await Task.Delay(PollInterval, cancellation).ConfigureAwait(false);
        }
    }

    private string List() => !Directory.Exists(directory.Members) ? ""
        : $"{Directory.GetLastWriteTimeUtc(directory.Members).Ticks} "
            + string.Join(' ', Directory.GetFiles(directory.Members).Order());
}
