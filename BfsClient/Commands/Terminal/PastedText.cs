using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using BfsCore.Crypto;

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Bytes as one word that survives mail and chat: a prefix, then length u16, bytes and checksum in base32 (RFC 4648).
/// Reading ignores case, white space, quotes and the words around it.
/// </summary>
internal static class PastedText
{
    private const string Ignored = ">|\\\"'`\u200b\u00ad";
    private const int LengthBytes = 2;
    private const int ChecksumBytes = 4;
    private const int MaxInputChars = 1 << 20;

    public static string Encode(string prefix, ReadOnlySpan<byte> bytes)
    {
        byte[] framed = [0, 0, .. bytes, .. Checksum(bytes)];
        BinaryPrimitives.WriteUInt16LittleEndian(framed, checked((ushort)bytes.Length));
        return prefix + Base32.Encode(framed).ToLowerInvariant();
    }

    public static bool Contains(string prefix, string text) =>
        Compact(text).Contains(prefix, StringComparison.Ordinal);

    /// <param name="what">For messages, such as "proposal".</param>
    /// <exception cref="CommandException">The text has none, a damaged one, or several that differ.</exception>
    public static byte[] Decode(string prefix, string what, string text)
    {
        List<byte[]> found = [];
        string problem = $"this is no {what}: one starts with {prefix}";
        foreach (string candidate in Compact(text).Split(prefix).Skip(1))
        {
            byte[] framed = Base32.Decode(candidate.ToUpperInvariant());
            int end = LengthBytes + (framed.Length < LengthBytes ? 0 : BinaryPrimitives.ReadUInt16LittleEndian(framed));
            if (framed.Length < end + ChecksumBytes)
            {
                problem = $"the {what} is cut off or mistyped: copy all of it again";
            }
            else if (!framed.AsSpan(end, ChecksumBytes).SequenceEqual(Checksum(framed.AsSpan(LengthBytes..end))))
            {
                problem = $"the {what} is mistyped or incomplete (its checksum is wrong): copy it again";
            }
            else if (!found.Exists(other => other.AsSpan().SequenceEqual(framed.AsSpan(LengthBytes..end))))
            {
                found.Add(framed[LengthBytes..end]);
            }
        }
        return found is [var only] ? only : throw UsageError.Of(
            found.Count == 0 ? problem : $"the text has {found.Count} different {what}s: give only one");
    }

    /// <summary>A command's arguments as one text; standard input if there are none, or "-".</summary>
    public static string Read(string[] words)
    {
        if (words is not ([] or ["-"]))
        {
            return string.Join(' ', words);
        }
        if (Console.IsInputRedirected)
        {
            char[] input = new char[MaxInputChars];
            return new string(input, 0, Console.In.ReadBlock(input));
        }
        Output.Warn("Paste the text, and end it with an empty line:");
        var text = new StringBuilder();
        while (Console.ReadLine() is { } line && (line.Length > 0 || text.Length == 0))
        {
            text.Append(line);
        }
        return text.ToString();
    }

    /// <summary>Without what wrapping and quoting put into a word.</summary>
    private static string Compact(string text) => string.Concat(text
        .Where(c => !char.IsWhiteSpace(c) && !Ignored.Contains(c, StringComparison.Ordinal))
        .Select(char.ToLowerInvariant));

    private static byte[] Checksum(ReadOnlySpan<byte> bytes) => SHA256.HashData(bytes)[..ChecksumBytes];
}
