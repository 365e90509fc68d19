using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;

namespace BfsClient.Admin.Status;

/// <summary>Queries replicas and monitors for a <see cref="ClusterStatus"/>.</summary>
internal static class StatusSample
{
    public static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(1000);

    /// <summary>Long enough to measure a rate.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(300);

    /// <summary>Queries twice, to compute rates; an earlier sample replaces the first query.</summary>
    public static ClusterStatus Take(ClusterDirectory directory, ClusterConfig config, ClusterStatus? earlier,
        TimeSpan interval)
    {
        IReadOnlyList<MonitorAnswer?> first = earlier?.Answers
            ?? MonitorClient.AskAllAsync(config, Timeout).GetAwaiter().GetResult();
        Task<LinkReport[]?[]> links = MonitorClient.AskLinksAsync(config, Interval);
        Task<BuildReport?[]> builds = MonitorClient.AskBuildsAsync(config, Interval);
        Task<ClockReport?[]> clocks = ClockProtocol.AskAllAsync(config, Interval);
        Thread.Sleep(interval);
        (MonitorAnswer? Answer, TimeSpan After)[] second =
            Task.WhenAll(config.Replicas.Select(AskAsync)).GetAwaiter().GetResult();
        return new ClusterStatus(config, first, [.. second.Select(s => s.Answer)])
        {
            ResponseTimes = [.. second.Select(s => s.After)],
            Monitors = OperatingSystem.IsLinux()
                ? LocalMonitors.AskAll(directory, config, Timeout) : new Dictionary<int, MonitorLine>(),
            Links = links.GetAwaiter().GetResult(),
            Builds = builds.GetAwaiter().GetResult(),
            Clocks = new ClockSkew(config, clocks.GetAwaiter().GetResult()),
        };
    }

    private static async Task<(MonitorAnswer? Answer, TimeSpan After)> AskAsync(ReplicaInfo replica)
    {
        var watch = Stopwatch.StartNew();
        return (await MonitorClient.AskAsync(replica, Timeout).ConfigureAwait(false), watch.Elapsed);
    }
}
