using BfsCore.Messages;
using BfsCore.Net.Calls;

namespace BfsCore.Membership.Joining;

/// <summary>
/// The query for a founder's <see cref="FounderCard"/>, on its replica's port. Query and answer have the same size and
/// the header of <see cref="MonitorProtocol"/>, with kinds 48 and 49; the rest is sealed under the invitation's secret,
/// and is zeros in the query.
///
/// All founders know the secret, so it does not tell them apart. The address does: a card counts only as the answer,
/// with the query's random nonce, to a query that was sent to that replica's host and port.
/// </summary>
internal sealed class FoundingProtocol(byte[] secret)
{
    private const int HeaderBytes = 16;
    private const int SizeBytes = HeaderBytes + FounderCard.SizeBytes + JoinCipher.OverheadBytes;
    private const ushort Query = 48, Answer = 49;

    private readonly JoinCipher _cipher = new(secret, "bfs founding"u8);

    /// <returns>Null if no card arrives in time.</returns>
    public Task<FounderCard?> AskAsync(FoundingInvitation invitation, ReplicaInfo replica, TimeSpan timeout) =>
        MonitorClient.ExchangeAsync(replica, SizeBytes, timeout,
            (message, nonce) => Write(message, Query, nonce, new byte[FounderCard.SizeBytes]),
            (message, nonce) => MonitorProtocol.IsAnswer(message, Answer, SizeBytes, nonce)
                ? FounderCard.Read(invitation, replica.Id, _cipher.Open(message, HeaderBytes)) : null);

    /// <summary>Accepts any bytes; null unless they are a query from a holder of the invitation.</summary>
    public byte[]? TryAnswer(ReadOnlySpan<byte> message, ReadOnlySpan<byte> card)
    {
        if (!MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out ulong nonce)
            || _cipher.Open(message, HeaderBytes) is null)
        {
            return null;
        }
        byte[] answer = new byte[SizeBytes];
        Write(answer, Answer, nonce, card);
        return answer;
    }

    private void Write(Span<byte> message, ushort kind, ulong nonce, ReadOnlySpan<byte> contents)
    {
        MonitorProtocol.WriteHeader(message, kind, SizeBytes, nonce);
        _cipher.Seal(message, HeaderBytes, contents);
    }
}
