using System.Security.Cryptography;

namespace BfsCore.Net.Calls;

/// <summary>AES-GCM with random nonces, under a key that is derived from a secret. Thread-safe.</summary>
internal sealed class CallCipher
{
    public const int OverheadBytes = NonceBytes + TagBytes;

    private const int NonceBytes = 12;
    private const int TagBytes = 16;

    private readonly byte[] _key = new byte[16];

    public CallCipher(ReadOnlySpan<byte> secret, ReadOnlySpan<byte> salt) =>
        HKDF.DeriveKey(HashAlgorithmName.SHA256, secret, _key, salt, "bfs call"u8);

    /// <param name="context">Is not sent, and must be the same when the message is opened.</param>
    public byte[] Seal(ReadOnlySpan<byte> plain, ReadOnlySpan<byte> context)
    {
        byte[] message = new byte[OverheadBytes + plain.Length];
        RandomNumberGenerator.Fill(message.AsSpan(0, NonceBytes));
        using var aes = new AesGcm(_key, TagBytes);
        aes.Encrypt(message.AsSpan(0, NonceBytes), plain, message.AsSpan(OverheadBytes),
            message.AsSpan(NonceBytes, TagBytes), context);
        return message;
    }

    /// <summary>Any bytes are allowed; null if they are not authentic.</summary>
    public byte[]? Open(ReadOnlySpan<byte> message, ReadOnlySpan<byte> context)
    {
        if (message.Length < OverheadBytes)
        {
            return null;
        }
        byte[] plain = new byte[message.Length - OverheadBytes];
        try
        {
            using var aes = new AesGcm(_key, TagBytes);
            aes.Decrypt(message[..NonceBytes], message[OverheadBytes..], message.Slice(NonceBytes, TagBytes), plain,
                context);
            return plain;
        }
        catch (CryptographicException)
        {
            return null;
        }
    }
}
