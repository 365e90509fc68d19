using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Reads open directories, a page at a time.</summary>
internal sealed class ListingOperations(ClientCache cache, InodeReader inodeReader, DirectoryReader directories,
    OpenInodeTable open)
{
    private const int MaxPageBytes = FileLimits.MaxTransferBytes;
    private const int MinPageBytes = 4096;

    /// <inheritdoc cref="FileOperations.ReadDirectoryAsync"/>
    public ValueTask<Errno> ReadAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call)
    {
        if (cookie == FileLimits.EndCookie)
        {
            directory.Page = null;
            return new(Errno.Ok);
        }
        if (!directory.IsListed)
        {
            directory.IsListed = true;
            directory.Inode.Cached.NoteListingBegun();
        }
        DirectoryPage page = directory.Page ??= new DirectoryPage();
        bool continues = page.Cookie == cookie && !page.IsAtEnd && (cookie != 0 || page.IsPrefetched);
        bool isUnchanged = cache.Inodes.LastMutationOf(directory.Handle) <= page.Stamp.Mutation;
        if (continues && isUnchanged && cache.Validity.IsWithinTtl(page.Stamp))
        {
            page.IsPrefetched = false;
            return new(Errno.Ok);
        }
        if (directories.TryList(directory.Opener, directory.Handle, cookie, wantedBytes, page))
        {
            return new(Errno.Ok);
        }
        // A program that changes the directory while listing it will invalidate the next page too, so fetch only what
        // it has asked for.
        int bytes = continues && cookie != 0 ? Math.Clamp(wantedBytes, MinPageBytes, MaxPageBytes) : MaxPageBytes;
        return FetchPageAsync(directory, cookie, bytes, call);
    }

    /// <inheritdoc cref="FileOperations.TryPeekEntry"/>
    public bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry)
    {
        if (directory.Page is not { } page || !page.TryPeek(out DirectoryPage.Entry next))
        {
            entry = default;
            return false;
        }
        // The page may lack this mount's mutations since it was requested.
        FileHandle file = next.Attributes.Handle;
        bool isValid = cache.Inodes.LastMutationOf(file) <= page.Stamp.Mutation && open.FindDirty(file) is null;
        entry = new DirectoryEntry(next.Next, cache.Newest(next.Attributes), isValid, next.Name);
        return true;
    }

    /// <summary>Fetches a directory's attributes by prefetching its first page, which has them under ".".</summary>
    public async ValueTask<Outcome<FileAttributes>> GetAttrWithListingAsync(OpenFile directory, CallToken? call)
    {
        directory.Inode.ClearJustOpened();
        Errno error = await FetchPageAsync(directory, cookie: 0, MaxPageBytes, call);
        if (error == Errno.Ok && PeekAttributes(directory) is { } first && first.Handle == directory.Handle)
        {
            directory.Page!.IsPrefetched = !directory.IsListed;
            return first;
        }
        // For example, the caller may not read it.
        return await inodeReader.FetchAttributesAsync(directory.Opener, directory.Handle, call);
    }

    /// <summary>Separate because an async method of a Debug build cannot hold a directory entry.</summary>
    private FileAttributes? PeekAttributes(OpenFile directory) =>
        TryPeekEntry(directory, out DirectoryEntry entry) ? entry.Attributes : null;

    /// <summary>
    /// Fetches a page. A directory that was removed while open lists as empty, as on local file systems. A directory of
    /// a deleted snapshot gives ESTALE instead, or a backup would seem complete.
    /// </summary>
    private async ValueTask<Errno> FetchPageAsync(OpenFile directory, ulong cookie, int bytes, CallToken? call)
    {
        // Another call may use the current page meanwhile.
        DirectoryPage page = new();
        Errno error = await directories.ListAsync(directory.Opener, directory.Handle, cookie, bytes, page, call);
        directory.Page = page;
        return error == Errno.ESTALE && !directory.Handle.IsOfSnapshot() ? Errno.Ok : error;
    }
}
