using BfsCore;
using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsDrive.Sessions;

/// <summary>
/// A replica's cache of verified tickets. Any machine with cluster.json can send forged ones, so verifications are
/// limited in rate; a flood delays new tickets, and affects none that is known.
/// </summary>
internal sealed class AcceptedTickets(ISigner signer)
{
    /// <summary>A mount's, and those of commands beside it.</summary>
    private const int PerMember = 4;

    private const int VerificationsPerSecond = 50;

    private readonly AnswerBudget _verifications =
        new(1, VerificationsPerSecond, perPeriod: 1, 1_000_000 / VerificationsPerSecond);

    /// <summary>By principal; the last used is last.</summary>
    private readonly Dictionary<int, List<Entry>> _entries = [];

    /// <returns>Null unless the ticket is that of a present member.</returns>
    public CallCipher? Find(ReadOnlySpan<byte> ticket, ClusterConfig members, long nowMicros)
    {
        if (ticket.Length != SessionTicket.SizeBytes)
        {
            return null;
        }
        int principal = SessionTicket.PrincipalOf(ticket);
        ReadOnlyMemory<byte> key = KeyOf(principal, members);
        if (key.IsEmpty)
        {
            return null;
        }
        if (!_entries.TryGetValue(principal, out List<Entry>? known))
        {
            _entries[principal] = known = [];
        }
        foreach (Entry entry in known)
        {
            if (ticket.SequenceEqual(entry.Ticket) && key.Span.SequenceEqual(entry.PublicKey.Span))
            {
                known.Remove(entry);
                known.Add(entry);
                return entry.Cipher;
            }
        }
        if (!_verifications.TrySpend(new ReplicaId(0), 1, nowMicros)
            || SessionTicket.Accept(ticket, key.Span, signer) is not { } cipher)
        {
            return null;
        }
        known.Add(new Entry(ticket.ToArray(), key, cipher));
        known.RemoveRange(0, Math.Max(0, known.Count - PerMember));
        return cipher;
    }

    private static ReadOnlyMemory<byte> KeyOf(int principal, ClusterConfig members)
    {
        if (principal < 0)
        {
            return members.Administrators.Keys.ElementAtOrDefault(~principal)?.PublicKey ?? default;
        }
        if (principal < members.N)
        {
            return members.Replicas[principal].PublicKey;
        }
        return members.FindClient(new ClientId(principal)) is { Exists: true } client ? client.PublicKey : default;
    }

    private sealed record Entry(byte[] Ticket, ReadOnlyMemory<byte> PublicKey, CallCipher Cipher);
}
