using BfsCore.Hosting.Net;

namespace BfsCore.Hosting.Replicas;

/// <summary>Answers the query for a replica's configuration.</summary>
/// <param name="applied">The configuration in use.</param>
internal sealed class SettingsQuery(ReplicaId id, UdpTransport transport, Func<ClusterConfig> applied) : IStatusQuery
{
    private (ClusterConfig? Config, byte[] Report) _cached;

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!SettingsProtocol.TryReadQuery(message, out ulong nonce))
        {
            return false;
        }
        if (applied() is var config && !ReferenceEquals(config, _cached.Config))
        {
            _cached = (config, SettingsProtocol.Encode(SettingsReport.Of(config)));
        }
        Span<byte> answer = stackalloc byte[SettingsProtocol.SizeBytes];
        SettingsProtocol.WriteAnswer(answer, nonce, id, _cached.Report);
        transport.Answer(source, answer);
        return true;
    }
}
