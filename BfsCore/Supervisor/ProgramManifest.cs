using System.Buffers;
using System.Security.Cryptography;
using System.Text;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>
/// A program's files and their SHA-256 digests, which §4.2 keeps in read-only memory. The text format is that of
/// sha256sum.
/// </summary>
internal sealed class ProgramManifest
{
    private const int HexDigits = 64;
    private const int MaxFileBytes = 1 << 20;

    private static readonly string[] Extensions = [".dll", ".json", ".so"];

    private static readonly SearchValues<char> s_hexDigits = SearchValues.Create("0123456789abcdef");

    private readonly SortedDictionary<string, string> _digests;

    private ProgramManifest(SortedDictionary<string, string> digests) => _digests = digests;

    /// <summary>
    /// Names relative to the program's directory, with their digests as lower-case hexadecimal; in order.
    /// </summary>
    public IReadOnlyDictionary<string, string> Files => _digests;

    /// <summary>Identifies this manifest; hexadecimal.</summary>
    public string Digest => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(ToText())));

    /// <summary>Computes the digests of what a program in a directory needs to run.</summary>
    /// <exception cref="IOException">A file cannot be read.</exception>
    public static ProgramManifest Of(string directory, string entryFile)
    {
        var digests = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (string path in Directory.EnumerateFiles(directory, "*", SearchOption.AllDirectories))
        {
            string name = Path.GetRelativePath(directory, path);
            if (name == entryFile || Extensions.Contains(Path.GetExtension(name)))
            {
                digests.Add(name, DigestOf(path));
            }
        }
        return new ProgramManifest(digests);
    }

    /// <summary>The digest of one file, hexadecimal.</summary>
    /// <exception cref="IOException">It cannot be read.</exception>
    public static string DigestOf(string path)
    {
        using FileStream file = File.OpenRead(path);
        return Convert.ToHexStringLower(SHA256.HashData(file));
    }

    /// <summary>Reads a manifest; null when there is none, or it is damaged or unreadable.</summary>
    public static ProgramManifest? TryRead(string path) =>
        File.Exists(path) && SmallFile.TryRead(path, MaxFileBytes) is { } bytes
            ? TryParse(Encoding.UTF8.GetString(bytes)) : null;

    /// <summary>Accepts any text; null if it is not a manifest.</summary>
    public static ProgramManifest? TryParse(string text)
    {
        var digests = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (string line in text.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            if (line.Length <= HexDigits + 2 || line[HexDigits] != ' ' || line[HexDigits + 1] != ' '
                || line.AsSpan(0, HexDigits).ContainsAnyExcept(s_hexDigits) || !IsInside(line[(HexDigits + 2)..])
                || !digests.TryAdd(line[(HexDigits + 2)..], line[..HexDigits]))
            {
                return null;
            }
        }
        return digests.Count == 0 ? null : new ProgramManifest(digests);
    }

    public string ToText() => string.Concat(_digests.Select(file => $"{file.Value}  {file.Key}\n"));

    private static bool IsInside(string name) =>
        !Path.IsPathRooted(name) && !name.Contains('\0', StringComparison.Ordinal)
        && Array.TrueForAll(name.Split('/'), part => part is not ("" or "." or ".."));
}
