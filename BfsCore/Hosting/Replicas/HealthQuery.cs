using BfsCore.Hosting.Net;
using BfsCore.Replication;

namespace BfsCore.Hosting.Replicas;

/// <summary>A replica's side of <see cref="HealthProtocol"/>.</summary>
/// <param name="replica">Null for an unreplicated server, which has nothing to report.</param>
internal sealed class HealthQuery(ReplicaId id, int n, UdpTransport transport, Replica? replica,
    RestartNotices? restarts) : IStatusQuery
{
    private readonly PeerReport[] _peers = new PeerReport[n];

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!HealthProtocol.TryReadQuery(message, n, out ulong nonce, out long probeAt))
        {
            return false;
        }
        if (replica?.LastCommitted.Value == probeAt)
        {
            replica.Health.Probe();
        }
        Span<byte> answer = stackalloc byte[HealthProtocol.SizeFor(n)];
        HealthProtocol.WriteAnswer(answer, nonce, id,
            replica is null ? new HealthReport(false, 0, null, _peers) : Report(replica.Health));
        transport.Answer(source, answer);
        return true;
    }

    private HealthReport Report(ReplicaHealth health)
    {
        for (int i = 0; i < n; i++)
        {
            var peer = new ReplicaId(i);
            _peers[i] = new PeerReport(health.SilenceMicros(peer), health.KeyCounter(peer),
                restarts?.IsRestarting(peer) ?? false);
        }
        return new HealthReport(health.CanProbe, health.WaitedMicros, health.Usage, _peers, health.CannotGrow);
    }
}
