using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Requests that look up, create, remove and rename names.</summary>
internal sealed class NameRequests(FileOperations files, RequestTable requests, PathResolver paths,
    AttributeEncoder encoder, KernelPages pages, KernelDentries dentries, KernelLinkCounts linkCounts,
    ReadBuffers buffers)
{
    public static bool IsDots(ReadOnlySpan<byte> name) => name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);

    /// <summary>
    /// Moves the bits that the umask clears to <see cref="ModeBits.Withheld"/>. There are none if the kernel has
    /// applied the umask.
    /// </summary>
    public static uint Masked(uint mode, uint umask) =>
        (mode & ~umask) | ((mode & umask) << ModeBits.WithheldShift & ModeBits.Withheld);

    public ValueTask Lookup(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.FileName();
        if (!reader.Ok)
        {
            return default;
        }
        return IsDots(name)
            ? ReplyNamedAsync(request, name.ToArray(), stamp: 0,
                paths.LookUpDotsAsync(request.Caller, request.Node, isParent: name.Length == 2))
            : LookUpAsync(request, name.ToArray());
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask LookUpAsync(FuseRequest request, byte[] name)
    {
        (Caller caller, FileHandle parent) = (request.Caller, request.Node);
        bool isRetry = paths.Retries.LooksUp(caller.Pid, parent.Packed, name);
        request.AcceptsRemoved &= isRetry;
        long stamp = files.Cache.LeaseStampOf(parent);
        Outcome<FileAttributes> found =
            await (isRetry ? paths.LookUpForRetryAsync(caller, parent, name) : files.LookupAsync(caller, parent, name));
        // The files of a deleted snapshot stay ESTALE: backup programs skip those that give ENOENT.
        if (!parent.IsOfSnapshot() && (found.Error == Errno.ESTALE || (found.Error == Errno.ENOENT && !isRetry
            && await dentries.CheckAsync(caller, parent) == Errno.ESTALE)))
        {
            found = await paths.LookUpInSuccessorAsync(caller, parent, name, found.Error);
        }
        if (!found.Failed)
        {
            paths.Retries.NoteChecked(caller.Pid, found.Value.Handle.Packed);
        }
        await pages.BeforeReplyAsync(found);
        ReplyNamed(request, name, stamp, found);
    }

    public ValueTask Symlink(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.FileName();
        ReadOnlySpan<byte> target = reader.Name();
        return !reader.Ok ? default
            : ReplyNamedAsync(request, name.ToArray(), files.Cache.LeaseStampOf(request.Node),
                files.SymlinkAsync(request.Caller, request.Node, name, target));
    }

    public ValueTask Mknod(FuseRequest request, ref FuseReader reader)
    {
        FuseMknodIn mknod = reader.Take<FuseMknodIn>();
        ReadOnlySpan<byte> name = reader.FileName();
        return !reader.Ok ? default
            : ReplyNamedAsync(request, name.ToArray(), files.Cache.LeaseStampOf(request.Node),
                files.MknodAsync(request.Caller, request.Node, name, Masked(mknod.Mode, mknod.Umask), mknod.Rdev));
    }

    public ValueTask Mkdir(FuseRequest request, ref FuseReader reader)
    {
        FuseMkdirIn mkdir = reader.Take<FuseMkdirIn>();
        ReadOnlySpan<byte> name = reader.FileName();
        return !reader.Ok ? default
            : ReplyNamedAsync(request, name.ToArray(), files.Cache.LeaseStampOf(request.Node),
                files.MkdirAsync(request.Caller, request.Node, name,
                    Masked(mkdir.Mode & ModeBits.Permissions, mkdir.Umask)));
    }

    public ValueTask Unlink(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.FileName();
        if (!reader.Ok)
        {
            return default;
        }
        FileHandle file = dentries.NodeAt(request.Node, name);
        bool keepsName = linkCounts.Removing(file.Packed);
        ValueTask<Errno> removal = files.UnlinkAsync(request.Caller, request.Node, name, file);
        return requests.ReplyStatusAsync(request, keepsName ? CountRemovalAsync(request, file, removal) : removal);
    }

    private async ValueTask<Errno> CountRemovalAsync(FuseRequest request, FileHandle file, ValueTask<Errno> removal)
    {
        Errno status = await removal;
        linkCounts.Removed(file.Packed, request.Caller.Pid, status == Errno.Ok);
        paths.KeepTicking();
        return status;
    }

    public ValueTask Rmdir(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.FileName();
        return !reader.Ok ? default
            : requests.ReplyStatusAsync(request, files.RmdirAsync(request.Caller, request.Node, name));
    }

    /// <summary>The arguments before the names. RENAME is RENAME2 without flags.</summary>
    public static FuseRename2In TakeRename(FuseOpcode opcode, ref FuseReader reader) =>
        opcode == FuseOpcode.Rename2 ? reader.Take<FuseRename2In>()
            : new FuseRename2In { NewDirectory = reader.Take<FuseRenameIn>().NewDirectory };

    public ValueTask Rename(FuseRequest request, ref FuseReader reader)
    {
        FuseRename2In rename = TakeRename(request.Opcode, ref reader);
        ReadOnlySpan<byte> name = reader.FileName();
        ReadOnlySpan<byte> newName = reader.FileName();
        const RenameFlags known = RenameFlags.NoReplace | RenameFlags.Exchange | RenameFlags.Whiteout;
        reader.Require((rename.Flags & ~(uint)known) == 0, Errno.EINVAL);
        return !reader.Ok ? default
            : requests.ReplyStatusAsync(request, RenameAsync(request, name.ToArray(), request.SecondNode,
                newName.ToArray(), (RenameFlags)rename.Flags));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> RenameAsync(FuseRequest request, byte[] name, FileHandle newParent, byte[] newName,
        RenameFlags flags)
    {
        KernelDentries.Place from = new(request.Node, name, files.Cache.LeaseStampOf(request.Node));
        KernelDentries.Place to = new(newParent, newName, files.Cache.LeaseStampOf(newParent));
        FileHandle replaced = dentries.NodeAt(newParent, newName);
        bool exchanges = (flags & RenameFlags.Exchange) != 0;
        bool keepsName = !exchanges && linkCounts.Removing(replaced.Packed);
        ValueTask<Errno> rename =
            files.RenameAsync(request.Caller, request.Node, name, newParent, newName, flags, replaced);
        Errno status = await (keepsName ? CountRemovalAsync(request, replaced, rename) : rename);
        if (status == Errno.Ok)
        {
            dentries.Renamed(from, to, exchanges);
        }
        return status;
    }

    public ValueTask Link(FuseRequest request, ref FuseReader reader)
    {
        reader.Take<FuseLinkIn>();
        ReadOnlySpan<byte> name = reader.FileName();
        return reader.Ok ? LinkAsync(request, request.SecondNode, name.ToArray()) : default;
    }

    /// <summary>
    /// Turns a first ENOENT into ESTALE. A replaced source gives ENOENT, after which the kernel would not look it up
    /// again.
    /// </summary>
    private async ValueTask LinkAsync(FuseRequest request, FileHandle file, byte[] name)
    {
        uint thread = request.Caller.Pid;
        bool isFirst = !paths.Retries.MayRetryLink(thread, file.Packed);
        long stamp = files.Cache.LeaseStampOf(request.Node);
        Errno path = isFirst ? await dentries.CheckAsync(request.Caller, file) : Errno.Ok;
        Outcome<FileAttributes> linked =
            path != Errno.Ok ? path : await files.LinkAsync(request.Caller, file, request.Node, name);
        await pages.BeforeReplyAsync(linked);
        ReplyNamed(request, name, stamp, isFirst && linked.Error == Errno.ENOENT ? Errno.ESTALE : linked);
        if (!linked.Failed || (!isFirst && linked.Error == Errno.ENOENT))
        {
            paths.Retries.End(thread);
        }
        else
        {
            // The retry does not look up a source that was given by a descriptor.
            paths.Retries.NoteChecked(thread, file.Packed);
        }
    }

    public async ValueTask ReadlinkAsync(FuseRequest request)
    {
        byte[] buffer = buffers.Rent(FileLimits.MaxSymlinkBytes);
        Outcome<int> length = await paths.ReadTargetAsync(request, buffer.AsMemory(Unsafe.SizeOf<FuseOutHeader>()));
        requests.ReplyData(request, length.Error, buffer, length.Value);
        buffers.Return(buffer);
    }

    /// <param name="stamp">The directory's lease stamp before the name was created; unused for "." and "..".</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyNamedAsync(FuseRequest request, byte[] name, long stamp,
        ValueTask<Outcome<FileAttributes>> pending)
    {
        Outcome<FileAttributes> named = await pending;
        await pages.BeforeReplyAsync(named);
        ReplyNamed(request, name, stamp, named);
    }

    private void ReplyNamed(FuseRequest request, byte[] name, long stamp, in Outcome<FileAttributes> named)
    {
        if (named.Failed)
        {
            requests.ReplyError(request, named.Error);
            return;
        }
        if (!IsDots(name))
        {
            paths.NoteDentry(request.Node, name, named.Value.Handle, stamp);
        }
        requests.ReplyStruct(request, encoder.EntryOf(named.Value, request.Opcode));
    }
}
