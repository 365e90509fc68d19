using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>
/// A replica tells the others when it exits for a recovery, so that a status on another machine does not take it for
/// down. The notice has a MAC, or a liar could hide another replica's failure. It never affects the protocol.
///
/// It has the header of <see cref="MonitorProtocol"/>, with kind 34 and the sender's id as the nonce, then the MAC.
/// </summary>
internal sealed class RestartNotices(Replica replica, int n, INetwork network, Func<long> nowMicros)
{
    private const ushort Kind = 34;
    private const int HeaderBytes = MonitorProtocol.HeaderBytes;
    private const int SizeBytes = HeaderBytes + MessageHeader.TagBytes;

    /// <summary>A replica's last messages may be handled after its notice.</summary>
    private const long ReorderMicros = 1_000_000;

    private readonly long?[] _receivedMicros = new long?[n];

    public void Send()
    {
        Span<byte> notice = stackalloc byte[SizeBytes];
        MonitorProtocol.WriteHeader(notice, Kind, SizeBytes, (ulong)replica.Id.Value);
        for (int i = 0; i < n; i++)
        {
            if (i != replica.Id.Value)
            {
                replica.Keys.AuthenticateTo(new ReplicaId(i), notice[..HeaderBytes], notice[HeaderBytes..]);
                network.SendToReplica(new ReplicaId(i), notice);
            }
        }
    }

    public bool TryReceive(ReadOnlySpan<byte> message)
    {
        if (!MonitorProtocol.TryReadHeader(message, Kind, SizeBytes, out ulong sender))
        {
            return false;
        }
        if (sender < (ulong)n
            && replica.Keys.VerifyFrom(new ReplicaId((int)sender), message[..HeaderBytes], message[HeaderBytes..]))
        {
            _receivedMicros[sender] = nowMicros();
        }
        return true;
    }

    /// <summary>Its notice was its last word, and the recovery is not overdue.</summary>
    public bool IsRestarting(ReplicaId peer) => nowMicros() - _receivedMicros[peer.Value] is { } age
        && age <= replica.Applied.RecoveryAlarmSeconds * 1_000_000L
        && replica.Health.SilenceMicros(peer) >= age - ReorderMicros;
}
