using BfsCore.Engine;
using BfsCore.Engine.Core;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>Answers the questions for a replica's links, build, clocks, latencies, health and configuration.</summary>
/// <param name="replica">Null for an unreplicated server.</param>
/// <param name="speaks">The protocol version that it announces.</param>
internal sealed class HostAnswers(ClusterConfig config, UdpTransport transport, EventLoop loop, Replica? replica,
    int speaks, ReplicaCounters counters, LatencyHistogram? syncs, RestartNotices? restarts)
{
    private (ClusterConfig Config, SettingsReport Report)? _settings;

    public void AddTo(CallServer calls)
    {
        calls.On(Questions.Links, (_, _) => [.. transport.Links]);
        calls.On(Questions.Build, (_, _) => new BuildReport(BuildReport.Own, speaks, replica?.VersionInForce));
        calls.On(Questions.Clock, (_, _) => new ClockReading(loop.Now.WallNanos, replica?.AgreedClockNanos ?? 0));
        calls.On(Questions.Latencies, (_, _) =>
            new LatencyReport(LatencyCounts.Of(counters.RequestLatency), LatencyCounts.Of(syncs ?? new())));
        calls.On(Questions.Health, (query, _) => Health(query));
        calls.On(Questions.Settings, (_, _) => Settings(replica?.Applied ?? config));
    }

    private HealthReport Health(HealthQuery query)
    {
        if (replica is null)
        {
            return new HealthReport(CanProbe: false, WaitedMicros: 0, Usage: null, new PeerReport[config.N]);
        }
        ReplicaHealth health = replica.Health;
        if (replica.LastCommitted.Value == query.ProbeAt)
        {
            health.Probe();
        }
        IEnumerable<PeerReport> peers = config.Replicas.Select(peer => new PeerReport(health.SilenceMicros(peer.Id),
            health.KeyCounter(peer.Id), restarts?.IsRestarting(peer.Id) ?? false));
        return new HealthReport(health.CanProbe, health.WaitedMicros, health.Usage, [.. peers], health.CannotGrow);
    }

    private SettingsReport Settings(ClusterConfig applied)
    {
        if (!ReferenceEquals(applied, _settings?.Config))
        {
            _settings = (applied, ClusterFields.Report(applied));
        }
        return _settings!.Value.Report;
    }
}
