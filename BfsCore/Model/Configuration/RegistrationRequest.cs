using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>
/// Asks for a record in the <see cref="ClientRegistry"/>: "REGISTER", the record, and the signatures of
/// <see cref="SignersIn"/>. The record names its generation, so a request executes at most once.
/// </summary>
internal sealed class RegistrationRequest
{
    private const int SignatureBytes = ChangeEncoding.SignatureBytes, MaxSignatures = 2;
    private const int SignaturesAt = sizeof(ulong) + Registration.SizeBytes;

    private RegistrationRequest(byte[] bytes) =>
        (Bytes, Record) = (bytes, Registration.Read(bytes.AsSpan(sizeof(ulong))));

    public byte[] Bytes { get; }

    public Registration Record { get; }

    private static ReadOnlySpan<byte> Magic => "REGISTER"u8;

    public static bool Matches(ReadOnlySpan<byte> bytes) => bytes.StartsWith(Magic)
        && bytes.Length is >= SignaturesAt and <= SignaturesAt + (MaxSignatures * SignatureBytes);

    /// <summary>Parses a request, which may be malformed or hostile. Checks no signature.</summary>
    public static RegistrationRequest? TryRead(ReadOnlySpan<byte> bytes) =>
        Matches(bytes) ? new RegistrationRequest(bytes.ToArray()) : null;

    /// <param name="signers">In the order of <see cref="SignersIn"/>.</param>
    public static RegistrationRequest Sign(Registration record, ClusterConfig members, params ISigner[] signers)
    {
        byte[] bytes = [.. Magic, .. record.Encode(), .. new byte[signers.Length * SignatureBytes]];
        for (int i = 0; i < signers.Length; i++)
        {
            signers[i].Sign(Statement(record, members),
                bytes.AsSpan(SignaturesAt + (i * SignatureBytes), SignatureBytes));
        }
        return new RegistrationRequest(bytes);
    }

    /// <summary>Whether it can execute with these members, apart from its signatures and the time.</summary>
    public bool IsPossibleIn(ClusterConfig members) => SignersIn(members) is not null;

    /// <summary>Whether it can execute with these members, and has valid signatures.</summary>
    public bool IsAuthorizedIn(ClusterConfig members)
    {
        if (SignersIn(members) is not { } keys || Bytes.Length != SignaturesAt + (keys.Length * SignatureBytes))
        {
            return false;
        }
        byte[] statement = Statement(Record, members);
        return keys.Index().All(key => PublicKeys.Verify(key.Item.Span, statement,
            Bytes.AsSpan(SignaturesAt + (key.Index * SignatureBytes), SignatureBytes)));
    }

    /// <summary>The open standing invitation that it uses, with the uses that are left; or null.</summary>
    public MemberChange? InvitationIn(ClusterConfig members) =>
        members.Invitations.FirstOrDefault(open => open.Uses > 0 && open.Number == Record.Invitation);

    private static byte[] Statement(Registration record, ClusterConfig members)
    {
        byte[] cluster = new byte[Digest.SizeBytes];
        members.Identity().Write(cluster);
        return [.. "BFS signed registration"u8, .. cluster, .. record.Encode()];
    }

    /// <returns>
    /// The keys that must sign; null if the request cannot execute. A lapse needs none, because the times in the state
    /// decide it.
    /// </returns>
    private ReadOnlyMemory<byte>[]? SignersIn(ClusterConfig members)
    {
        if (!members.HasAdministrators || ClientPlaces.Find(members.Clients, Record.Principal) is not { } place)
        {
            return null;
        }
        if (place.Exists)
        {
            return place is { SilenceSeconds: > 0, Owner: null } && Record == Registration.Lapse(place) ? [] : null;
        }
        // Only the administrators may give away a place for which they have invited somebody.
        if (members.Invitations.Any(open => open.Principal == Record.Principal))
        {
            return null;
        }
        if (ClientPlaces.Find(members.Clients, Record.Owner) is { Exists: true, Owner: null } owner)
        {
            bool hasRoom = ClientPlaces.WithKeyOf(members.Clients, owner).Count() <= ClientPlaces.MaxSiblings;
            return hasRoom && Record == Registration.Sibling(place, owner) ? [owner.PublicKey] : null;
        }
        // A machine that retries with another place must not get both. Its own key signs too, so that nobody joins with
        // another's key.
        bool isMember =
            members.Clients.Any(one => one.Exists && one.PublicKey.Span.SequenceEqual(Record.PublicKey.Span));
        return !isMember && InvitationIn(members) is { } invitation
            && Record == Registration.Guest(place, invitation, Record.PublicKey)
            ? [invitation.InvitationKey, Record.PublicKey] : null;
    }
}
