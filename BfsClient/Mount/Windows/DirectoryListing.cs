using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>Reads a whole directory.</summary>
internal static class DirectoryListing
{
    /// <param name="settled">Whether the attributes are valid: false while this mount's writes are in flight.</param>
    public delegate void Visitor(string name, in FileAttributes attributes, bool settled);

    /// <summary>Visits all entries but "." and "..".</summary>
    public static async ValueTask<Errno> ReadAsync(FileOperations files, Caller caller, FileHandle directory,
        Visitor visit)
    {
        Outcome<OpenFile> opened = await files.OpenDirectoryAsync(caller, directory);
        if (opened.Failed)
        {
            return opened.Error;
        }
        OpenFile open = opened.Value;
        ulong cookie = 0;
        Errno error;
        do
        {
            error = await files.ReadDirectoryAsync(open, cookie, FileLimits.MaxTransferBytes, null);
        }
        while (error == Errno.Ok && VisitAll(files, open, visit, ref cookie));
        files.Release(open);
        return error;
    }

    private static bool VisitAll(FileOperations files, OpenFile open, Visitor visit, ref ulong cookie)
    {
        ulong before = cookie;
        while (files.TryPeekEntry(open, out DirectoryEntry entry))
        {
            if (!entry.Name.SequenceEqual("."u8) && !entry.Name.SequenceEqual(".."u8))
            {
                visit(WindowsName.FromBytes(entry.Name), entry.Attributes, entry.HasValidAttributes);
            }
            cookie = entry.NextCookie;
            open.NextEntry();
        }
        return cookie != before && cookie != FileLimits.EndCookie;
    }
}
