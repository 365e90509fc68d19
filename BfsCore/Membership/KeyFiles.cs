using System.Security.Cryptography;
using System.Text;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership;

/// <summary>Long-term keys (§4.2): P-256 private keys as PKCS#8 PEM in files that only their owner may read.</summary>
internal static class KeyFiles
{
    private const UnixFileMode Others = UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute
        | UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    private const int MaxFileBytes = 64 * 1024;
    private const string Curve = "1.2.840.10045.3.1.7";

    /// <summary>Generates a key and writes it.</summary>
    /// <returns>The public point, 65 bytes.</returns>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public static byte[] Create(string path)
    {
        using var key = P256.NewSigner();
        DurableFile.Replace(path, Encoding.ASCII.GetBytes(key.ExportPkcs8PrivateKeyPem() + "\n"), secret: true);
        return PublicKeys.ToPoint(key.ExportParameters(false).Q);
    }

    /// <summary>Reads a private key.</summary>
    /// <param name="expectedPublicKey">From the cluster file; a key that does not match is refused.</param>
    /// <exception cref="ClusterFileException">It is missing, readable by others, damaged or another
    /// principal's.</exception>
    public static ECParameters Read(string path, ReadOnlySpan<byte> expectedPublicKey)
    {
        ECParameters parameters = Parse(path, ReadText(path));
        if (!PublicKeys.ToPoint(parameters.Q).AsSpan().SequenceEqual(expectedPublicKey))
        {
            throw new ClusterFileException(
                $"{path}: this key does not belong to the public key in the cluster file; copy the right key file "
                    + "here, and members/ with the cluster file");
        }
        return parameters;
    }

    /// <summary>Reads a private key, whoever's it is.</summary>
    /// <exception cref="ClusterFileException">It is missing, readable by others or damaged.</exception>
    internal static KeySigner Open(string path) => new(Parse(path, ReadText(path)), () => 0);

    /// <inheritdoc cref="Open"/>
    internal static byte[] ReadPublic(string path) => PublicKeys.ToPoint(Parse(path, ReadText(path)).Q);

    private static string ReadText(string path)
    {
        try
        {
            if (!File.Exists(path))
            {
                throw new ClusterFileException(
                    $"{path}: no such key file; copy it from the machine where the cluster was made (bfs cluster "
                        + $"init)");
            }
            byte[] bytes = SmallFile.Read(path, MaxFileBytes) ?? throw new ClusterFileException(
                $"{path}: larger than {MaxFileBytes} bytes, or no regular file; copy the right key file here");
            if (!OperatingSystem.IsWindows() && (File.GetUnixFileMode(path) & Others) != 0)
            {
                throw new ClusterFileException($"{path}: others may read this private key; run: chmod 600 {path}");
            }
            if (OperatingSystem.IsWindows() && PrivateFiles.OthersMayRead(path))
            {
                throw new ClusterFileException($"{path}: others may read this private key; run: "
                    + $"icacls \"{path}\" /inheritance:r /grant:r "
                    + $"\"{Environment.UserDomainName}\\{Environment.UserName}:F\"");
            }
            using var text = new StreamReader(new MemoryStream(bytes));
            return text.ReadToEnd();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ClusterFileException($"{path}: cannot be read: {e.Message}", e);
        }
    }

    private static ECParameters Parse(string path, string text)
    {
        try
        {
            using var key = P256.NewSigner();
            key.ImportFromPem(text);
            ECParameters parameters = key.ExportParameters(true);
            if (parameters.Curve.Oid.Value == Curve && parameters.D != null)
            {
                return parameters;
            }
        }
        catch (Exception e) when (e is ArgumentException or CryptographicException or NotSupportedException)
        {
            throw new ClusterFileException($"{path}: the key is damaged ({e.Message}); copy it again", e);
        }
        throw new ClusterFileException($"{path}: not a P-256 private key; copy the right key file here");
    }
}
