using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership.Joining;

/// <summary>
/// A replica's side of <see cref="WelcomeProtocol"/>. A flood of queries costs one key agreement for each change that
/// the administrators have signed, and one encryption for each query.
/// </summary>
internal sealed class WelcomeDesk
{
    private readonly Dictionary<UInt128, (byte[] Point, JoinCipher? Cipher)> _ciphers = [];
    private Dictionary<UInt128, Guest> _guests = [];
    private ClusterConfig? _members;
    private byte[] _chain = [];

    /// <param name="WelcomeBytes">Its prefix of <see cref="_chain"/>.</param>
    /// <param name="State">Apart from expiry.</param>
    private sealed record Guest(MemberChange Change, int WelcomeBytes, WelcomeState State);

    /// <summary>Accepts any bytes; null unless they are a query.</summary>
    /// <param name="members">Those in force; the same object until they change.</param>
    public byte[]? TryAnswer(ReadOnlySpan<byte> message, ClusterConfig members, long nowNanos)
    {
        if (!WelcomeProtocol.TryReadQuery(message, out ulong nonce, out UInt128 tag, out int offset))
        {
            return null;
        }
        if (!ReferenceEquals(members, _members))
        {
            Index(members);
        }
        if (!_guests.TryGetValue(tag, out Guest? guest) || CipherFor(tag, guest) is not (var point, { } cipher))
        {
            return WelcomeProtocol.WriteUnknown(nonce);
        }
        WelcomeState state =
            guest.State == WelcomeState.Open && guest.Change.HasExpired(nowNanos) ? WelcomeState.Expired : guest.State;
        ReadOnlyMemory<byte> welcome = _chain.AsMemory(0, state == WelcomeState.Open ? guest.WelcomeBytes : 0);
        ReadOnlyMemory<byte> rest = welcome[Math.Min(offset, welcome.Length)..];
        return WelcomeProtocol.WriteAnswer(nonce, point, cipher, new WelcomePart(state, welcome.Length,
            rest[..Math.Min(rest.Length, WelcomeProtocol.PartBytes(members.DatagramBytes))]));
    }

    /// <summary>The key that may fetch a change: an invitation's, or that of a member that was added by it.</summary>
    private static ReadOnlyMemory<byte> KeyOf(MemberChange change) => change.Kind switch
    {
        ChangeKind.Invitation => change.InvitationKey,
        ChangeKind.Member => change.PublicKey,
        _ => default,
    };

    private void Index(ClusterConfig members)
    {
        (_members, _guests, _chain) = (members, [], Welcome.Write(members, out int[] ends));
        HashSet<UInt128> accepted = [.. members.Changes.Where(change => change.Kind == ChangeKind.Acceptance)
            .Select(change => WelcomeProtocol.TagOf(change.InvitationKey.Span))];
        foreach ((int i, MemberChange change) in members.Changes.Index().Where(c => !KeyOf(c.Item).IsEmpty))
        {
            UInt128 tag = WelcomeProtocol.TagOf(KeyOf(change).Span);
            bool isOpen = change.Kind == ChangeKind.Invitation
                ? members.FindInvitation(change.InvitationKey.Span) is not null
                : MemberLookup.IsCurrent(members, change);
            WelcomeState closed = accepted.Contains(tag) || (change.Uses > 0 && members.IsUsedUp(change))
                ? WelcomeState.Used : WelcomeState.Withdrawn;
            _guests[tag] = new Guest(change, ends[i], isOpen ? WelcomeState.Open : closed);
        }
    }

    private (byte[] Point, JoinCipher? Cipher) CipherFor(UInt128 tag, Guest guest)
    {
        if (!_ciphers.TryGetValue(tag, out (byte[] Point, JoinCipher? Cipher) agreed))
        {
            using ECDsa fresh = P256.NewSigner();
            using var own = new KeySigner(fresh.ExportParameters(includePrivateParameters: true), () => 0);
            _ciphers[tag] = agreed = (own.PublicKey, WelcomeProtocol.Agree(own, KeyOf(guest.Change).Span));
        }
        return agreed;
    }
}
