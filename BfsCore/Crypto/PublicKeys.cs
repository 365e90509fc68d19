using System.Security.Cryptography;

namespace BfsCore.Crypto;

/// <summary>P-256 keys: points are 65 bytes (0x04, X, Y), signatures 64 (r, s), secrets 32.</summary>
internal static class PublicKeys
{
    public const int PointBytes = 65;

    private const int CachedKeys = 12;

    /// <summary>The keys used last, mostly the administrators': importing one costs several verifications.</summary>
    [ThreadStatic]
    private static List<(byte[] Point, PublicKey Key)>? s_recent;

    /// <summary>A public key from its uncompressed point; null if the encoding is invalid.</summary>
    public static ECParameters? ParsePoint(ReadOnlySpan<byte> point)
    {
        if (point.Length != PointBytes || point[0] != 4)
        {
            return null;
        }
        return new ECParameters
        {
            Curve = ECCurve.NamedCurves.nistP256,
            Q = new ECPoint { X = point[1..33].ToArray(), Y = point[33..].ToArray() },
        };
    }

    /// <summary>The uncompressed point of a public key.</summary>
    public static byte[] ToPoint(in ECPoint q)
    {
        byte[] x = q.X!;
        byte[] y = q.Y!;
        byte[] point = new byte[PointBytes];
        point[0] = 4;
        x.CopyTo(point, 1 + 32 - x.Length);
        y.CopyTo(point, 33 + 32 - y.Length);
        return point;
    }

    /// <summary>Verifies a signature made by <see cref="ISigner.Sign"/>. Any bytes are allowed.</summary>
    public static bool Verify(ReadOnlySpan<byte> publicKey, ReadOnlySpan<byte> message, ReadOnlySpan<byte> signature) =>
        Import(publicKey).Verify(message, signature);

    internal static bool IsOnCurve(ReadOnlySpan<byte> point) => Import(point).IsValid;

    private static PublicKey Import(ReadOnlySpan<byte> point)
    {
        List<(byte[] Point, PublicKey Key)> recent = s_recent ??= [];
        int at = 0;
        while (at < recent.Count && !point.SequenceEqual(recent[at].Point))
        {
            at++;
        }
        (byte[] Point, PublicKey Key) used = at < recent.Count ? recent[at] : (point.ToArray(), new PublicKey(point));
        if (at < recent.Count || at == CachedKeys)
        {
            recent.RemoveAt(Math.Min(at, CachedKeys - 1));
        }
        recent.Insert(0, used);
        return used.Key;
    }
}

/// <summary>An imported public key, for repeated use on one thread.</summary>
internal sealed class PublicKey(ReadOnlySpan<byte> point)
{
    private readonly ECDsa? _key = TryImport(point);

    internal bool IsValid => _key is not null;

    /// <summary>As <see cref="PublicKeys.Verify"/>.</summary>
    public bool Verify(ReadOnlySpan<byte> message, ReadOnlySpan<byte> signature)
    {
        try
        {
            return _key is not null && _key.VerifyData(message, signature, HashAlgorithmName.SHA256);
        }
        catch (CryptographicException)
        {
            return false;
        }
    }

    private static ECDsa? TryImport(ReadOnlySpan<byte> point)
    {
        try
        {
            return PublicKeys.ParsePoint(point) is { } parameters ? P256.Signer(parameters) : null;
        }
        catch (CryptographicException)
        {
            return null;
        }
    }
}

/// <summary>A signer whose private key is in this process.</summary>
internal sealed class KeySigner : ISigner, IDisposable
{
    private readonly ECDsa _signing;
    private readonly ECDiffieHellman _agreement;
    private readonly Func<ulong> _nextCounter;

    /// <param name="key">A P-256 private key.</param>
    /// <param name="nextCounter">Returns increasing values, across restarts.</param>
    public KeySigner(ECParameters key, Func<ulong> nextCounter)
    {
        _signing = P256.Signer(key);
        _agreement = P256.Agreement(key);
        _nextCounter = nextCounter;
        PublicKey = PublicKeys.ToPoint(key.Q);
    }

    /// <summary>The public point, 65 bytes.</summary>
    public byte[] PublicKey { get; }

    public ulong NextCounter() => _nextCounter();

    public void Sign(ReadOnlySpan<byte> message, Span<byte> signature) =>
        _signing.SignData(message, signature, HashAlgorithmName.SHA256);

    public bool TryAgree(ReadOnlySpan<byte> ephemeralPublicKey, Span<byte> sharedSecret)
    {
        if (PublicKeys.ParsePoint(ephemeralPublicKey) is not { } parameters)
        {
            return false;
        }
        try
        {
            using var other = P256.Agreement(parameters);
            _agreement.DeriveRawSecretAgreement(other.PublicKey).CopyTo(sharedSecret);
            return true;
        }
        catch (CryptographicException)
        {
            return false;
        }
    }

    public void Dispose()
    {
        _signing.Dispose();
        _agreement.Dispose();
    }
}
