using System.Security.Cryptography;
using System.Text;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>What a machine remembers of an encrypted directory whose key it has used.</summary>
/// <param name="Path">From the drive's root, without a leading slash. Each character stands for one byte.</param>
/// <param name="Identity">In hexadecimal.</param>
/// <param name="Keys">How many keys its keyring had.</param>
/// <param name="History">The SHA-256 of that keyring's history, in hexadecimal.</param>
internal sealed record Pin(string Path, string Identity, int Keys, string History)
{
    /// <summary>The path for messages, with a leading slash.</summary>
    public string PathText => PrintableName.OfPath(Encoding.Latin1.GetBytes(Path));

    public static Pin Of(string path, in EncryptionMark root, KeyringLayout keyring) =>
        new(path, Convert.ToHexStringLower(root.Identity()), keyring.Keys, DigestOf(keyring.History));

    public static string PathOf(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    /// <summary>Whether the pinned path equals the given path, or lies below it.</summary>
    public bool IsWithin(string path) => NamesBelow(path) is not null;

    /// <returns>Null unless it <see cref="IsWithin"/> that path.</returns>
    public string[]? NamesBelow(string path)
    {
        string[] own = Path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        string[] above = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        return own.AsSpan().StartsWith(above) ? own[above.Length..] : null;
    }

    public bool Names(in EncryptionMark mark) => mark.IsRoot && Convert.ToHexStringLower(mark.Identity()) == Identity;

    /// <summary>
    /// Whether a keyring still has all the keys that were pinned. Comparing the numbers of keys would not prove that.
    /// </summary>
    public bool IsContinuedBy(KeyringLayout keyring) =>
        keyring.Keys >= Keys && DigestOf(keyring.HistoryOf(Keys)) == History;

    private static string DigestOf(ReadOnlySpan<byte> history) => Convert.ToHexStringLower(SHA256.HashData(history));
}

/// <summary>Persistent storage for a machine's pins. All methods may throw an <see cref="IOException"/>.</summary>
internal interface IPinStore
{
    List<Pin> Read();

    Pin? Find(string path);

    /// <summary>Replaces the pin with the same path, and returns when the new one is durable.</summary>
    void Write(Pin pin);

    void Remove(string path);
}

/// <summary>For a mount without a cluster directory.</summary>
internal sealed class MemoryPinStore : IPinStore
{
    private readonly SortedDictionary<string, Pin> _pins = new(StringComparer.Ordinal);

    public List<Pin> Read() => [.. _pins.Values];

    public Pin? Find(string path) => _pins.GetValueOrDefault(path);

    public void Write(Pin pin) => _pins[pin.Path] = pin;

    public void Remove(string path) => _pins.Remove(path);
}
