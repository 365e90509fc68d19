using System.Text.RegularExpressions;
using BfsClient.Commands.Status;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>A status without the replicas' monitors, as on another machine, sees what one beside them sees.</summary>
[Trait("Category", "Long")]
[Collection("Operating")]
public sealed class HealthElsewhereTests() : ClusterTest(takesFaults: true)
{
    private const int WindowSeconds = 12;
    private const int PauseMillis = 500;

    [Fact]
    public void An_overdue_recovery_and_a_liar_are_reported_until_the_replica_recovers()
    {
        TestedCluster.SkipUnlessLiesAreTolerated();
        Cluster.Init("--size", "64M");
        Cluster.Configure(config => config with { RecoveryAlarmSeconds = WindowSeconds });
        Bfs("cluster", "start");
        string drive = Cluster.Mount();

        // Suspended before any recovery is due, so that it holds no lock which the other monitors need.
        Cluster.Work(Cluster.Home, "kill -STOP $(cat replica-1/monitor.pid)");
        Bfs("cluster", "set", "watchdogSeconds", $"{WindowSeconds}");
        Await(status => Reports(status, "replica 1 has run for"));
        Cluster.Work(Cluster.Home, "kill -CONT $(cat replica-1/monitor.pid)");
        Await(status => status.Answers[1] is not null && !Reports(status, "replica 1 has run for"));
        Bfs("cluster", "set", "watchdogSeconds", "0");
        Await(status => status.Health == 0 && status.FaultsTolerated == 1);

        Bfs("fault", "lie", "2");
        Cluster.Work(drive, "date > file; sync file");
        Await(status => Reports(status, @"replica 2 .*\(confirmed"), seconds: 10);
        ClusterFixture.WaitFor(() => Cluster.Bfs("recover", "2").ExitCode == 0);
        Await(status => status.Health == 0);
    }

    private static bool Reports(ClusterStatus status, string cause) =>
        status.Checks.Any(check => Regex.IsMatch(check.Cause, cause));

    /// <param name="seconds">Only the pauses count, since a busy machine stretches the queries.</param>
    private void Await(Func<ClusterStatus, bool> condition, int seconds = 8 * WindowSeconds)
    {
        ClusterDirectory[] places = [new(Directory.CreateDirectory(Cluster.PathOf("other")).FullName), Cluster.Files];
        for (int millis = 0; places.Select(place => StatusSample.Take(place, Cluster.Config, null, TimeSpan.Zero))
            .FirstOrDefault(status => !condition(status)) is { } other; millis += PauseMillis)
        {
            Assert.True(millis < seconds * 1000, $"it never came: {StatusText.Summary(other)}");
            Thread.Sleep(PauseMillis);
        }
    }
}
