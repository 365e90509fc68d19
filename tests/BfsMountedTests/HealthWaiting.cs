using System.Diagnostics;
using BfsClient.Commands.Status;

namespace BfsTests.Mounted;

/// <summary>Waits for the health checks of a real cluster.</summary>
internal static class HealthWaiting
{
    public static HealthCheck AwaitCheck(this ClusterFixture cluster, string name, HealthLevel level, string cause) =>
        cluster.AwaitStatus(status => status.Checks.Any(check => check.Name == name && check.Level == level
            && check.Cause.Contains(cause, StringComparison.Ordinal))).Checks.Single(check => check.Name == name);

    public static ClusterStatus AwaitStatus(this ClusterFixture cluster, Func<ClusterStatus, bool> condition)
    {
        for (var watch = Stopwatch.StartNew(); ; Thread.Sleep(500))
        {
            ClusterStatus status = StatusSample.Take(cluster.Files, cluster.Config, null, TimeSpan.Zero);
            if (condition(status))
            {
                return status;
            }
            Assert.True(watch.Elapsed < TimeSpan.FromMinutes(5), $"the status stays: {StatusText.Summary(status)}");
        }
    }
}
