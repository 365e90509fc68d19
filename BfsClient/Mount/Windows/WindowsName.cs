using System.Buffers;
using System.Text;

namespace BfsClient.Mount.Windows;

/// <summary>
/// Maps file names to and from Windows. A name on the drive is any bytes but '/'; Windows needs UTF-16 without certain
/// characters (learn.microsoft.com, "Naming Files, Paths, and Namespaces"). A forbidden byte is shown as U+F000 plus
/// the byte, in the private use area, as Cygwin and Linux's SMB client do. The mapping is reversible.
/// </summary>
internal static class WindowsName
{
    private const char FirstPrivate = '\uF000';
    private const char LastPrivate = '\uF0FF';

    private static readonly SearchValues<char> s_forbidden =
        SearchValues.Create([.. "<>:\"/\\|?*", .. Enumerable.Range(0, 32).Select(i => (char)i)]);

    public static string FromBytes(ReadOnlySpan<byte> name)
    {
        var text = new StringBuilder(name.Length);
        while (name.Length > 0)
        {
            OperationStatus status = Rune.DecodeFromUtf8(name, out Rune rune, out int length);
            if (status != OperationStatus.Done || IsPrivate(rune) || !MayStand(rune, isLast: name.Length == length))
            {
                foreach (byte b in name[..length])
                {
                    text.Append((char)(FirstPrivate + b));
                }
            }
            else
            {
                text.Append(rune);
            }
            name = name[length..];
        }
        return text.ToString();
    }

    /// <summary>The bytes of a name from Windows; null if the name is invalid.</summary>
    public static byte[]? ToBytes(ReadOnlySpan<char> name)
    {
        if (name.Length == 0 || name.ContainsAny(s_forbidden) || name[^1] is '.' or ' ')
        {
            return null;
        }
        var bytes = new ArrayBufferWriter<byte>(name.Length * 3);
        while (name.Length > 0)
        {
            if (Rune.DecodeFromUtf16(name, out Rune rune, out int length) != OperationStatus.Done)
            {
                return null;
            }
            if (IsPrivate(rune))
            {
                bytes.Write([(byte)(name[0] - FirstPrivate)]);
            }
            else
            {
                bytes.Advance(rune.EncodeToUtf8(bytes.GetSpan(4)));
            }
            name = name[length..];
        }
        return bytes.WrittenSpan is [(byte)'.'] or [(byte)'.', (byte)'.'] ? null : bytes.WrittenSpan.ToArray();
    }

    public static string Fold(string name) => name.ToUpperInvariant();

    /// <summary>Whether the name has another spelling in a different case.</summary>
    public static bool HasCase(string name) =>
        !string.Equals(name.ToUpperInvariant(), name.ToLowerInvariant(), StringComparison.Ordinal);

    private static bool MayStand(Rune rune, bool isLast) =>
        !rune.IsBmp || (!s_forbidden.Contains((char)rune.Value) && !(isLast && rune.Value is '.' or ' '));

    /// <summary>
    /// Whether a character stands for a byte. U+F0xx stands for itself if that byte needs no escaping.
    /// </summary>
    private static bool IsPrivate(Rune rune)
    {
        if (rune.Value is <= FirstPrivate or > LastPrivate)
        {
            return false;
        }
        char c = (char)(rune.Value - FirstPrivate);
        return c != '/' && (c is >= '\x80' or '.' or ' ' || s_forbidden.Contains(c));
    }
}
