using System.Buffers.Binary;
using BfsCore.Crypto;

namespace BfsCore.Membership.Joining;

/// <summary>
/// What a founder tells the others: its public keys, and the cluster that it has assembled. It is signed with those
/// keys, so nobody can present another's key or confirm in another's name.
///
///     0 replica i32   4 replica's key (65)   69 administrator's key (65, or zeros)   134 fingerprint (32)
///   166 replica's signature (64)   230 administrator's signature (64, or zeros)
/// </summary>
/// <param name="AdministratorKey">Empty unless the hosts' operators are the administrators.</param>
/// <param name="Fingerprint">Zero until the founder has all keys.</param>
internal sealed record FounderCard(ReplicaId Replica, byte[] ReplicaKey, byte[] AdministratorKey, Digest Fingerprint,
    byte[] Bytes)
{
    public const int SizeBytes = ContentBytes + (2 * SignatureBytes);

    private const int ReplicaKeyAt = 4, AdministratorKeyAt = 69, FingerprintAt = 134, ContentBytes = 166;
    private const int SignatureBytes = 64;

    public static FounderCard Sign(FoundingInvitation invitation, ReplicaId replica, KeySigner key,
        KeySigner? administrator, in Digest fingerprint)
    {
        byte[] bytes = new byte[SizeBytes];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, replica.Value);
        key.PublicKey.CopyTo(bytes, ReplicaKeyAt);
        administrator?.PublicKey.CopyTo(bytes, AdministratorKeyAt);
        fingerprint.Write(bytes.AsSpan(FingerprintAt));
        byte[] statement = Statement(invitation, bytes);
        key.Sign(statement, bytes.AsSpan(ContentBytes, SignatureBytes));
        administrator?.Sign(statement, bytes.AsSpan(ContentBytes + SignatureBytes));
        return new FounderCard(replica, key.PublicKey, administrator?.PublicKey ?? [], fingerprint, bytes);
    }

    /// <summary>Accepts any bytes; null unless they are a signed card for this invitation and replica.</summary>
    public static FounderCard? Read(FoundingInvitation invitation, ReplicaId replica, byte[]? bytes)
    {
        if (bytes?.Length != SizeBytes || BinaryPrimitives.ReadInt32LittleEndian(bytes) != replica.Value)
        {
            return null;
        }
        var card = new FounderCard(replica, bytes[ReplicaKeyAt..AdministratorKeyAt],
            invitation.Signatures > 0 ? bytes[AdministratorKeyAt..FingerprintAt] : [],
            Digest.Read(bytes.AsSpan(FingerprintAt)), bytes);
        byte[] statement = Statement(invitation, bytes);
        return PublicKeys.Verify(card.ReplicaKey, statement, bytes.AsSpan(ContentBytes, SignatureBytes))
            && (invitation.Signatures == 0
                || PublicKeys.Verify(card.AdministratorKey, statement, bytes.AsSpan(ContentBytes + SignatureBytes)))
            ? card : null;
    }

    public bool HasKeysOf(FounderCard other) => ReplicaKey.AsSpan().SequenceEqual(other.ReplicaKey)
        && AdministratorKey.AsSpan().SequenceEqual(other.AdministratorKey);

    private static byte[] Statement(FoundingInvitation invitation, byte[] card) =>
        [.. "bfs founder"u8, .. invitation.Secret, .. card.AsSpan(0, ContentBytes)];
}
