using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Opens and creates files and directories, with close-to-open consistency.</summary>
internal sealed class OpenOperations(MountStackOptions options, ClientCache cache, Mutator mutator, LockLeases leases,
    WriteBuffer writes, InodeReader inodeReader, OpenInodeTable inodes, OpenFiles files, PendingRemovals removals,
    Heartbeat heartbeat, ListingOperations listings, AttributeOperations attributes)
{
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<OpenFile>> OpenAsync(Credentials cred, FileHandle file, OpenMode mode,
        CallToken? call)
    {
        if (file.IsOfSnapshot())
        {
            // Files of a snapshot need no heartbeat, which could not retain them anyway.
            return (mode & (OpenMode.Write | OpenMode.ReadWrite | OpenMode.Truncate)) != 0 ? Errno.EROFS
                : await OpenNowAsync(files.Add(cred, file, mode), call);
        }
        // In use from now on, so that an unlink that overtakes this call retains the inode.
        OpenFile open = files.Add(cred, file, mode);
        // A file that still exists after the heartbeat stays usable.
        await heartbeat.EnsureAsync();
        return await OpenAsync(open, call);
    }

    /// <summary>Opens a directory without checking that it still exists.</summary>
    public OpenFile OpenDirectory(in Credentials cred, FileHandle directory)
    {
        OpenFile open = files.Add(cred, directory, OpenMode.Read);
        open.Inode.NoteJustOpened(open);
        return open;
    }

    /// <summary>
    /// Opens a directory and checks that it exists, since the kernel may have a dentry for one that another mount has
    /// removed. The check fetches the listing's first page, which is needed next anyway.
    /// </summary>
    public async ValueTask<Outcome<OpenFile>> OpenDirectoryAsync(Credentials cred, FileHandle directory,
        CallToken? call)
    {
        OpenFile open = OpenDirectory(cred, directory);
        if (options.MayPrefetch && !cache.Exists(cred, directory)
            && (await listings.GetAttrWithListingAsync(open, call)).Error == Errno.ESTALE)
        {
            files.Release(open);
            return Errno.ESTALE;
        }
        return open;
    }

    /// <param name="create">A Create or a CreateUnnamed.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<OpenFile>> CreateAsync(Caller caller, Mutation create, OpenMode mode)
    {
        if (create.File.IsOfSnapshot())
        {
            return Errno.EROFS;
        }
        await heartbeat.EnsureAsync();
        long? epoch = leases.DelegationEpoch(create.File);
        Errno status = await mutator.MutateAsync(create, caller.Call);
        if (status != Errno.Ok)
        {
            return status;
        }
        OpenFile open = files.Add(create.Credentials, create.Result.Created.Handle, mode);
        // Heartbeats may have stopped while the replicas took long.
        heartbeat.Start();
        if (create.Op == FileOp.CreateUnnamed)
        {
            open.Inode.NoteOrphaned();
        }
        open.Attributes = cache.Newest(create.Result.Created);
        if (create.Result.Existed)
        {
            return await OpenExistingAsync(caller, open);
        }
        open.Inode.NoteCreated(leases.DelegationEpoch(open.Handle) == epoch ? epoch : null);
        return open;
    }

    /// <summary>The current attributes of an open file, including all local writes.</summary>
    public async ValueTask<Outcome<FileAttributes>> RevalidateAsync(OpenFile open, CallToken? call)
    {
        open.Inode.Cached.Revalidate();
        await writes.FlushAsync(open.Inode);
        return await inodeReader.OpenAsync(open.Opener, open.Handle, withContent: false, call);
    }

    /// <summary>Until <see cref="Unpin"/>, a file that was looked up survives its removal by this mount.</summary>
    /// <param name="removalsBefore"><see cref="PendingRemovals.Ended"/> before the lookup.</param>
    /// <returns>Null if it has been removed since.</returns>
    public async ValueTask<OpenInode?> PinAsync(Credentials cred, FileHandle file, long removalsBefore, CallToken? call)
    {
        OpenInode inode = inodes.GetOrAdd(file);
        inode.Pin();
        await removals.WaitAsync(file);
        if (removals.Ended != removalsBefore && await inodeReader.OpenAsync(cred, file, withContent: false, call)
            is { Error: Errno.ESTALE } or { Failed: false, Value.Nlink: 0 })
        {
            Unpin(inode);
            return null;
        }
        return inode;
    }

    public void Unpin(OpenInode inode)
    {
        inode.Unpin();
        inodes.RemoveIfUnused(inode);
    }

    private static bool MayWrite(AttributeFlags flags, OpenFile open) =>
        (flags & AttributeFlags.IsImmutable) == 0 && ((flags & AttributeFlags.IsAppendOnly) == 0 || open.Appends);

    private ValueTask<Outcome<OpenFile>> OpenAsync(OpenFile open, CallToken? call) =>
        removals.MayFree(open.Handle) ? OpenAfterRemovalsAsync(open, call) : OpenNowAsync(open, call);

    private async ValueTask<Outcome<OpenFile>> OpenAfterRemovalsAsync(OpenFile open, CallToken? call)
    {
        await removals.WaitAsync(open.Handle);
        return await OpenNowAsync(open, call);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenNowAsync(OpenFile open, CallToken? call)
    {
        open.Inode.Cached.Revalidate();
        Outcome<FileAttributes> outcome;
        if (open.Truncates)
        {
            AttributeChange truncation = new(SetAttrMask.Size | SetAttrMask.StoredSize, 0, 0, 0, 0, 0, 0);
            outcome = await attributes.SetAsync(open.Opener, open.Handle, truncation, call);
        }
        else
        {
            await writes.FlushAsync(open.Inode);
            bool withContent = options.MayPrefetch
                && (open.Mode & (OpenMode.WithContent | OpenMode.Write)) == OpenMode.WithContent;
            outcome = await inodeReader.OpenAsync(open.Opener, open.Handle, withContent, call);
        }
        if (!outcome.Failed && !open.Inode.Writes.IsEmpty)
        {
            // Written through another open file meanwhile.
            await writes.FlushAsync(open.Inode);
            outcome = cache.Newest(outcome.Value);
        }
        if (outcome.Failed || (open.IsWritable && !MayWrite(outcome.Value.Flags, open)))
        {
            files.Release(open);
            return outcome.Failed ? outcome.Error : Errno.EPERM;
        }
        open.Attributes = outcome.Value;
        return open;
    }

    /// <summary>Another mount created the file first, so the create becomes an open, with an open's checks.</summary>
    private async ValueTask<Outcome<OpenFile>> OpenExistingAsync(Caller caller, OpenFile open)
    {
        if (!FileTypes.IsRegular(open.Attributes) || caller.IsCapable)
        {
            // The kernel looks the name up again and opens what is there: only it knows how far capabilities go.
            files.Release(open);
            return Errno.ESTALE;
        }
        Errno error = await attributes.AccessAsync(open.Opener, open.Handle, AccessMask.Of(open.Mode), caller.Call);
        if (error != Errno.Ok)
        {
            files.Release(open);
            return error;
        }
        return await OpenAsync(open, caller.Call);
    }
}
