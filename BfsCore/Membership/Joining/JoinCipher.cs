using System.Security.Cryptography;

namespace BfsCore.Membership.Joining;

/// <summary>AES-GCM with random nonces, for the few datagrams that a machine exchanges before it is a member.</summary>
internal sealed class JoinCipher(ReadOnlySpan<byte> secret, ReadOnlySpan<byte> purpose)
{
    public const int OverheadBytes = NonceBytes + TagBytes;

    private const int KeyBytes = 16, NonceBytes = 12, TagBytes = 16;

    private readonly byte[] _key = Derive(secret, purpose, KeyBytes);

    /// <summary>HKDF-SHA-256: independent bytes for each purpose.</summary>
    public static byte[] Derive(ReadOnlySpan<byte> secret, ReadOnlySpan<byte> purpose, int count)
    {
        byte[] derived = new byte[count];
        HKDF.DeriveKey(HashAlgorithmName.SHA256, secret, derived, default, purpose);
        return derived;
    }

    /// <summary>Fills a datagram after its header, which is authenticated but not encrypted.</summary>
    /// <param name="contents">Shorter than the datagram by the header and <see cref="OverheadBytes"/>.</param>
    public void Seal(Span<byte> datagram, int headerBytes, ReadOnlySpan<byte> contents)
    {
        Span<byte> nonce = datagram.Slice(headerBytes, NonceBytes);
        RandomNumberGenerator.Fill(nonce);
        using var cipher = new AesGcm(_key, TagBytes);
        cipher.Encrypt(nonce, contents, datagram[(headerBytes + NonceBytes)..^TagBytes], datagram[^TagBytes..],
            datagram[..headerBytes]);
    }

    /// <summary>Accepts any bytes; null unless they were sealed with this key.</summary>
    public byte[]? Open(ReadOnlySpan<byte> datagram, int headerBytes)
    {
        if (datagram.Length < headerBytes + OverheadBytes)
        {
            return null;
        }
        byte[] contents = new byte[datagram.Length - headerBytes - OverheadBytes];
        try
        {
            using var cipher = new AesGcm(_key, TagBytes);
            cipher.Decrypt(datagram.Slice(headerBytes, NonceBytes), datagram[(headerBytes + NonceBytes)..^TagBytes],
                datagram[^TagBytes..], contents, datagram[..headerBytes]);
            return contents;
        }
        catch (AuthenticationTagMismatchException)
        {
            return null;
        }
    }
}
