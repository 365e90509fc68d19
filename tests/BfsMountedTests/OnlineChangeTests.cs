using System.Text.Json;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>Settings and an address change under a mounted drive, through the commands and real processes.</summary>
public sealed class OnlineChangeTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Replicas_monitors_and_a_mount_follow_new_settings_and_a_move()
    {
        string drive = _cluster.Start("--size", "64M").Mount();
        _cluster.Work(drive, "echo before > file; sync file");
        Assert.Null(NextRecovery());

        // Its turn is skipped for half a period, so no replica recovers during the test.
        _cluster.Bfs("cluster", "set", "watchdogSeconds", "1h", "keyRefreshMillis=2s").Succeeded();
        ClusterFixture.WaitFor(() => NextRecovery() is not null);
        ClusterFixture.WaitFor(() => Reports().All(report => report?.Tunable["keyRefreshMillis"] == "2000"));
        JsonElement first = JsonDocument.Parse(_cluster.Bfs("cluster", "set", "--json").Succeeded().Output).RootElement
            .GetProperty("settings").EnumerateArray().Single(s => s.GetProperty("name").ValueEquals("watchdogSeconds"));
        Assert.Equal((3600, true), (first.GetProperty("value").GetInt32(), first.GetProperty("agreed").GetBoolean()));

        (int? replica, int port) = (_cluster.PidOf(0), _cluster.Port + TestedCluster.N);
        _cluster.Bfs("replica", "move", "0", "--port", $"{port}").Succeeded();
        ClusterFixture.WaitFor(() => Reports()[0] is not null);
        Assert.NotEqual(replica, _cluster.PidOf(0));
        Assert.Equal("2000", Reports()[0]!.Tunable["keyRefreshMillis"]);

        // Every quorum now includes the replica that has moved.
        Array.ForEach(TestedCluster.Spare, id => ClusterFixture.Kill(_cluster.PidOf(id)!.Value));
        Assert.Equal("before\nafter\n", _cluster.Work(drive, "echo after >> file; sync file; cat file"));
    }

    private SettingsReport?[] Reports() => SettingsProtocol
        .AskAllAsync(ClusterFile.Read(_cluster.Files.ClusterFile), TimeSpan.FromSeconds(10)).GetAwaiter().GetResult();

    private DateTime? NextRecovery() =>
        LocalMonitors.Ask(_cluster.Files, new ReplicaId(1), TimeSpan.FromSeconds(30))!.NextRecovery;
}
