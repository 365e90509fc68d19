using BfsCore.Hosting.Net;
using BfsCore.Replication;

namespace BfsCore.Hosting.Replicas;

/// <summary>Answers the query for a replica's latencies.</summary>
internal sealed class LatencyAnswers(ReplicaId id, UdpTransport transport, ReplicaCounters counters,
    LatencyHistogram? syncs) : IStatusQuery
{
    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!LatencyProtocol.TryReadQuery(message, out ulong nonce))
        {
            return false;
        }
        Span<byte> answer = stackalloc byte[LatencyProtocol.SizeBytes];
        LatencyProtocol.WriteAnswer(answer, nonce, id, counters.RequestLatency, syncs);
        transport.Answer(source, answer);
        return true;
    }
}
