using System.Buffers;
using System.Text;
using System.Text.Unicode;
using BfsClient.Mount.Fuse;
using BfsCore.FileProtocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>
/// Paths that are not UTF-8. The runtime replaces such bytes in arguments, so they are read again from the kernel. In a
/// string, each becomes an unpaired surrogate, as with Python's surrogateescape.
/// </summary>
internal static class RawPath
{
    private const int EscapeBase = 0xDC00;
    private const int MaxWorkingDirectoryBytes = 4096;
    private const string Replacement = "\uFFFD";

    /// <summary>An argument of this process, with the bytes that it was given.</summary>
    public static string OfArgument(string argument) => !OperatingSystem.IsLinux() || !IsDamaged(argument) ? argument
        : Recover(argument, File.ReadAllBytes("/proc/self/cmdline"));

    /// <summary>Makes a relative path absolute if the working directory is not UTF-8.</summary>
    public static string InWorkingDirectory(string path) =>
        OperatingSystem.IsLinux() && WorkingDirectory() is { } bytes && !Utf8.IsValid(bytes)
            ? Path.Combine(Decode(bytes), path) : path;

    /// <param name="commandLine">All arguments, each followed by a zero.</param>
    public static string Recover(string argument, ReadOnlySpan<byte> commandLine)
    {
        foreach (Range word in commandLine.Split((byte)0))
        {
            // Decoders differ in how many replacement characters they make of a sequence.
            ReadOnlySpan<byte> bytes = commandLine[word];
            if (!Utf8.IsValid(bytes) && Intact(Encoding.UTF8.GetString(bytes)) == Intact(argument))
            {
                return Decode(bytes);
            }
        }
        return argument;
    }

    public static byte[] Encode(string path)
    {
        List<byte> bytes = [];
        for (ReadOnlySpan<char> rest = path; !rest.IsEmpty;)
        {
            bool isText = Rune.DecodeFromUtf16(rest, out Rune rune, out int used) == OperationStatus.Done;
            bytes.AddRange(isText ? Encoding.UTF8.GetBytes(rune.ToString()) : [(byte)rest[0]]);
            rest = rest[used..];
        }
        return [.. bytes];
    }

    /// <summary>The printable path as one word for bash, whose $'...' reads its escapes.</summary>
    public static string Quoted(ReadOnlySpan<byte> path)
    {
        string text = PrintableName.OfPath(path);
        if (text.Contains('\\', StringComparison.Ordinal))
        {
            return $"$'{text.Replace("'", @"\'", StringComparison.Ordinal)}'";
        }
        return text.All(c => char.IsLetterOrDigit(c) || c is '/' or '.' or '-' or '_') ? text
            : $"'{text.Replace("'", @"'\''", StringComparison.Ordinal)}'";
    }

    /// <returns>Null if it was removed, or is too long.</returns>
    [SupportedOSPlatform("linux")]
    private static byte[]? WorkingDirectory()
    {
        byte[] buffer = new byte[MaxWorkingDirectoryBytes];
        bool isKnown = Native.GetWorkingDirectory(buffer, (nuint)buffer.Length) != 0;
        return isKnown ? buffer[..Array.IndexOf(buffer, (byte)0)] : null;
    }

    private static bool IsDamaged(string text) => text.Contains(Replacement, StringComparison.Ordinal);

    private static string Intact(string text) => text.Replace(Replacement, "", StringComparison.Ordinal);

    private static string Decode(ReadOnlySpan<byte> bytes)
    {
        var text = new StringBuilder();
        while (!bytes.IsEmpty)
        {
            bool isText = Rune.DecodeFromUtf8(bytes, out Rune rune, out int used) == OperationStatus.Done;
            text.Append(isText ? rune.ToString() : ((char)(EscapeBase + bytes[0])).ToString());
            bytes = bytes[(isText ? used : 1)..];
        }
        return text.ToString();
    }
}
