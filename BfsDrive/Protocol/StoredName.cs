using System.Buffers;
using System.Buffers.Text;
using System.Text;

namespace BfsDrive.Protocol;

/// <summary>
/// The form of encrypted names, which needs no key to check (docs/internals/encryption.md, "Names, links and
/// attributes").
/// </summary>
internal static class StoredName
{
    /// <summary>Plaintext is padded to a multiple of this.</summary>
    public const int PaddingBytes = 32;

    public const int TagBytes = 16;

    /// <summary>Begins the name of a file that a restore has moved aside. No user is likely to choose it.</summary>
    public const string RestorePrefix = ".restore-by-bfs-";

    /// <summary>The length for a name of 255 bytes.</summary>
    public const int MaxBytes = 364;

    private const int AttributeBytes = 22;

    private static readonly SearchValues<byte> s_digits = SearchValues.Create(Digits);
    private static readonly SearchValues<byte> s_ofRestore = SearchValues.Create("0123456789abcdef-"u8);

    /// <summary>The namespace of the extended attributes that are encrypted.</summary>
    public static ReadOnlySpan<byte> AttributePrefix => "user."u8;

    private static ReadOnlySpan<byte> Digits => "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"u8;

    public static byte DigitOf(int key) => Digits[key];

    /// <returns>The number of a directory entry's key; 0 if it is not an encrypted name.</returns>
    public static int KeyOf(ReadOnlySpan<byte> name)
    {
        int decodedBytes = (name.Length - 1) * 3 / 4;
        bool hasLength = name.Length <= MaxBytes && decodedBytes > TagBytes && decodedBytes % PaddingBytes == TagBytes
            && Base64Url.GetEncodedLength(decodedBytes) == name.Length - 1;
        return hasLength ? KeyOfDigits(name) : 0;
    }

    /// <returns>The same for the name of an extended attribute.</returns>
    public static int KeyOfAttribute(ReadOnlySpan<byte> name) =>
        name.StartsWith(AttributePrefix) && name.Length == AttributePrefix.Length + 1 + AttributeBytes
            ? KeyOfDigits(name[AttributePrefix.Length..]) : 0;

    /// <summary>Whether a restore has moved a file aside under this name, which it cannot encrypt.</summary>
    public static bool IsOfRestore(ReadOnlySpan<byte> name) =>
        name.Length > RestorePrefix.Length && Ascii.Equals(name[..RestorePrefix.Length], RestorePrefix)
        && !name[RestorePrefix.Length..].ContainsAnyExcept(s_ofRestore);

    private static int KeyOfDigits(ReadOnlySpan<byte> text)
    {
        int key = Digits.IndexOf(text[0]);
        return key > KeyringLayout.MaxEntries || text.ContainsAnyExcept(s_digits) ? 0 : key;
    }
}
