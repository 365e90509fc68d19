using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;

namespace BfsDrive.Encryption;

/// <summary>The secret that opens an encrypted directory without any client's key.</summary>
internal sealed class RecoveryKey(byte[] secret)
{
    public const int SecretBytes = 32;

    private const int CheckBytes = 3;
    private const int Characters = (SecretBytes + CheckBytes) * 8 / 5;
    private const int GroupLength = 8;

    public ReadOnlySpan<byte> Secret => secret;

    public static RecoveryKey Generate(IEntropy entropy)
    {
        byte[] secret = new byte[SecretBytes];
        entropy.Fill(secret);
        return new RecoveryKey(secret);
    }

    /// <summary>Ignores case, spaces and dashes, and takes 0, 1 and 8 for the letters that they resemble.</summary>
    /// <param name="problem">Why the text is no key; it never quotes the text.</param>
    public static RecoveryKey? Parse(string text, out string problem)
    {
        string digits = string.Concat(text.Where(c => c != '-' && !char.IsWhiteSpace(c))).ToUpperInvariant()
            .Replace('0', 'O').Replace('1', 'I').Replace('8', 'B');
        byte[] bytes = Base32.Decode(digits);
        if (digits.Length != Characters || bytes.Length != SecretBytes + CheckBytes)
        {
            problem = $"that is not a recovery key, which has {Characters / GroupLength} groups of {GroupLength} "
                + "letters and digits";
            return null;
        }
        RecoveryKey key = new(bytes[..SecretBytes]);
        bool isIntact = bytes.AsSpan().SequenceEqual(key.WithCheck());
        problem = isIntact ? "" : "the recovery key is mistyped: its checksum does not match";
        return isIntact ? key : null;
    }

    public string ToText() =>
        string.Join('-', Base32.Encode(WithCheck()).Chunk(GroupLength).Select(group => new string(group)));

    public KeySigner CreatePair() => KeyDerivation.Pair(secret, "recovery"u8);

    private byte[] WithCheck() => [.. secret, .. SHA256.HashData(secret).AsSpan(0, CheckBytes)];
}
