using System.Buffers;
using System.Globalization;
using System.Text;

namespace BfsDrive.Protocol;

/// <summary>Names of files for logs and terminals.</summary>
internal static class PrintableName
{
    /// <summary>What is not printable UTF-8, and the backslash, becomes <c>\ooo</c> for each byte.</summary>
    public static string Of(ReadOnlySpan<byte> name)
    {
        var text = new StringBuilder();
        while (name.Length > 0)
        {
            bool valid = Rune.DecodeFromUtf8(name, out Rune rune, out int bytes) == OperationStatus.Done;
            if (valid && rune.Value is not ('\\' or '/') && IsPrintable(Rune.GetUnicodeCategory(rune)))
            {
                text.Append(rune);
            }
            else
            {
                foreach (byte value in name[..bytes])
                {
                    text.Append('\\').Append((char)('0' + (value >> 6))).Append((char)('0' + ((value >> 3) & 7)))
                        .Append((char)('0' + (value & 7)));
                }
            }
            name = name[bytes..];
        }
        return text.ToString();
    }

    /// <summary>A path from the drive's root, as "bfs snapshot diff" prints it.</summary>
    internal static string OfPath(ReadOnlySpan<byte> path)
    {
        var text = new StringBuilder();
        foreach (Range name in path.Split((byte)'/'))
        {
            text.Append('/').Append(Of(path[name]));
        }
        return text.ToString();
    }

    private static bool IsPrintable(UnicodeCategory category) => category is not (UnicodeCategory.Control
        or UnicodeCategory.Format or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator
        or UnicodeCategory.Surrogate or UnicodeCategory.PrivateUse or UnicodeCategory.OtherNotAssigned);
}
