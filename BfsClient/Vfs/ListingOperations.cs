using System.Diagnostics.CodeAnalysis;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Listings of directories.
public sealed partial class RemoteFileSystem
{
    private const int MostPageBytes = FileLimits.MaxTransferBytes;
    private const int LeastPageBytes = 4096;

    /// <summary>
    /// The kernel may believe that a directory is there which another mount has removed: the beginning of the listing,
    /// which is asked for next, tells.
    /// </summary>
    public async ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(Caller caller, FileHandle directory)
    {
        OpenFile open = OpenDirectory(caller, directory);
        if (MayKeepContent && !_drive.IsThere(open.Opener, directory)
            && (await AttributesWithListingAsync(open, caller.Call)).Error == Errno.ESTALE)
        {
            Release(open);
            return Errno.ESTALE;
        }
        return open;
    }

    ValueTask<Outcome<OpenFile>> IFileOperations.OpenDirectoryAsync(in Caller caller, FileHandle directory) =>
        OpenDirectoryAsync(caller, directory);

    public ValueTask<Errno> ReadDirectoryAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call)
    {
        if (cookie == FileLimits.EndCookie)
        {
            directory.Page = null;
            return new(Errno.Ok);
        }
        directory.IsListed = true;
        DirectoryPage page = directory.Page ??= new DirectoryPage();
        bool goesOn = page.Cookie == cookie && !page.IsAtEnd && (cookie != 0 || page.IsPrefetched);
        bool isUnchanged = _drive.LastChangeOf(directory.Handle) <= page.Stamp.Mutation;
        if (goesOn && isUnchanged && _drive.IsRecent(page.Stamp))
        {
            page.IsPrefetched = false;
            return new(Errno.Ok);
        }
        if (_drive.TryList(directory.Opener, directory.Handle, cookie, wantedBytes, page))
        {
            return new(Errno.Ok);
        }
        // Who changes what is listed will do so again before the next part: then fetch no more than is wanted now.
        int bytes = goesOn && cookie != 0
            ? Math.Clamp(wantedBytes, LeastPageBytes, MostPageBytes) : MostPageBytes;
        return ListAsync(directory, cookie, bytes, call);
    }

    /// <summary>A directory that was removed while it is open has no names, as on local file systems.</summary>
    private async ValueTask<Errno> ListAsync(OpenFile directory, ulong cookie, int bytes, CallToken? call)
    {
        // Another call may go on with the present one meanwhile.
        DirectoryPage page = new();
        Errno error = await _drive.AskForListingAsync(directory.Opener, directory.Handle, cookie, bytes, page, call);
        directory.Page = page;
        return error == Errno.ESTALE ? Errno.Ok : error;
    }

    public bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry)
    {
        if (directory.Page is not { } page || !page.TryPeek(out DirectoryPage.Entry next))
        {
            entry = default;
            return false;
        }
        // What was changed here since the listing was asked for may not be in it.
        bool isSettled = _drive.LastChangeOf(next.Attributes.Handle) <= page.Stamp.Mutation
            && !(_nodes.TryGetValue(next.Attributes.Handle.Packed, out OpenInode? node) && !node.Writes.IsEmpty);
        entry = new DirectoryEntry(next.Next, _drive.Newest(next.Attributes), isSettled, next.Name);
        return true;
    }

    public void NextEntry(OpenFile directory) => directory.Page!.Step();

    /// <summary>
    /// Who asks for the attributes of a directory that was just opened is about to list it, as the C library's opendir.
    /// </summary>
    private bool IsAboutToList(in Credentials by, OpenInode? node, [NotNullWhen(true)] out OpenFile? directory)
    {
        directory = node?.JustOpened;
        return MayKeepContent && directory is { IsListed: false } && directory.Opener.Equals(by);
    }

    /// <summary>What comes with the beginning of the listing answers both.</summary>
    private async ValueTask<Outcome<FileAttributes>> AttributesWithListingAsync(OpenFile directory,
        CallToken? call)
    {
        directory.Inode.JustOpened = null;
        Errno error = await ListAsync(directory, cookie: 0, MostPageBytes, call);
        if (error == Errno.Ok && TryPeekEntry(directory, out DirectoryEntry first)
            && first.Attributes.Handle == directory.Handle)
        {
            directory.Page!.IsPrefetched = !directory.IsListed;
            return first.Attributes;
        }
        // Say, it may not be read.
        return await _drive.AskForAttributesAsync(directory.Opener, directory.Handle, call);
    }
}
