using System.Security.Cryptography;
using Org.BouncyCastle.Asn1.Nist;
using Org.BouncyCastle.Asn1.X9;
using Org.BouncyCastle.Crypto.Digests;
using Org.BouncyCastle.Crypto.Parameters;
using Org.BouncyCastle.Crypto.Signers;
using Org.BouncyCastle.Math;
using Org.BouncyCastle.Utilities;
using Point = Org.BouncyCastle.Math.EC.ECPoint;

namespace BfsCore.Crypto;

/// <summary>A P-256 key on BouncyCastle's arithmetic.</summary>
internal sealed class ManagedKey
{
    private const string Identifier = "1.2.840.10045.3.1.7";
    private const int FieldBytes = 32;

    private static readonly X9ECParameters s_curve = NistNamedCurves.GetByName("P-256");

    private readonly Point _point;
    private readonly BigInteger? _secret;

    private ManagedKey(Point point, BigInteger? secret) => (_point, _secret) = (point.Normalize(), secret);

    private static ECDomainParameters Domain { get; } = new(s_curve.Curve, s_curve.G, s_curve.N, s_curve.H);

    public ECPublicKeyParameters Public => new(_point, Domain);

    /// <exception cref="CryptographicException">It is only the public half.</exception>
    public ECPrivateKeyParameters Secret =>
        new(_secret ?? throw new CryptographicException("the private key is missing"), Domain);

    public static ManagedKey New()
    {
        byte[] random = new byte[FieldBytes];
        BigInteger secret;
        do
        {
            new Hosting.SystemEntropy().Fill(random);
            secret = new BigInteger(1, random);
        }
        while (secret.SignValue == 0 || secret.CompareTo(s_curve.N) >= 0);
        return new ManagedKey(s_curve.G.Multiply(secret), secret);
    }

    /// <exception cref="CryptographicException">The point is not on the curve.</exception>
    public static ManagedKey From(in ECParameters key)
    {
        try
        {
            BigInteger? secret = key.D is null ? null : new BigInteger(1, key.D);
            Point point = key.Q.X is null
                ? s_curve.G.Multiply(secret ?? throw new CryptographicException("the key is empty"))
                : s_curve.Curve.ValidatePoint(new BigInteger(1, key.Q.X), new BigInteger(1, key.Q.Y));
            return new ManagedKey(point, secret);
        }
        catch (ArgumentException e)
        {
            throw new CryptographicException(e.Message, e);
        }
    }

    public ECParameters Export(bool withSecret) => new()
    {
        Curve = ECCurve.CreateFromValue(Identifier),
        Q = new ECPoint
        {
            X = Bytes(_point.AffineXCoord.ToBigInteger()),
            Y = Bytes(_point.AffineYCoord.ToBigInteger()),
        },
        D = withSecret ? Bytes(Secret.D) : null,
    };

    /// <summary>The x coordinate that both sides get.</summary>
    public byte[] AgreeWith(ManagedKey other) =>
        Bytes(other._point.Multiply(Secret.D).Normalize().AffineXCoord.ToBigInteger());

    public static byte[] Bytes(BigInteger number) => BigIntegers.AsUnsignedByteArray(FieldBytes, number);
}

/// <summary>Signatures with a <see cref="ManagedKey"/>; the nonce follows from key and message (RFC 6979).</summary>
internal sealed class ManagedEcdsa : ECDsa
{
    private const int HalfBytes = 32;

    private ManagedKey _key = ManagedKey.New();

    public override void GenerateKey(ECCurve curve) => _key = ManagedKey.New();

    public override void ImportParameters(ECParameters parameters) => _key = ManagedKey.From(parameters);

    public override ECParameters ExportParameters(bool includePrivateParameters) =>
        _key.Export(includePrivateParameters);

    public override byte[] SignHash(byte[] hash)
    {
        var signer = new ECDsaSigner(new HMacDsaKCalculator(new Sha256Digest()));
        signer.Init(true, _key.Secret);
        BigInteger[] halves = signer.GenerateSignature(hash);
        return [.. ManagedKey.Bytes(halves[0]), .. ManagedKey.Bytes(halves[1])];
    }

    public override bool VerifyHash(byte[] hash, byte[] signature)
    {
        var signer = new ECDsaSigner();
        signer.Init(false, _key.Public);
        return signature.Length == 2 * HalfBytes
            && signer.VerifySignature(hash, new BigInteger(1, signature[..HalfBytes]),
                new BigInteger(1, signature[HalfBytes..]));
    }
}

/// <summary>Shared secrets with a <see cref="ManagedKey"/>.</summary>
internal sealed class ManagedEcdh : ECDiffieHellman
{
    private ManagedKey _key = ManagedKey.New();

    public override ECDiffieHellmanPublicKey PublicKey => new PublicHalf(_key.Export(withSecret: false));

    public override void GenerateKey(ECCurve curve) => _key = ManagedKey.New();

    public override void ImportParameters(ECParameters parameters) => _key = ManagedKey.From(parameters);

    public override ECParameters ExportParameters(bool includePrivateParameters) =>
        _key.Export(includePrivateParameters);

    public override byte[] DeriveRawSecretAgreement(ECDiffieHellmanPublicKey otherPartyPublicKey) =>
        _key.AgreeWith(ManagedKey.From(otherPartyPublicKey.ExportParameters()));

    private sealed class PublicHalf(ECParameters parameters) : ECDiffieHellmanPublicKey
    {
        public override ECParameters ExportParameters() => parameters;

        public override ECParameters ExportExplicitParameters() => parameters;
    }
}
