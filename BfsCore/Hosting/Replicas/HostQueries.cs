using BfsCore.Hosting.Net;
using BfsCore.Replication;

namespace BfsCore.Hosting.Replicas;

/// <summary>Answers the queries for a replica's links, build, clocks, latencies and configuration.</summary>
/// <param name="replica">Null for an unreplicated server.</param>
/// <param name="speaks">The protocol version that it announces.</param>
internal sealed class HostQueries(ReplicaId id, ClusterConfig config, UdpTransport transport, EventLoop loop,
    Replica? replica, int speaks, ReplicaCounters counters, LatencyHistogram? syncs) : IStatusQuery
{
    /// <summary>More than the longest of these queries: that for the links of 64 replicas.</summary>
    private const int MaxQueryBytes = 2048;

    private (ClusterConfig? Config, byte[] Report) _settings;

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        // An answer has the size of its query.
        Span<byte> answer = stackalloc byte[Math.Min(message.Length, MaxQueryBytes)];
        if (LinksProtocol.TryReadQuery(message, config.N, out ulong nonce))
        {
            LinksProtocol.WriteAnswer(answer, nonce, id, transport.Links);
        }
        else if (BuildProtocol.TryReadQuery(message, out nonce))
        {
            BuildProtocol.WriteAnswer(answer, nonce, id,
                new BuildReport(BuildReport.Own, speaks, replica?.VersionInForce));
        }
        else if (ClockProtocol.TryReadQuery(message, out nonce))
        {
            ClockProtocol.WriteAnswer(answer, nonce, id, loop.Now.WallNanos, replica?.AgreedClockNanos ?? 0);
        }
        else if (LatencyProtocol.TryReadQuery(message, out nonce))
        {
            LatencyProtocol.WriteAnswer(answer, nonce, id, counters.RequestLatency, syncs);
        }
        else if (SettingsProtocol.TryReadQuery(message, out nonce))
        {
            SettingsProtocol.WriteAnswer(answer, nonce, id, ReportOf(replica?.Applied ?? config));
        }
        else
        {
            return false;
        }
        transport.Answer(source, answer);
        return true;
    }

    private byte[] ReportOf(ClusterConfig applied)
    {
        if (!ReferenceEquals(applied, _settings.Config))
        {
            _settings = (applied, SettingsProtocol.Encode(SettingsReport.Of(applied)));
        }
        return _settings.Report;
    }
}
