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
    public static ECDiffieHellman Agreement(in ECParameters key) =>
        With(s_systemHasIt ? ECDiffieHellman.Create() : new ManagedEcdh(), key);

    private static T With<T>(T algorithm, in ECParameters key) where T : ECAlgorithm
    {
        try
        {
            algorithm.ImportParameters(key);
            return algorithm;
        }
        catch
        {
            algorithm.Dispose();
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
