using System.Buffers;
using System.Text;
using System.Text.Unicode;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Paths that are not UTF-8. The runtime replaces such bytes in arguments, so they are read again from the kernel. In a
/// string, each becomes an unpaired surrogate, as with Python's surrogateescape.
/// </summary>
internal static class RawPath
{
    private const int EscapeBase = 0xDC00;
    private const int MaxWorkingDirectoryBytes = 4096;
    private const char Replacement = '\uFFFD';

    /// <summary>The arguments of this process, with the bytes that it was given.</summary>
    public static string[] OfArguments(string[] arguments) =>
        OperatingSystem.IsLinux() && Array.Exists(arguments, word => word.Contains(Replacement))
            ? LastWords(File.ReadAllBytes("/proc/self/cmdline"), arguments.Length) : arguments;

    /// <summary>False if it has bytes that are not UTF-8, for which .NET's file calls would use another name.</summary>
    public static bool IsText(string path) => Utf8.IsValid(Encode(path));

    /// <summary>Makes a relative path absolute if the working directory is not UTF-8.</summary>
    public static string InWorkingDirectory(string path) =>
        OperatingSystem.IsLinux() && WorkingDirectory() is { } bytes && !Utf8.IsValid(bytes)
            ? Path.Combine(Decode(bytes), path) : path;

    /// <summary>By position: names that differ only in such bytes look alike once the runtime has read them.</summary>
    /// <param name="commandLine">The runtime's words and then the program's, each followed by a zero.</param>
    public static string[] LastWords(ReadOnlySpan<byte> commandLine, int count) =>
        Decode(commandLine[..^1]).Split('\0')[^count..];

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
