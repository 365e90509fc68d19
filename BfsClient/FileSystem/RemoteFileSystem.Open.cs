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
        open.Node.Known.Revalidate();
        if (open.Truncates)
        {
            return OpenedAsync(open, SetAttrAsync(caller, open.Handle,
                new AttributeChange(SetAttrMask.Size, 0, 0, 0, 0, 0, 0)));
        }
        return open.Node.Writes.IsEmpty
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
        await _writes.DrainAsync(open.Node);
        return await FetchAsync(open, call);
    }

    /// <summary>The attributes of an open file as they are now, with all that was written here.</summary>
    internal async ValueTask<Outcome<FileAttributes>> RevalidateAsync(OpenFile open, CallToken? call)
    {
        open.Node.Known.Revalidate();
        await _writes.DrainAsync(open.Node);
        return await _drive.OpenAsync(open.Opener, open.Handle, withContent: false, call);
    }

    /// <summary>Files that are looked up after this stay usable for a while when another mount removes them.</summary>
    internal ValueTask KeepRemovedFilesAsync() => WhenCountedOnAsync();

    /// <summary>Until <see cref="Unpin"/>, a file that was looked up outlasts its removal by this mount.</summary>
    /// <param name="removals"><see cref="Removals"/> before the lookup.</param>
    /// <returns>Null if it has been removed since.</returns>
    internal async ValueTask<Node?> PinAsync(Caller caller, FileHandle file, long removals)
    {
        Node node = NodeOf(file);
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

    internal void Unpin(Node node)
    {
        node.Pins--;
        DropIfUnused(node, Housekeeping);
    }

    public ValueTask<Outcome<OpenFile>> CreateAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, OpenMode openMode)
    {
        var file = new NewFile(FileOp.Create, AskerOf(caller), parent, name.ToArray(), mode,
            mayExist: (openMode & OpenMode.Exclusive) == 0);
        return CreateAsync(caller, file, openMode);
    }

    public ValueTask<Outcome<OpenFile>> CreateUnnamedAsync(in Caller caller, FileHandle parent, uint mode,
        OpenMode openMode) =>
        CreateAsync(caller, new OtherChange(FileOp.CreateUnnamed, AskerOf(caller), parent, BitConverter.GetBytes(mode)),
            openMode);

    public OpenFile OpenDirectory(in Caller caller, FileHandle directory)
    {
        OpenFile open = Use(caller, directory, OpenMode.Read);
        open.Node.JustOpened = open;
        return open;
    }

    public void Release(OpenFile file)
    {
        (file.Page, file.Ahead) = (null, null);
        _writes.Urge(file.Node);
        if (file.Node.JustOpened == file)
        {
            file.Node.JustOpened = null;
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
        file.Node.OpenCount--;
        file.Node.MappableCount -= file.IsMappable ? 1 : 0;
        file.Node.TruncatingCount -= file.Truncates ? 1 : 0;
        if (file.Node is { OpenCount: 0, Locked.IsAhead: true })
        {
            // Else the mount would keep the file, and the replicas its locks, until somebody else comes.
            _work.Start(ConfirmLocksAsync(file.Node));
        }
        DropIfUnused(file.Node, file.Opener);
    }

    private Node NodeOf(FileHandle file)
    {
        if (!_nodes.TryGetValue(file.Packed, out Node? node))
        {
            node = new Node(_drive.FileOf(file));
            node.Known.IsInUse = true;
            _nodes.Add(file.Packed, node);
        }
        return node;
    }

    private OpenFile Use(in Caller caller, FileHandle file, OpenMode mode)
    {
        Node node = NodeOf(file);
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

    private void DropIfUnused(Node node, in Asker by)
    {
        if (!node.InUse && _nodes.Remove(node.Handle.Packed))
        {
            node.Known.IsInUse = false;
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
        if (!outcome.Failed && !open.Node.Writes.IsEmpty)
        {
            // Written through another opening meanwhile.
            await _writes.DrainAsync(open.Node);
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
    private async ValueTask<Outcome<OpenFile>> CreateAsync(Caller caller, Change file, OpenMode mode)
    {
        await WhenCountedOnAsync();
        long? alone = SharingsIfAlone();
        Errno status = await _drive.ChangeAsync(file, caller.Call);
        if (status != Errno.Ok)
        {
            return status == Errno.ENOSYS ? Errno.EOPNOTSUPP : status;
        }
        OpenFile open = Use(caller, file.Result.Made.Handle, mode);
        // It may have stopped while the replicas took long.
        StartHeartbeat();
        open.Node.Orphaned |= file.Op == FileOp.CreateUnnamed;
        open.Attributes = _drive.Newest(file.Result.Made);
        if (file.Result.Existed)
        {
            return await OpenExistingAsync(caller, open);
        }
        open.Node.MadeAlone = SharingsIfAlone() == alone ? alone : null;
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
