using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Open files: data, closing, syncing.
internal sealed partial class FuseSession
{
    private const uint AccessModeMask = 3;
    private const uint OpenWriteOnly = 1;
    private const uint OpenReadWrite = 2;

    /// <summary>The kernel's own __FMODE_EXEC.</summary>
    private const uint OpenToExecute = 0x20;
    private const uint OpenExclusive = 0x80;
    private const uint OpenTruncate = 0x200;
    private const uint OpenAppend = 0x400;

    /// <summary>O_DSYNC, which is part of O_SYNC.</summary>
    private const uint OpenSync = 0x1000;

    /// <summary>
    /// O_DIRECT, 0x4000 on x86 and 0x10000 on ARM; each is O_DIRECTORY on the other, with which no file is opened.
    /// </summary>
    private const uint OpenDirect = 0x14000;

    /// <summary>
    /// Before Linux 6.6 a file that bypasses the pages cannot be mapped shared, and its writes leave stale pages.
    /// </summary>
    private bool _appendsUsePages;

    private ValueTask Open(FuseRequest request, ref FuseReader reader)
    {
        FuseOpenIn open = reader.Take<FuseOpenIn>();
        if (!reader.Ok)
        {
            return default;
        }
        // O_DIRECT wants each read to be current.
        OpenMode mode = ModeOf(open.Flags);
        bool hasPages = (mode & OpenMode.Truncate) == 0 && _kernel.MayHavePages(request.Node.Packed);
        mode |= (open.Flags & OpenDirect) == 0 && !hasPages ? OpenMode.WithContent : 0;
        uint wanted = AccessToOpen(open.Flags);
        return ReplyOpenAsync(request, OpenAsync(request, mode, wanted));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenAsync(FuseRequest request, OpenMode mode, uint wanted)
    {
        Errno path = await CheckPathAsync(request);
        if (path != Errno.Ok)
        {
            return path;
        }
        return await (NeedsAccessCheck(request, wanted)
            ? CheckThenOpenAsync(request, wanted, mode) : _files.OpenAsync(request.Caller, request.Node, mode));
    }

    private ValueTask Create(FuseRequest request, ref FuseReader reader)
    {
        FuseCreateIn create = reader.Take<FuseCreateIn>();
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : ReplyCreateAsync(request, CreateAsync(request, name.ToArray(),
                Masked(create.Mode & PermissionBits, create.Umask),
                ModeOf(create.Flags) | ((create.Flags & OpenDirect) == 0 ? OpenMode.WithContent : 0)));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> CreateAsync(FuseRequest request, byte[] name, uint mode, OpenMode open)
    {
        Errno path = await CheckPathAsync(request);
        if (path != Errno.Ok)
        {
            return path;
        }
        long stamp = _files.Cache.LeaseStampOf(request.Node);
        Outcome<OpenFile> created = await _files.CreateAsync(request.Caller, request.Node, name, mode, open);
        if (!created.Failed)
        {
            NoteDentry(request.Node, name, created.Value.Handle, stamp);
        }
        return created;
    }

    /// <summary>No other mount can change the file, so its data may be cached however it was opened.</summary>
    private ValueTask TmpFile(FuseRequest request, ref FuseReader reader)
    {
        FuseCreateIn create = reader.Take<FuseCreateIn>();
        return !reader.Ok ? default
            : ReplyCreateAsync(request, _files.CreateTmpFileAsync(request.Caller, request.Node,
                Masked(create.Mode & PermissionBits, create.Umask), ModeOf(create.Flags) | OpenMode.WithContent));
    }

    private static OpenMode ModeOf(uint flags)
    {
        OpenMode mode = (flags & AccessModeMask) switch
        {
            OpenWriteOnly => OpenMode.Write,
            OpenReadWrite => OpenMode.ReadWrite,
            _ => OpenMode.Read,
        };
        mode |= (flags & OpenExclusive) != 0 ? OpenMode.Exclusive : 0;
        mode |= (flags & OpenTruncate) != 0 ? OpenMode.Truncate : 0;
        mode |= (flags & OpenAppend) != 0 ? OpenMode.Append : 0;
        return mode;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyOpenAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        await _pages.ExtendAsync(outcome.Value);
        if (request.Abandoned)
        {
            Abandon(request, outcome.Value);
            return;
        }
        if (outcome.Value.WasRemoved && !_retries.Reached(request.Caller.Pid, request.Node.Packed))
        {
            _files.Release(outcome.Value);
            ReplyError(request, Errno.ESTALE);
            return;
        }
        _retries.End(request.Caller.Pid);
        ReplyStruct(request, OpenOutOf(outcome.Value));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyCreateAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        if (request.Abandoned)
        {
            Abandon(request, outcome.Value);
            return;
        }
        // Without extended attributes there is no overlay, and the kernel does not ask for capabilities.
        if (request.Opcode == FuseOpcode.TmpFile && _options.ExtendedAttributes)
        {
            _copyUps.NoteTmpFile(outcome.Value.Handle);
        }
        CreateReply reply = new() { Entry = EntryOf(outcome.Value.Attributes), Open = OpenOutOf(outcome.Value) };
        _retries.End(request.Caller.Pid);
        ReplyStruct(request, reply);
    }

    /// <summary>The kernel never releases a file whose open it has abandoned.</summary>
    private void Abandon(FuseRequest request, OpenFile file)
    {
        _files.Release(file);
        Reply(request, default);
    }

    private FuseOpenOut OpenOutOf(OpenFile file)
    {
        bool pagesHold = _kernel.Opened(file.Attributes, out bool attributesHold);
        file.DropsPages = !pagesHold;
        _kernel.SizeOffered(file.Handle.Packed, file.Truncates ? 0 : file.Attributes.SizeBytes);
        if (!attributesHold)
        {
            InvalidateAttributes(file.Handle);
        }
        uint flags = BypassesPages(file) ? FuseConstants.OpenDirectIo : 0;
        flags |= pagesHold && !_options.Strict ? FuseConstants.OpenKeepCache : 0;
        // No FOPEN_NOFLUSH, even for readers: a close ends the program's locks.
        return new FuseOpenOut { FileHandle = _handles.Add(file), OpenFlags = flags };
    }

    /// <summary>
    /// An appender must not fill pages at the kernel's end of the file: another mount may have appended too.
    /// </summary>
    private bool BypassesPages(OpenFile file) => _options.Strict || (file.Appends && !_appendsUsePages);

    /// <summary>
    /// Writes were undone: these files' pages are invalidated now, and all others at their next open.
    /// </summary>
    private async ValueTask InvalidateCachesAsync(FileHandle[] files)
    {
        _kernel.InvalidateAll();
        foreach (FileHandle file in files)
        {
            await _pages.DropAsync(file);
        }
    }

    /// <summary>
    /// Invalidates the kernel's attributes of a file that is open or being opened, including replies that it has not
    /// applied yet. A negative offset leaves the pages alone, so the kernel takes no page lock and cannot wait for the
    /// relay; nor can it wait for the eviction of an inode that is in use.
    /// </summary>
    private void InvalidateAttributes(FileHandle file)
    {
        FuseInvalidation message = new(file.Packed, offset: -1);
        _replies.Send(MemoryMarshal.AsBytes(new ReadOnlySpan<FuseInvalidation>(in message)));
    }

    private ValueTask Read(FuseRequest request, ref FuseReader reader)
    {
        FuseReadIn read = reader.Take<FuseReadIn>();
        return !reader.Ok ? default
            : _handles.Find(read.FileHandle) is { } file && read.Size <= FuseConstants.MaxTransferBytes
                ? ReadAsync(request, file, read.Offset, (int)read.Size)
                : Refuse(request, Errno.EBADF);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadAsync(FuseRequest request, OpenFile file, ulong offset, int count)
    {
        NoteOpenReturned(file);
        int head = Unsafe.SizeOf<FuseOutHeader>();
        byte[] buffer = _readBuffers.Rent(count);
        _pages.BeginRead(file.Handle);
        try
        {
            Outcome<int> outcome = await _files.ReadAsync(file, offset, buffer.AsMemory(head, count), request);
            if (outcome.Failed)
            {
                ReplyError(request, outcome.Error);
                return;
            }
            if (outcome.Value < count)
            {
                // The kernel takes the end of a short read for the end of the file.
                _kernel.SizeOffered(file.Handle.Packed, offset + (ulong)outcome.Value);
            }
            ReplyMessage(request, buffer.AsSpan(0, head + outcome.Value), Errno.Ok);
        }
        finally
        {
            _readBuffers.Return(buffer);
            _pages.EndRead(file.Handle);
        }
    }

    /// <summary>A request through a file shows that its open has returned, and dropped the pages if told to.</summary>
    private void NoteOpenReturned(OpenFile file)
    {
        if (file.DropsPages)
        {
            file.DropsPages = false;
            _kernel.PagesDropped(file.Attributes);
        }
    }

    private ValueTask Write(FuseRequest request, ref FuseReader reader)
    {
        FuseWriteIn write = reader.Take<FuseWriteIn>();
        ReadOnlySpan<byte> data = reader.Bytes(write.Size);
        if (!reader.Ok)
        {
            return default;
        }
        _kernel.Written(request.Node.Packed);
        bool keepSetId = (write.WriteFlags & FuseConstants.WriteKillSuidSgid) == 0;
        bool isMapped = (write.WriteFlags & FuseConstants.WriteCache) != 0;
        // The descriptor's current flags: fcntl may have changed them since the open. Only the offset shows
        // RWF_NOAPPEND.
        bool appends = (write.Flags & OpenAppend) != 0 && !isMapped
            && _kernel.SizeOf(request.Node.Packed).MayBeEnd(write.Offset);
        if (_handles.Find(write.FileHandle) is not { } file)
        {
            return Refuse(request, Errno.EBADF);
        }
        // The kernel ends a request after a partial page that it has not cached (fuse_fill_write_pages).
        bool mayContinue = appends && !BypassesPages(file) && write.Size > 0 && write.Size < _options.PageBytes
            && (write.Offset + write.Size) % (uint)_options.PageBytes == 0;
        ValueTask<Errno> written = isMapped ? _files.WritePagesAsync(file, write.Offset, data, keepSetId)
            : _files.WriteAsync(file, write.Offset, data, keepSetId, appends, mayContinue);
        // The kernel follows an O_SYNC write with an fsync only if the write went through its pages.
        bool syncs = (write.Flags & OpenSync) != 0 && BypassesPages(file);
        return ReplyWrittenAsync(request, file, write, syncs ? ThenSyncAsync(written, file) : written);
    }

    private async ValueTask<Errno> ThenSyncAsync(ValueTask<Errno> written, OpenFile file)
    {
        Errno error = await written;
        return error != Errno.Ok ? error : await _files.FsyncAsync(file);
    }

    private ValueTask CopyFileRange(FuseRequest request, ref FuseReader reader)
    {
        FuseCopyFileRangeIn copy = reader.Take<FuseCopyFileRangeIn>();
        if (!reader.Ok)
        {
            return default;
        }
        _kernel.Written(copy.TargetNodeId);
        return _handles.Find(copy.SourceHandle) is { } source && _handles.Find(copy.TargetHandle) is { } target
            ? ReplyCopiedAsync(request, copy, _files.CopyAsync(source, copy.SourceOffset, target, copy.TargetOffset,
                copy.Length, request))
            : Refuse(request, Errno.EBADF);
    }

    private async ValueTask ReplyCopiedAsync(FuseRequest request, FuseCopyFileRangeIn copy,
        ValueTask<Outcome<uint>> pending)
    {
        Outcome<uint> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
        }
        else
        {
            NoteExtended(request, copy.TargetNodeId, outcome.Value > 0 ? copy.TargetOffset + outcome.Value : 0);
            ReplyStruct(request, new FuseWriteOut { Size = outcome.Value });
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyWrittenAsync(FuseRequest request, OpenFile file, FuseWriteIn write,
        ValueTask<Errno> pending)
    {
        Errno error = await pending;
        if (error != Errno.Ok)
        {
            ReplyError(request, error);
            return;
        }
        if (!request.Abandoned && write.Size > 0 && (write.WriteFlags & FuseConstants.WriteCache) == 0)
        {
            (ulong node, ulong end) = (request.Node.Packed, write.Offset + write.Size);
            KernelSize size = _kernel.SizeOf(node);
            _kernel.SetSize(node, file.IsTruncatedByOthers ? size.Raised(end) : size.Written(end));
        }
        ReplyStruct(request, new FuseWriteOut { Size = write.Size });
    }

    /// <summary>The kernel extends its size when it gets the reply.</summary>
    private void NoteExtended(FuseRequest request, ulong node, ulong end) =>
        _kernel.SizeRaised(node, request.Abandoned ? 0 : end);

    private ValueTask Flush(FuseRequest request, ref FuseReader reader)
    {
        FuseFlushIn flush = reader.Take<FuseFlushIn>();
        return !reader.Ok ? default
            : _handles.Find(flush.FileHandle) is { } file
                ? ReplyStatusAsync(request, _files.FlushAsync(file, flush.LockOwner))
            : Refuse(request, Errno.EBADF);
    }

    private ValueTask Fsync(FuseRequest request, ref FuseReader reader)
    {
        FuseFsyncIn fsync = reader.Take<FuseFsyncIn>();
        return !reader.Ok ? default
            : _handles.Find(fsync.FileHandle) is { } file ? ReplyStatusAsync(request, _files.FsyncAsync(file))
            : Refuse(request, Errno.EBADF);
    }

    private ValueTask Fallocate(FuseRequest request, ref FuseReader reader)
    {
        const uint keepSize = 1, punchHole = 2, zeroRange = 0x10;
        FuseFallocateIn allocate = reader.Take<FuseFallocateIn>();
        if (!reader.Ok)
        {
            return default;
        }
        _kernel.Written(request.Node.Packed);
        AllocateChange? change = allocate.Mode switch
        {
            0 or zeroRange => AllocateChange.Extend,
            keepSize or keepSize | zeroRange => AllocateChange.KeepSize,
            keepSize | punchHole => AllocateChange.Free,
            _ => null,
        };
        return _handles.Find(allocate.FileHandle) is not { } file ? Refuse(request, Errno.EBADF)
            : change is not { } known ? Refuse(request, Errno.EOPNOTSUPP)
            : ReplyStatusAsync(request, FallocateAsync(request, file, allocate.Offset, allocate.Length, known,
                clears: (allocate.Mode & zeroRange) != 0));
    }

    /// <param name="clears">FALLOC_FL_ZERO_RANGE: punches a hole first, then allocates it again.</param>
    private async ValueTask<Errno> FallocateAsync(FuseRequest request, OpenFile file, ulong offset, ulong length,
        AllocateChange change, bool clears)
    {
        Errno error =
            clears ? await _files.AllocateAsync(file, offset, length, AllocateChange.Free, request) : Errno.Ok;
        error = error != Errno.Ok ? error : await _files.AllocateAsync(file, offset, length, change, request);
        if (error == Errno.Ok && change == AllocateChange.Extend)
        {
            NoteExtended(request, file.Handle.Packed, offset + length);
        }
        return error;
    }

    private ValueTask Lseek(FuseRequest request, ref FuseReader reader)
    {
        const uint toData = 3, toHole = 4;
        FuseLseekIn seek = reader.Take<FuseLseekIn>();
        return !reader.Ok ? default
            : _handles.Find(seek.FileHandle) is not { } file ? Refuse(request, Errno.EBADF)
            : seek.Whence is not (toData or toHole) ? Refuse(request, Errno.EINVAL)
            : ReplyLseekAsync(request, _files.SeekAsync(file, seek.Offset,
                seek.Whence == toData ? SeekTarget.Data : SeekTarget.Hole, request));
    }

    private async ValueTask ReplyLseekAsync(FuseRequest request, ValueTask<Outcome<ulong>> pending)
    {
        Outcome<ulong> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
        }
        else
        {
            ReplyStruct(request, new FuseLseekOut { Offset = outcome.Value });
        }
    }

    private ValueTask Release(FuseRequest request, ref FuseReader reader)
    {
        FuseReleaseIn release = reader.Take<FuseReleaseIn>();
        if (!reader.Ok)
        {
            return default;
        }
        if (_handles.Remove(release.FileHandle) is { } file)
        {
            if (file.IsOnlyOpen)
            {
                _copyUps.NoteClosed(file.Handle);
            }
            _files.Release(file);
        }
        return Done(request);
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct CreateReply
    {
        public FuseEntryOut Entry;
        public FuseOpenOut Open;
    }
}
