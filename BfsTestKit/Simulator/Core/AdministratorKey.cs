using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;

namespace BfsSim;

/// <summary>The fixed key that signs membership changes in simulated clusters.</summary>
internal static class AdministratorKey
{
    private static readonly ECParameters s_key = new()
    {
        Curve = ECCurve.NamedCurves.nistP256,
        D = [.. new byte[31], 7],
    };

    private static readonly Signer s_signer = new();

    public static byte[] PublicKey { get; } = s_signer.PublicKey;

    public static MemberChange Sign(MemberChange change)
    {
        lock (s_signer)
        {
            return change.SignedBy(s_signer);
        }
    }

    /// <summary>Signs the same in every run.</summary>
    private sealed class Signer : ISigner, IDisposable
    {
        private readonly ManagedEcdsa _ecdsa = new();

        public Signer() => _ecdsa.ImportParameters(s_key);

        public byte[] PublicKey => PublicKeys.ToPoint(_ecdsa.ExportParameters(false).Q);

        public ulong NextCounter() => throw new NotSupportedException();

        public void Sign(ReadOnlySpan<byte> message, Span<byte> signature) =>
            _ecdsa.SignHash(SHA256.HashData(message)).CopyTo(signature);

        public bool TryAgree(ReadOnlySpan<byte> ephemeralPublicKey, Span<byte> sharedSecret) => false;

        public void Dispose() => _ecdsa.Dispose();
    }
}
