using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Lookup, getattr, setattr and access. The attributes that it returns cover every acknowledged write.
/// </summary>
internal sealed class AttributeOperations(MountStackOptions options, OrderedRpc rpc, ClientCache cache, Mutator mutator,
    LockLeases leases, WriteBuffer writes, InodeReader inodeReader, DirectoryReader directories, OpenInodeTable open,
    ListingOperations listings, UnreportedLosses losses)
{
    public ValueTask<Outcome<FileAttributes>> LookupAsync(in Credentials cred, FileHandle parent,
        ReadOnlySpan<byte> name, CallToken? call)
    {
        ValueTask<Outcome<FileAttributes>> found = directories.LookUpAsync(cred, parent, name, call);
        return found.IsCompletedSuccessfully
            ? WithDirtyDataAsync(cred, found.Result, call) : WithDirtyDataAsync(cred, found, call);
    }

    public ValueTask<Outcome<FileAttributes>> GetAsync(in Credentials cred, FileHandle file, CallToken? call)
    {
        OpenInode? inode = open.Find(file);
        if (inode is { Writes.IsEmpty: false })
        {
            return FlushThenGetAsync(cred, inode, call);
        }
        if (cache.TryGetAttributes(cred, file, out FileAttributes cached))
        {
            return UnlessRemovedAsync(cred, cached, call);
        }
        // The C library's opendir calls fstat on the directory that it is about to list.
        return inode?.JustOpened is { IsListed: false } directory && options.MayPrefetch
            && directory.Opener.Equals(cred)
            ? listings.GetAttrWithListingAsync(directory, call)
            : UnlessRemovedAsync(cred, inodeReader.FetchAttributesAsync(cred, file, call), call);
    }

    public ValueTask<Outcome<FileAttributes>> SetAsync(in Credentials cred, FileHandle file, in AttributeChange change,
        CallToken? call)
    {
        SetAttrMutation mutation = new(cred, file, change);
        return open.FindDirty(file) is { } inode
            ? FlushThenMutateAsync(inode, mutation, call) : MutateAsync(mutation, call);
    }

    /// <param name="mask">Bits of <see cref="AccessMask"/>.</param>
    public ValueTask<Errno> AccessAsync(in Credentials cred, FileHandle file, uint mask, CallToken? call)
    {
        if (file.IsOfSnapshot() && (mask & AccessMask.Write) != 0)
        {
            return new(Errno.EROFS);
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Access, cred, file);
        writer.U32(mask);
        return ReadStatusAsync(buffer.Written(writer), call);
    }

    /// <summary>
    /// Mutates one file and returns its new attributes. A mutation of its data is fenced by its locks.
    /// </summary>
    public async ValueTask<Outcome<FileAttributes>> MutateAsync(Mutation mutation, CallToken? call)
    {
        OpenInode? reshaped = mutation.Reshapes ? open.Find(mutation.File) : null;
        if (reshaped is { Writes.IsEmpty: false })
        {
            // The replicas may execute these writes and the mutation in any order.
            cache.Data.Invalidate(reshaped.Cached);
        }
        Errno status = await (reshaped is null
            ? mutator.MutateAsync(mutation, call) : leases.MutateAsync(reshaped, mutation, call));
        if (status != Errno.Ok)
        {
            return status;
        }
        if (mutation is SetAttrMutation { Reshapes: true, Attributes.SizeBytes: 0 })
        {
            losses.NoteEmptied(mutation.File);
        }
        FileAttributes newest = cache.Newest(mutation.Result.First);
        return IsStale(newest, call) ? Errno.ESTALE : newest;
    }

    private async ValueTask<Errno> ReadStatusAsync(OpBuffer request, CallToken? call) =>
        (await rpc.ReadAsync(request, request.Body, call)).Status;

    private async ValueTask<Outcome<FileAttributes>> WithDirtyDataAsync(Credentials cred,
        ValueTask<Outcome<FileAttributes>> pending, CallToken? call) =>
        await WithDirtyDataAsync(cred, await pending, call);

    /// <summary>Cached attributes do not reflect writes that are still buffered.</summary>
    private ValueTask<Outcome<FileAttributes>> WithDirtyDataAsync(in Credentials cred, in Outcome<FileAttributes> found,
        CallToken? call) => !found.Failed && open.FindDirty(found.Value.Handle) is { } inode
            ? FlushThenGetAsync(cred, inode, call) : new(found);

    private async ValueTask<Outcome<FileAttributes>> UnlessRemovedAsync(Credentials cred,
        ValueTask<Outcome<FileAttributes>> pending, CallToken? call) =>
        await UnlessRemovedAsync(cred, await pending, call);

    private ValueTask<Outcome<FileAttributes>> UnlessRemovedAsync(in Credentials cred, in Outcome<FileAttributes> found,
        CallToken? call) =>
        !found.Failed && IsStale(found.Value, call) ? new(Errno.ESTALE) : WithDirtyDataAsync(cred, found, call);

    /// <summary>
    /// A file that another mount has removed exists only for programs that have it open. Others get ESTALE, so that the
    /// kernel looks the name up again.
    /// </summary>
    private bool IsStale(in FileAttributes file, CallToken? call) =>
        file.Nlink == 0 && !open.Contains(file.Handle) && call is not { AcceptsRemoved: true };

    private async ValueTask<Outcome<FileAttributes>> FlushThenGetAsync(Credentials cred, OpenInode inode,
        CallToken? call)
    {
        await writes.FlushAsync(inode);
        // The last write's result has just refreshed the cache.
        return cache.TryGetAttributes(cred, inode.Handle, out FileAttributes cached)
            ? cached : await inodeReader.FetchAttributesAsync(cred, inode.Handle, call);
    }

    private async ValueTask<Outcome<FileAttributes>> FlushThenMutateAsync(OpenInode inode, Mutation mutation,
        CallToken? call)
    {
        await writes.FlushAsync(inode);
        return await MutateAsync(mutation, call);
    }
}
