using System.Runtime.Versioning;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Logging;
using BfsTests.Mounted;

namespace BfsTests.Mounted;

/// <summary>The log level reaches monitors, replicas and relays, and their logs rotate.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
[SupportedOSPlatform("linux")]
public sealed class LogLevelProcessTests : IDisposable
{
    private static readonly ReplicaId s_id = new(0);

    private readonly ClusterFixture _cluster = new();

    public LogLevelProcessTests() => _cluster.Bfs("cluster", "init", "--no-rep", "--size", "64M").Succeeded();

    private string ReplicaLog => _cluster.Files.LogFile(s_id);

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_replica_starts_with_the_named_level_though_its_monitor_had_another()
    {
        _cluster.Variables[LogLevels.Variable] = "loud";
        Assert.Equal(2, _cluster.Bfs("cluster", "start").ExitCode);
        _cluster.Variables[LogLevels.Variable] = "error";
        _cluster.Bfs("cluster", "start").Succeeded();
        Assert.Equal("", File.ReadAllText(ReplicaLog));

        ClusterFixture.Kill(_cluster.PidOf(0)!.Value);
        Assert.NotNull(ProcessLock.HolderOf(_cluster.Files.MonitorLock(s_id)));
        _cluster.Bfs("replica", "start", "0", "--log-level", "info").Succeeded();
        Assert.Contains("info: replica 0 of 1 runs", File.ReadAllText(ReplicaLog), StringComparison.Ordinal);
    }

    [Fact]
    public void Full_logs_rotate_and_a_quiet_replica_without_its_monitor_still_stops_cleanly()
    {
        _cluster.Bfs("cluster", "start", "--log-level", "error").Succeeded();
        string relayLog = Path.Combine(Directory.CreateDirectory(_cluster.Files.Clients).FullName, "relay.log");
        string full = new('x', (int)LogRotation.DefaultMaxBytes);
        File.WriteAllText(relayLog, full);
        File.AppendAllText(ReplicaLog, full);

        _cluster.Bfs("unmount", _cluster.Mount("quiet", "--log-level", "warning")).Succeeded();
        _cluster.Bfs("unmount", _cluster.Mount("loud", "--log-level", "warning", "-o", "loglevel=debug")).Succeeded();
        string log = File.ReadAllText(relayLog);
        Assert.DoesNotContain("quiet", log, StringComparison.Ordinal);
        Assert.Matches(@"debug: process \d+: mounting \S+/loud with", log);
        Assert.Equal(full, File.ReadAllText(relayLog + ".1"));

        ClusterFixture.Kill(ProcessLock.HolderOf(_cluster.Files.MonitorLock(s_id))!.Value);
        _cluster.Bfs("replica", "stop", "0").Succeeded();
        Assert.Matches(@"\A\S+ \S+ info: stopped", File.ReadAllText(ReplicaLog));
        Assert.Equal(full, File.ReadAllText(ReplicaLog + ".1"));
    }
}
