using System.Security.Cryptography;
using BfsCore.Crypto;

namespace BfsDrive.Encryption;

/// <summary>The functions "derive" and "pair" of docs/internals/encryption.md, "Format".</summary>
internal static class KeyDerivation
{
    public static byte[] Derive(ReadOnlySpan<byte> key, ReadOnlySpan<byte> label, int length,
        ReadOnlySpan<byte> context = default)
    {
        byte[] derived = new byte[length];
        HKDF.Expand(HashAlgorithmName.SHA256, key, derived, [.. "bfs "u8, .. label, 0, .. context]);
        return derived;
    }

    /// <summary>A P-256 key.</summary>
    public static KeySigner Pair(ReadOnlySpan<byte> key, ReadOnlySpan<byte> label)
    {
        using ECDiffieHellman pair = P256.Agreement(PrivateHalf(key, label));
        return new KeySigner(pair.ExportParameters(includePrivateParameters: true), nextCounter: () => 0);
    }

    /// <summary>A signature by <see cref="Pair"/>. It is deterministic, so that simulations repeat.</summary>
    public static byte[] Sign(ReadOnlySpan<byte> key, ReadOnlySpan<byte> label, byte[] message)
    {
        using ManagedEcdsa signer = new();
        signer.ImportParameters(PrivateHalf(key, label));
        return signer.SignHash(SHA256.HashData(message));
    }

    private static ECParameters PrivateHalf(ReadOnlySpan<byte> key, ReadOnlySpan<byte> label)
    {
        byte[] scalar = Derive(key, label, 32);
        // So it is below the order of the group.
        scalar[0] &= 0x7f;
        return new ECParameters { Curve = ECCurve.NamedCurves.nistP256, D = scalar };
    }
}
