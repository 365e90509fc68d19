using System.Security.Cryptography;

namespace BfsCore.Crypto;

/// <summary>
/// Creates P-256 keys: the system's, or where it lacks the curve, as under Wine, <see cref="ManagedEcdsa"/> and
/// <see cref="ManagedEcdh"/>.
/// </summary>
internal static class P256
{
    private static readonly bool s_systemHasIt = !OperatingSystem.IsWindows() || SystemHasIt();

    public static ECDsa NewSigner() => s_systemHasIt ? ECDsa.Create(ECCurve.NamedCurves.nistP256) : new ManagedEcdsa();

    /// <exception cref="CryptographicException">The point is not on the curve.</exception>
    public static ECDsa Signer(in ECParameters key) => With(s_systemHasIt ? ECDsa.Create() : new ManagedEcdsa(), key);

    public static ECDiffieHellman NewAgreement() =>
        s_systemHasIt ? ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256) : new ManagedEcdh();

    /// <exception cref="CryptographicException">The point is not on the curve.</exception>
    public static ECDiffieHellman Agreement(in ECParameters key)
    {
        ECDiffieHellman agreement = s_systemHasIt ? ECDiffieHellman.Create() : new ManagedEcdh();
        try
        {
            agreement.ImportParameters(key);
            return agreement;
        }
        catch
        {
            agreement.Dispose();
            throw;
        }
    }

    private static ECDsa With(ECDsa signer, in ECParameters key)
    {
        try
        {
            signer.ImportParameters(key);
            return signer;
        }
        catch
        {
            signer.Dispose();
            throw;
        }
    }

    private static bool SystemHasIt()
    {
        try
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            _ = key.ExportParameters(false);
            return true;
        }
        catch (Exception e) when (e is CryptographicException or PlatformNotSupportedException)
        {
            return false;
        }
    }
}
