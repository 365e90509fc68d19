using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Text;
using static BfsTests.Mounted.Differential.Libc;

namespace BfsTests.Mounted.Differential;

/// <summary>
/// Short series of system calls. Each returns what it has seen, in words that are the same on every correct file
/// system, or throws a <see cref="Win32Exception"/>.
/// </summary>
internal static class FileCalls
{
    private const int PageBytes = 4096;

    public static string Done(long result) => $"{Checked(result)}";

    /// <summary>Opens a file, uses it, and closes it.</summary>
    public static string With(string path, int flags, Func<int, string> use, uint mode = 0)
    {
        // Else a program that another test starts meanwhile would keep the file, and its disk busy.
        int file = (int)Checked(Open(path, flags | CloseOnExec | NonBlocking, mode));
        try
        {
            return use(file);
        }
        finally
        {
            Checked(Close(file));
        }
    }

    public static string Put(int file, ReadOnlyMemory<byte> data, long offset = 0) =>
        Done(Write(file, data.Span, data.Length, offset));

    public static string Content(int file)
    {
        using MemoryStream content = new();
        byte[] part = new byte[64 * 1024];
        while (Checked(Read(file, part, part.Length, content.Length)) is > 0 and long count)
        {
            content.Write(part, 0, (int)count);
        }
        return Digest(content.ToArray());
    }

    /// <summary>
    /// Reads only what is not a hole, as tar does. File systems may differ in which zeros are holes, but all holes
    /// begin and end at whole pages.
    /// </summary>
    public static string SparseContent(int file)
    {
        // This fails alike for whatever is no regular file.
        Checked(Read(file, [0], 1, 0));
        byte[] content = new byte[Checked(Seek(file, 0, SeekEnd))];
        for (long end = 0; end < content.Length;)
        {
            long start = Seek(file, end, SeekData);
            if (start < 0 && Marshal.GetLastPInvokeError() == NoSuchAddress)
            {
                break;
            }
            end = Checked(Seek(file, Checked(start), SeekHole));
            if (start % PageBytes != 0 || (end % PageBytes != 0 && end != content.Length) || end <= start)
            {
                return $"data from {start} to {end} of {content.Length}";
            }
            byte[] data = new byte[end - start];
            Checked(Read(file, data, data.Length, start));
            data.CopyTo(content, start);
        }
        return Digest(content);
    }

    public static string Copy(int source, int target, long to)
    {
        long from = 0;
        while (Checked(CopyRange(source, ref from, target, ref to, int.MaxValue, 0)) > 0)
        {
        }
        return $"{from}";
    }

    public static string Names(int directory)
    {
        List<string> names = [];
        byte[] entries = new byte[PageBytes];
        while (Checked(ReadDirectory(directory, entries, entries.Length)) is > 0 and long length)
        {
            // struct linux_dirent64 has its length at 16, the type at 18, and then the name.
            for (int at = 0; at < length; at += BitConverter.ToUInt16(entries, at + 16))
            {
                int end = Array.IndexOf(entries, (byte)0, at + 19);
                names.Add($"{Encoding.UTF8.GetString(entries[(at + 19)..end])}:{entries[at + 18]}");
            }
        }
        return string.Join(' ', names.Order(StringComparer.Ordinal));
    }

    /// <summary>Without the size of a directory, and with a time only if <see cref="SetTimes"/> has set it.</summary>
    public static string Attributes(string path)
    {
        byte[] statx = Statx(path);
        uint links = BitConverter.ToUInt32(statx, 16);
        string owner = $"{BitConverter.ToUInt32(statx, 20)}:{BitConverter.ToUInt32(statx, 24)}";
        int mode = BitConverter.ToUInt16(statx, 28);
        long size = mode >> 12 == 4 ? 0 : BitConverter.ToInt64(statx, 40);
        long modified = BitConverter.ToInt64(statx, 112);
        return $"mode {Convert.ToString(mode, 8)}, {owner}, {links} links, {size} bytes, "
            + (modified < 1000 ? $"time {modified}" : "recent");
    }

    public static int OwnerOf(string path) => BitConverter.ToInt32(Statx(path), 20);

    public static string Target(string path) => Text(room => ReadLink(path, room, room.Length));

    public static string Extended(string path, string name) => Text(room => GetExtended(path, name, room, room.Length));

    public static string ExtendedNames(string path) => string.Join(' ',
        Text(room => ListExtended(path, room, room.Length)).Split('\0').Order(StringComparer.Ordinal));

    private static byte[] Statx(string path)
    {
        const uint Basic = 0x7ff;
        byte[] statx = new byte[256];
        Checked(Stat(WorkingDirectory, path, NoFollow, Basic, statx));
        return statx;
    }

    private static string Text(Func<byte[], nint> fill)
    {
        byte[] room = new byte[PageBytes];
        return Encoding.Latin1.GetString(room, 0, (int)Checked(fill(room)));
    }

    private static string Digest(byte[] content)
    {
        HashCode hash = new();
        hash.AddBytes(content);
        return $"{content.Length} bytes, hash {hash.ToHashCode():x}";
    }

    private static long Checked(long result) => result >= 0 ? result : throw new Win32Exception();
}
