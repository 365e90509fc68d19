using System.Text.Json;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsTests.Mounted;

/// <summary>Settings and an address change under a mounted drive, through the commands and real processes.</summary>
[Collection("Recovering")]
public sealed class OnlineChangeTests : ClusterTest
{
    [Fact]
    public void Replicas_monitors_and_a_mount_follow_new_settings_and_a_move()
    {
        string drive = Cluster.Start("--size", "64M").Mount();
        Cluster.Work(drive, "echo before > file; sync file");
        Assert.Null(NextRecovery());

        // Its turn is skipped for half a period, so no replica recovers during the test.
        Bfs("cluster", "set", "watchdogSeconds", "1h", "keyRefreshMillis=2s");
        ClusterFixture.WaitFor(() => NextRecovery() is not null);
        ClusterFixture.WaitFor(() => Reports().All(report => report?.Tunable["keyRefreshMillis"] == "2000"));
        JsonElement first = JsonElement.Parse(Bfs("cluster", "set", "--json"))
            .GetProperty("settings").EnumerateArray().Single(s => s.GetProperty("name").ValueEquals("watchdogSeconds"));
        Assert.Equal((3600, true), (first.GetProperty("value").GetInt32(), first.GetProperty("agreed").GetBoolean()));

        (int? replica, int port) = (Cluster.PidOf(0), Cluster.Port + TestedCluster.N);
        Bfs("replica", "move", "0", "--port", $"{port}");
        ClusterFixture.WaitFor(() => Reports()[0] is not null);
        Assert.NotEqual(replica, Cluster.PidOf(0));
        Assert.Equal("2000", Reports()[0]!.Tunable["keyRefreshMillis"]);

        // Every quorum now includes the replica that has moved.
        Array.ForEach(TestedCluster.Spare, id => KillReplica(id));
        Assert.Equal("before\nafter\n", Cluster.Work(drive, "echo after >> file; sync file; cat file"));
    }

    private SettingsReport?[] Reports() => Questions.Settings
        .AskAllAsync(Cluster.Config, TimeSpan.FromSeconds(10)).GetAwaiter().GetResult();

    private DateTime? NextRecovery() =>
        LocalMonitors.Ask(Cluster.Files, new ReplicaId(1), TimeSpan.FromSeconds(30))!.NextRecovery;
}
