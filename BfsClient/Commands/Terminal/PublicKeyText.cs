using System.Security.Cryptography;
using BfsCore.Crypto;

namespace BfsClient.Commands.Terminal;

/// <summary>A public key as people pass it on, and as they compare it.</summary>
internal static class PublicKeyText
{
    public const string Prefix = "bfs-key-";

    private const int FingerprintBytes = 10;

    /// <summary>The characters of every key, with the prefix.</summary>
    public static int Length => Of(new byte[PublicKeys.PointBytes]).Length;

    public static string Of(ReadOnlySpan<byte> point) => PastedText.Encode(Prefix, point);

    /// <summary>Short enough to read out on the telephone: five groups of four hexadecimal digits.</summary>
    public static string Fingerprint(ReadOnlySpan<byte> point) => FingerprintOfDigest(SHA256.HashData(point));

    /// <param name="digest">The beginning of the key's SHA-256.</param>
    public static string FingerprintOfDigest(byte[] digest) => string.Join('-',
        Convert.ToHexStringLower(digest, 0, FingerprintBytes).Chunk(4).Select(g => new string(g)));

    /// <summary>Also reads the base64 of cluster.json.</summary>
    /// <exception cref="CommandException">It is no valid key.</exception>
    public static byte[] Parse(string text)
    {
        if (text.Contains("PRIVATE KEY", StringComparison.Ordinal))
        {
            throw UsageError.Of("that is a private key, which must stay on its machine: give the public key, "
                + $"which starts with {Prefix}");
        }
        byte[] point = new byte[PublicKeys.PointBytes];
        if (!Convert.TryFromBase64String(text.Trim().Trim('"', '\'', ','), point, out int length)
            || length != point.Length)
        {
            point = PastedText.Decode(Prefix, "public key", text);
        }
        return IsOnCurve(point) ? point
            : throw UsageError.Of("the public key is no P-256 key: copy it again");
    }

    private static bool IsOnCurve(byte[] point)
    {
        try
        {
            using ECDsa? key = PublicKeys.ParsePoint(point) is { } parameters ? P256.Signer(parameters) : null;
            return key is not null;
        }
        catch (CryptographicException)
        {
            return false;
        }
    }
}
