using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Opening, creating and releasing.
public sealed partial class RemoteFileSystem
{
    /// <summary>What a mount that may never give out anything old must not do.</summary>
    private bool MayKeepContent => !_options.Strict && _options.AttributeMicros > 0;

    public ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, FileHandle file, OpenMode mode)
    {
        // In use from now on, so that an unlink that overtakes us keeps the inode.
        OpenFile open = Use(caller, file, mode);
        ValueTask countedOn = WhenCountedOnAsync();
        return countedOn.IsCompletedSuccessfully
            ? OpenAsync(caller, open) : OpenWhenCountedOnAsync(countedOn, caller, open);
    }

    /// <summary>If it is there after that, it stays.</summary>
    private async ValueTask<Outcome<OpenFile>> OpenWhenCountedOnAsync(ValueTask countedOn, Caller caller, OpenFile open)
    {
        await countedOn;
        return await OpenAsync(caller, open);
    }

    private ValueTask<Outcome<OpenFile>> OpenAsync(in Caller caller, OpenFile open) =>
        _removals.IsEmpty ? OpenNowAsync(caller, open) : OpenAfterRemovalsAsync(caller, open);

    private async ValueTask<Outcome<OpenFile>> OpenAfterRemovalsAsync(Caller caller, OpenFile open)
    {
        await _removals.WaitAsync();
        return await OpenNowAsync(caller, open);
    }

    private ValueTask<Outcome<OpenFile>> OpenNowAsync(in Caller caller, OpenFile open)
    {
        open.Inode.Cached.Revalidate();
        if (open.Truncates)
        {
            return OpenedAsync(open, SetAttrAsync(caller, open.Handle,
                new AttributeChange(SetAttrMask.Size, 0, 0, 0, 0, 0, 0)));
        }
        return open.Inode.Writes.IsEmpty
            ? OpenedAsync(open, FetchAsync(open, caller.Call))
            : OpenedAsync(open, DrainThenFetchAsync(open, caller.Call));
    }

    private ValueTask<Outcome<FileAttributes>> FetchAsync(OpenFile open, CallToken? call)
    {
        bool withContent = MayKeepContent && (open.Mode & (OpenMode.WithContent | OpenMode.Write))
            == OpenMode.WithContent;
        return _drive.OpenAsync(open.Opener, open.Handle, withContent, call);
    }

    private async ValueTask<Outcome<FileAttributes>> DrainThenFetchAsync(OpenFile open, CallToken? call)
    {
        await _writes.FlushAsync(open.Inode);
        return await FetchAsync(open, call);
    }

    /// <summary>The attributes of an open file as they are now, with all that was written here.</summary>
    internal async ValueTask<Outcome<FileAttributes>> RevalidateAsync(OpenFile open, CallToken? call)
    {
        open.Inode.Cached.Revalidate();
        await _writes.FlushAsync(open.Inode);
        return await _drive.OpenAsync(open.Opener, open.Handle, withContent: false, call);
    }

    /// <summary>Files that are looked up after this stay usable for a while when another mount removes them.</summary>
    internal ValueTask RetainRemovedFilesAsync() => WhenCountedOnAsync();

    /// <summary>Until <see cref="Unpin"/>, a file that was looked up outlasts its removal by this mount.</summary>
    /// <param name="removals"><see cref="Removals"/> before the lookup.</param>
    /// <returns>Null if it has been removed since.</returns>
    internal async ValueTask<OpenInode?> PinAsync(Caller caller, FileHandle file, long removals)
    {
        OpenInode node = NodeOf(file);
        node.Pins++;
        await _removals.WaitAsync();
        if (Removals != removals && await _drive.OpenAsync(AskerOf(caller), file, withContent: false, caller.Call)
            is { Error: Errno.ESTALE } or { Failed: false, Value.Nlink: 0 })
        {
            Unpin(node);
            return null;
        }
        return node;
    }

    internal void Unpin(OpenInode node)
    {
        node.Pins--;
        DropIfUnused(node, Housekeeping);
    }

    public ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, OpenMode openMode)
    {
        var file = new CreateMutation(FileOp.Create, AskerOf(caller), parent, name.ToArray(), mode,
            mayExist: (openMode & OpenMode.Exclusive) == 0);
        return CreateAsync(caller, file, openMode);
    }

    public ValueTask<Outcome<OpenFile>> CreateTmpFileAsync(in Caller caller, FileHandle parent, uint mode,
        OpenMode openMode) =>
        CreateAsync(caller, new OpaqueMutation(FileOp.CreateUnnamed, AskerOf(caller), parent, BitConverter.GetBytes(mode)),
            openMode);

    public OpenFile OpenDirectory(in Caller caller, FileHandle directory)
    {
        OpenFile open = Use(caller, directory, OpenMode.Read);
        open.Inode.JustOpened = open;
        return open;
    }

    public void Release(OpenFile file)
    {
        (file.Page, file.Readahead) = (null, null);
        _writes.StartFlush(file.Inode);
        if (file.Inode.JustOpened == file)
        {
            file.Inode.JustOpened = null;
        }
        if (file.HasLocks)
        {
            _work.Start(ReleaseAllLocksAsync(file));
        }
        else
        {
            CloseOpening(file);
        }
    }

    private void CloseOpening(OpenFile file)
    {
        file.Inode.OpenCount--;
        file.Inode.MappableCount -= file.IsMappable ? 1 : 0;
        file.Inode.TruncatingCount -= file.Truncates ? 1 : 0;
        if (file.Inode is { OpenCount: 0, Locked.IsUnsent: true })
        {
            // Else the mount would keep the file, and the replicas its locks, until somebody else comes.
            _work.Start(ConfirmLocksAsync(file.Inode));
        }
        DropIfUnused(file.Inode, file.Opener);
    }

    private OpenInode NodeOf(FileHandle file)
    {
        if (!_nodes.TryGetValue(file.Packed, out OpenInode? node))
        {
            node = new OpenInode(_drive.FileOf(file));
            node.Cached.IsInUse = true;
            _nodes.Add(file.Packed, node);
        }
        return node;
    }

    private OpenFile Use(in Caller caller, FileHandle file, OpenMode mode)
    {
        OpenInode node = NodeOf(file);
        node.OpenCount++;
        OpenFile open = new(node, AskerOf(caller), mode);
        node.MappableCount += open.IsMappable ? 1 : 0;
        node.TruncatingCount += open.Truncates ? 1 : 0;
        if (open.IsWritable && _losses.TakeForClose(file))
        {
            node.Writes.Fail(Errno.EIO);
        }
        return open;
    }

    private void DropIfUnused(OpenInode node, in Credentials by)
    {
        if (!node.InUse && _nodes.Remove(node.Handle.Packed))
        {
            node.Cached.IsInUse = false;
            if (node.Orphaned)
            {
                ReleaseOrphan(node.Handle, by);
            }
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenedAsync(OpenFile open, ValueTask<Outcome<FileAttributes>> pending)
    {
        Outcome<FileAttributes> outcome = await pending;
        if (!outcome.Failed && !open.Inode.Writes.IsEmpty)
        {
            // Written through another opening meanwhile.
            await _writes.FlushAsync(open.Inode);
            outcome = _drive.Newest(outcome.Value);
        }
        if (outcome.Failed || (open.IsWritable && !MayWrite(outcome.Value.Flags, open)))
        {
            Release(open);
            return outcome.Failed ? outcome.Error : Errno.EPERM;
        }
        open.Attributes = outcome.Value;
        return open;
    }

    private static bool MayWrite(AttributeFlags flags, OpenFile open) =>
        (flags & AttributeFlags.IsImmutable) == 0 && ((flags & AttributeFlags.IsAppendOnly) == 0 || open.Appends);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> CreateAsync(Caller caller, Mutation file, OpenMode mode)
    {
        await WhenCountedOnAsync();
        long? alone = SharingsIfAlone();
        Errno status = await _drive.ChangeAsync(file, caller.Call);
        if (status != Errno.Ok)
        {
            return status == Errno.ENOSYS ? Errno.EOPNOTSUPP : status;
        }
        OpenFile open = Use(caller, file.Result.Created.Handle, mode);
        // It may have stopped while the replicas took long.
        StartHeartbeat();
        open.Inode.Orphaned |= file.Op == FileOp.CreateUnnamed;
        open.Attributes = _drive.Newest(file.Result.Created);
        if (file.Result.Existed)
        {
            return await OpenExistingAsync(caller, open);
        }
        open.Inode.CreatedInEpoch = SharingsIfAlone() == alone ? alone : null;
        return open;
    }

    /// <summary>
    /// Somebody else made the file in the meantime: then creating is opening, with the checks of opening.
    /// </summary>
    private async ValueTask<Outcome<OpenFile>> OpenExistingAsync(Caller caller, OpenFile open)
    {
        if ((open.Attributes.Mode & ModeBits.TypeMask) != ModeBits.Regular || caller.IsCapable)
        {
            // The kernel looks the name up again, and opens what is there: only it knows how far capabilities go.
            Release(open);
            return Errno.ESTALE;
        }
        Errno error = await AccessAsync(caller, open.Handle, AccessMask.Of(open.Mode));
        if (error != Errno.Ok)
        {
            Release(open);
            return error;
        }
        return await OpenAsync(caller, open);
    }
}
