using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Net.Calls;

namespace BfsDrive.Sessions;

/// <summary>
/// A member's signed ephemeral public key, which gives it an encrypted and authenticated channel to each replica in one
/// message: the key of that channel is the ECDH of the ephemeral key and the replica's. It uses no counter, and so does
/// not disturb a mount that runs with the same private key. Thread-safe.
///
///     0 principal i32   4 ephemeral point   69 signature of a label and all before
/// </summary>
internal sealed class SessionTicket
{
    public const int SizeBytes = SignatureAt + SignatureBytes;

    private const int PointAt = sizeof(int);
    private const int SignatureAt = PointAt + PublicKeys.PointBytes;
    private const int SignatureBytes = 64;
    private const int SecretBytes = 32;

    private readonly byte[] _bytes = new byte[SizeBytes];
    private readonly ECParameters _ephemeral;

    /// <summary>By the replica's public key, since replicas are replaced.</summary>
    private readonly ConcurrentDictionary<string, CallCipher?> _ciphers = [];

    /// <param name="signer">Used during this call only.</param>
    public SessionTicket(int principal, ISigner signer)
    {
        using ECDiffieHellman ephemeral = P256.NewAgreement();
        _ephemeral = ephemeral.ExportParameters(true);
        BinaryPrimitives.WriteInt32LittleEndian(_bytes, principal);
        PublicKeys.ToPoint(_ephemeral.Q).CopyTo(_bytes, PointAt);
        signer.Sign(Signed(_bytes), _bytes.AsSpan(SignatureAt));
    }

    public ReadOnlySpan<byte> Bytes => _bytes;

    public static int PrincipalOf(ReadOnlySpan<byte> ticket) => BinaryPrimitives.ReadInt32LittleEndian(ticket);

    /// <summary>Administrators have no ids, so their tickets name their places in the list, from -1 down.</summary>
    public static int PrincipalOfAdministrator(int index) => ~index;

    /// <summary>A replica's side. Any bytes of the right size are allowed.</summary>
    /// <returns>Null unless the owner of <paramref name="publicKey"/> has signed the ticket.</returns>
    public static CallCipher? Accept(ReadOnlySpan<byte> ticket, ReadOnlySpan<byte> publicKey, ISigner replica)
    {
        Span<byte> secret = stackalloc byte[SecretBytes];
        return new PublicKey(publicKey).Verify(Signed(ticket), ticket[SignatureAt..])
            && replica.TryAgree(ticket[PointAt..SignatureAt], secret)
                ? new CallCipher(secret, ticket[..SignatureAt]) : null;
    }

    /// <returns>Null for a replica without a valid key.</returns>
    public CallCipher? CipherFor(ReplicaInfo replica) =>
        _ciphers.GetOrAdd(Convert.ToHexString(replica.PublicKey.Span), _ =>
        {
            if (PublicKeys.ParsePoint(replica.PublicKey.Span) is not { } point)
            {
                return null;
            }
            try
            {
                using ECDiffieHellman own = P256.Agreement(_ephemeral), other = P256.Agreement(point);
                return new CallCipher(own.DeriveRawSecretAgreement(other.PublicKey), _bytes.AsSpan(0, SignatureAt));
            }
            catch (CryptographicException)
            {
                return null;
            }
        });

    private static byte[] Signed(ReadOnlySpan<byte> ticket) => [.. "bfs session ticket"u8, .. ticket[..SignatureAt]];
}
