using BfsCore;
using BfsCore.Platform;
using BfsCore.Platform.Logging;

namespace BfsTests.Mounted;

/// <summary>The log level reaches monitors, replicas and relays, and their logs rotate.</summary>
[Collection("Restarting")]
public sealed class LogLevelProcessTests : ClusterTest
{
    private static readonly ReplicaId s_id = new(0);

    public LogLevelProcessTests() => Cluster.Init("--no-rep", "--size", "64M");

    private string ReplicaLog => Cluster.Files.LogFile(s_id);

    [Fact]
    [Trait("Category", "Long")]
    public void A_replica_starts_with_the_named_level_though_its_monitor_had_another()
    {
        Cluster.Variables[LogLevels.Variable] = "loud";
        Assert.Equal(2, Cluster.Bfs("cluster", "start").ExitCode);
        Cluster.Variables[LogLevels.Variable] = "error";
        Bfs("cluster", "start");
        Assert.Equal("", File.ReadAllText(ReplicaLog));

        KillReplica(0);
        Assert.NotNull(ProcessLock.HolderOf(Cluster.Files.MonitorLock(s_id)));
        Bfs("replica", "start", "0", "--log-level", "info");
        Assert.Contains("info: replica 0 of 1 runs", File.ReadAllText(ReplicaLog));
    }

    [Fact]
    public void Full_logs_rotate_and_a_quiet_replica_without_its_monitor_still_stops_cleanly()
    {
        Bfs("cluster", "start", "--log-level", "error");
        string relayLog = Path.Combine(Directory.CreateDirectory(Cluster.Files.Clients).FullName, "relay.log");
        string full = new('x', (int)LogRotation.DefaultMaxBytes);
        File.WriteAllText(relayLog, full);
        File.AppendAllText(ReplicaLog, full);

        Bfs("unmount", Cluster.Mount("quiet", "--log-level", "warning"));
        Bfs("unmount", Cluster.Mount("loud", "--log-level", "warning", "-o", "loglevel=debug"));
        string log = File.ReadAllText(relayLog);
        Assert.DoesNotContain("quiet", log);
        Assert.Matches(@"debug: process \d+: mounting \S+/loud with", log);
        Assert.Equal(full, File.ReadAllText(relayLog + ".1"));

        ClusterFixture.Kill(ProcessLock.HolderOf(Cluster.Files.MonitorLock(s_id))!.Value);
        Bfs("replica", "stop", "0");
        Assert.Matches(@"\A\S+ \S+ info: stopped", File.ReadAllText(ReplicaLog));
        Assert.Equal(full, File.ReadAllText(ReplicaLog + ".1"));
    }
}
