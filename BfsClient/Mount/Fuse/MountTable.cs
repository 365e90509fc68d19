using System.Globalization;
using System.Text;

namespace BfsClient.Mount.Fuse;

/// <summary>A line of /proc/self/mountinfo.</summary>
/// <param name="Flags">As "rw,nosuid".</param>
internal sealed record MountEntry(string Device, string MountPoint, string Flags, string FileSystemType, string Source);

/// <summary>
/// Reads the kernel's mount table. That touches no mounted file system: a relay must never wait for its own drive.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class MountTable
{
    public const string Path = "/proc/self/mountinfo";

    /// <summary>
    /// The last, and so visible, mount on exactly this path; null if there is none, or only an automounter's
    /// placeholder, which is there to be mounted over.
    /// </summary>
    public static MountEntry? Find(string mountPoint) => Find(Lines(), mountPoint);

    public static IEnumerable<MountEntry> All() => Lines().Select(Parse).OfType<MountEntry>();

    /// <summary>Whether a file system is mounted anywhere, by the number of its device.</summary>
    public static bool Has(string device) => Lines().Any(line => Parse(line)?.Device == device);

    internal static MountEntry? Find(IEnumerable<string> lines, string mountPoint) => lines.Select(Parse)
        .LastOrDefault(entry => entry is { FileSystemType: not "autofs" } && entry.MountPoint == mountPoint);

    /// <summary>Only a line feed ends a line: the kernel leaves a carriage return in a path as it is.</summary>
    private static string[] Lines() => File.ReadAllText(Path).Split('\n');

    private static MountEntry? Parse(string line)
    {
        string[] fields = line.Split(' ');
        int separator = Array.IndexOf(fields, "-");
        return separator >= 6 && separator + 2 < fields.Length
            ? new MountEntry(fields[2], Unescape(fields[4]), fields[5], fields[separator + 1],
                Unescape(fields[separator + 2]))
            : null;
    }

    /// <summary>Blanks and the like are written as a backslash and three octal digits.</summary>
    private static string Unescape(string path)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(path);
        int length = 0;
        for (int i = 0; i < bytes.Length; i++, length++)
        {
            bool escaped = bytes[i] == '\\' && i + 3 < bytes.Length
                && bytes.AsSpan(i + 1, 3).IndexOfAnyExceptInRange((byte)'0', (byte)'7') < 0;
            bytes[length] = escaped
                ? (byte)(((bytes[i + 1] - '0') << 6) | ((bytes[i + 2] - '0') << 3) | (bytes[i + 3] - '0')) : bytes[i];
            if (escaped)
            {
                i += 3;
            }
        }
        return Encoding.UTF8.GetString(bytes, 0, length);
    }

    /// <summary>
    /// Lets the kernel read further ahead on this mount; needs root, and is not needed for anything to work.
    /// </summary>
    public static bool TrySetReadahead(string mountPoint, int kib)
    {
        if (Find(mountPoint) is not { } entry)
        {
            return false;
        }
        try
        {
            File.WriteAllText($"/sys/class/bdi/{entry.Device}/read_ahead_kb",
                kib.ToString(CultureInfo.InvariantCulture));
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
