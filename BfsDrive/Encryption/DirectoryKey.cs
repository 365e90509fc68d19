using System.Buffers;
using System.Buffers.Text;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsDrive.Encryption;

/// <summary>One key of an encrypted directory, and all that derives from it. For one thread.</summary>
/// <param name="number">From 1 on.</param>
internal sealed class DirectoryKey(int number, byte[] secret)
{
    public const int SecretBytes = 32;

    private const int MaxPaddedBytes = FileLimits.MaxNameBytes + 1;

    private AesSiv? _names;

    public int Number => number;

    public ReadOnlySpan<byte> Secret => secret;

    private AesSiv Names => _names ??= new AesSiv(Derive("names"u8, AesSiv.KeyBytes));

    public static DirectoryKey Generate(int number, IEntropy entropy)
    {
        byte[] secret = new byte[SecretBytes];
        entropy.Fill(secret);
        return new DirectoryKey(number, secret);
    }

    public byte[] Derive(ReadOnlySpan<byte> label, int length, ReadOnlySpan<byte> context = default) =>
        KeyDerivation.Derive(secret, label, length, context);

    /// <summary>
    /// Of key 1: the mark of the root. It binds the recovery key, which a revoked client could replace otherwise.
    /// </summary>
    public EncryptionMark RootMark(ReadOnlySpan<byte> recoveryPublicKey)
    {
        WireReader identity = new([.. Derive("identity"u8, EncryptionMark.IdentityBytes, recoveryPublicKey), 0]);
        return new EncryptionMark(identity.U32(), identity.U64(), FirstKey: 1, Key: 1, IsRoot: true);
    }

    /// <param name="salt">Of the directory.</param>
    /// <param name="name">1 to 255 bytes.</param>
    public byte[] EncryptName(ulong salt, ReadOnlySpan<byte> name)
    {
        int paddedBytes = PaddedBytesOf(name.Length);
        Span<byte> padded = stackalloc byte[paddedBytes];
        padded.Clear();
        name.CopyTo(padded);
        Span<byte> encrypted = stackalloc byte[AesSiv.TagBytes + paddedBytes];
        Names.Encrypt(BitConverter.GetBytes(salt), padded, encrypted);
        return WithDigit(encrypted);
    }

    /// <returns>Null unless it is authentic, and a valid name in the one form that a lookup finds.</returns>
    public byte[]? DecryptName(ulong salt, ReadOnlySpan<byte> stored)
    {
        Span<byte> encrypted = stackalloc byte[AesSiv.TagBytes + MaxPaddedBytes];
        if (StoredName.KeyOf(stored) != number
            || Base64Url.DecodeFromUtf8(stored[1..], encrypted, out _, out int length) != OperationStatus.Done)
        {
            return null;
        }
        Span<byte> padded = stackalloc byte[length - AesSiv.TagBytes];
        if (!Names.TryDecrypt(BitConverter.GetBytes(salt), encrypted[..length], padded))
        {
            return null;
        }
        // Another holder of the key is not trusted to send a path's component.
        ReadOnlySpan<byte> name = padded.TrimEnd((byte)0);
        bool isValid = PaddedBytesOf(name.Length) == padded.Length && name.Length <= FileLimits.MaxNameBytes
            && !name.ContainsAny((byte)'/', (byte)0) && !name.SequenceEqual("."u8) && !name.SequenceEqual(".."u8);
        return isValid ? name.ToArray() : null;
    }

    /// <summary>The name under which a file stores an extended attribute.</summary>
    public byte[] AttributeName(ulong salt, ReadOnlySpan<byte> name) =>
    [
        .. StoredName.AttributePrefix,
        .. WithDigit(Derive("attribute"u8, StoredName.TagBytes, [.. BitConverter.GetBytes(salt), .. name])),
    ];

    private static int PaddedBytesOf(int length) =>
        (length + StoredName.PaddingBytes - 1) / StoredName.PaddingBytes * StoredName.PaddingBytes;

    private byte[] WithDigit(ReadOnlySpan<byte> bytes)
    {
        byte[] text = new byte[1 + Base64Url.GetEncodedLength(bytes.Length)];
        text[0] = StoredName.DigitOf(number);
        Base64Url.EncodeToUtf8(bytes, text.AsSpan(1));
        return text;
    }
}
