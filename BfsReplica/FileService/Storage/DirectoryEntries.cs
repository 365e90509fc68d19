using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>A position in a directory.</summary>
/// <param name="Skipped">How many names with this key lie before it.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct NameCursor(ulong Key, long Skipped);

/// <param name="Next">The position after it, which has its key.</param>
internal sealed record DirectoryEntry(byte[] Name, uint Inode, NameCursor Next);

/// <summary>Reads a directory one entry at a time, for work that stores its position.</summary>
internal static class DirectoryEntries
{
    /// <returns>Null at the end.</returns>
    public static DirectoryEntry? EntryAt(this Directory of, in Inode directory, NameCursor from)
    {
        (NameCursor From, long Skipped, DirectoryEntry? Found) search = (from, 0, null);
        of.Visit(directory, from.Key, ref search, static (ref (NameCursor From, long Skipped, DirectoryEntry? Found) s,
            ulong key, uint inode, scoped ReadOnlySpan<byte> name) =>
        {
            if (key == s.From.Key && s.Skipped++ < s.From.Skipped)
            {
                return true;
            }
            s.Found = new DirectoryEntry(name.ToArray(), inode, new NameCursor(key, key == s.From.Key ? s.Skipped : 1));
            return false;
        });
        return search.Found;
    }

    /// <returns>Null if the inode has no name with this key in the directory.</returns>
    public static byte[]? NameOf(this Directory of, in Inode directory, ulong key, uint inode)
    {
        for (var at = new NameCursor(key, 0); of.EntryAt(directory, at) is { } entry && entry.Next.Key == key;
            at = entry.Next)
        {
            if (entry.Inode == inode)
            {
                return entry.Name;
            }
        }
        return null;
    }
}
