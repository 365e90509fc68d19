using BfsCore.Hosting.Net;
using BfsCore.Replication;

namespace BfsCore.Hosting.Replicas;

/// <summary>Answers the queries for a replica's links, build, clocks and latencies.</summary>
/// <param name="replica">Null for an unreplicated server.</param>
/// <param name="speaks">The protocol version that it announces.</param>
internal sealed class HostQueries(ReplicaId id, int n, UdpTransport transport, EventLoop loop, Replica? replica,
    int speaks, ReplicaCounters counters, LatencyHistogram? syncs) : IStatusQuery
{
    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (LinksProtocol.TryReadQuery(message, n, out ulong nonce))
        {
            Span<byte> links = stackalloc byte[LinksProtocol.SizeFor(n)];
            LinksProtocol.WriteAnswer(links, nonce, id, transport.Links);
            transport.Answer(source, links);
            return true;
        }
        if (BuildProtocol.TryReadQuery(message, out nonce))
        {
            Span<byte> build = stackalloc byte[BuildProtocol.SizeBytes];
            BuildProtocol.WriteAnswer(build, nonce, id,
                new BuildReport(BuildReport.Own, speaks, replica?.VersionInForce));
            transport.Answer(source, build);
            return true;
        }
        if (ClockProtocol.TryReadQuery(message, out nonce))
        {
            Span<byte> clocks = stackalloc byte[ClockProtocol.SizeBytes];
            ClockProtocol.WriteAnswer(clocks, nonce, id, loop.Now.WallNanos, replica?.AgreedClockNanos ?? 0);
            transport.Answer(source, clocks);
            return true;
        }
        if (LatencyProtocol.TryReadQuery(message, out nonce))
        {
            Span<byte> latencies = stackalloc byte[LatencyProtocol.SizeBytes];
            LatencyProtocol.WriteAnswer(latencies, nonce, id, counters.RequestLatency, syncs);
            transport.Answer(source, latencies);
            return true;
        }
        return false;
    }
}
