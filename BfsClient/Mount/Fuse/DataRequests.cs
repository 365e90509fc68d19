using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

internal sealed class DataRequests(FileOperations files, FuseSessionOptions options, RequestTable requests,
    AttributeEncoder encoder, KernelView kernel, KernelPages pages, HandleTable handles, ReadBuffers buffers)
{
    /// <summary>
    /// Bounds the repeats of a short read, so that a stream of small appends does not delay a reader for long.
    /// </summary>
    private const int MaxReadAttempts = 64;

    public ValueTask Read(FuseRequest request, ref FuseReader reader)
    {
        FuseReadIn read = reader.Take<FuseReadIn>();
        OpenFile file = handles.Require(read.FileHandle, ref reader);
        reader.Require(read.Size <= FuseConstants.MaxTransferBytes, Errno.EBADF);
        bool fillsPages = (read.ReadFlags & FuseConstants.ReadLockOwner) == 0;
        return reader.Ok ? ReadAsync(request, file, read.Offset, (int)read.Size, fillsPages) : default;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadAsync(FuseRequest request, OpenFile file, ulong offset, int count, bool fillsPages)
    {
        pages.NoteOpenReturned(file);
        int head = Unsafe.SizeOf<FuseOutHeader>();
        byte[] buffer = buffers.Rent(count);
        if (fillsPages)
        {
            pages.BeginRead(file.Handle, request.Caller.Pid);
        }
        try
        {
            Memory<byte> data = buffer.AsMemory(head, count);
            Outcome<int> outcome = await (fillsPages ? ReadPagesAsync(request, file, offset, data)
                : ReadDirectlyAsync(request, file, offset, data));
            if (fillsPages && !outcome.Failed)
            {
                file.Inode.NotePagesRead(offset, count);
            }
            requests.ReplyData(request, outcome.Error, buffer, outcome.Value);
        }
        finally
        {
            buffers.Return(buffer);
            if (fillsPages)
            {
                pages.EndRead(file.Handle);
            }
        }
    }

    /// <summary>
    /// A read that bypasses the page cache. If it passes the kernel's size, the attributes are invalidated, because
    /// "tail -f" would take a smaller size from fstat for a truncation.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> ReadDirectlyAsync(FuseRequest request, OpenFile file, ulong offset,
        Memory<byte> data)
    {
        Outcome<int> outcome = await files.ReadAsync(file, offset, data, request);
        if (outcome is { Failed: false, Value: > 0 }
            && offset + (ulong)outcome.Value > kernel.SizeOf(file.Handle.Packed).Min)
        {
            file.Inode.Cached.Revalidate();
            encoder.InvalidateAttributes(file.Handle);
        }
        return outcome;
    }

    /// <summary>
    /// A read that fills the page cache. A short read is repeated if the file has grown meanwhile, because the kernel
    /// pads it with zeros, which programs would then see.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> ReadPagesAsync(FuseRequest request, OpenFile file, ulong offset,
        Memory<byte> data)
    {
        for (int attempt = 1; ; attempt++)
        {
            KernelSize before = kernel.SizeOf(file.Handle.Packed);
            Outcome<int> outcome = await files.ReadAsync(file, offset, data, request);
            if (outcome.Failed || outcome.Value == data.Length)
            {
                return outcome;
            }
            bool isOvertaken =
                kernel.SizeOf(file.Handle.Packed).MayHaveGrownBeyond(offset + (ulong)outcome.Value, before);
            if (!isOvertaken || request.Abandoned || attempt == MaxReadAttempts)
            {
                return EndShortRead(file, offset, data.Length, outcome.Value);
            }
        }
    }

    /// <summary>
    /// Ends a short read. The kernel takes its end for the end of the file, unless the attributes have changed since
    /// the request, as they do after another short read (fuse_read_update_size). So a readahead whose last page lies
    /// beyond a truncation fails with ESTALE. Programs do not see that error: the kernel asks again for each page that
    /// it needs.
    /// </summary>
    private Outcome<int> EndShortRead(OpenFile file, ulong offset, int wanted, int got)
    {
        KernelSize size = kernel.SizeOf(file.Handle.Packed);
        ulong end = offset + (ulong)got;
        if (end < size.Latest)
        {
            // Cached attributes would bring the former size back.
            file.Inode.Cached.Revalidate();
        }
        if (wanted > options.PageBytes && wanted - got >= options.PageBytes && size.HasExceeded(end))
        {
            return Errno.ESTALE;
        }
        kernel.SetSize(file.Handle.Packed, size.EndedAt(end));
        return got;
    }

    public ValueTask Write(FuseRequest request, ref FuseReader reader)
    {
        FuseWriteIn write = reader.Take<FuseWriteIn>();
        ReadOnlySpan<byte> data = reader.Bytes(write.Size);
        if (!reader.Ok)
        {
            return default;
        }
        kernel.Written(request.Node.Packed);
        bool keepSetId = (write.WriteFlags & FuseConstants.WriteKillSuidSgid) == 0;
        bool isMapped = (write.WriteFlags & FuseConstants.WriteCache) != 0;
        // The descriptor's current flags: fcntl may have changed them since the open. Only the offset shows
        // RWF_NOAPPEND.
        bool appends = (write.Flags & OpenFlagBits.Append) != 0 && !isMapped
            && kernel.SizeOf(request.Node.Packed).MayBeEnd(write.Offset);
        if (handles.Find(write.FileHandle) is not { } file)
        {
            return requests.Refuse(request, Errno.EBADF);
        }
        // The kernel ends a request after a partial page that it has not cached (fuse_fill_write_pages).
        bool mayContinue = appends && !file.BypassesPages && write.Size > 0 && write.Size < options.PageBytes
            && (write.Offset + write.Size) % (uint)options.PageBytes == 0;
        ValueTask<Errno> written = isMapped
            ? MappedPages.WriteAsync(files, file, write.Offset, data, options.PageBytes, keepSetId)
            : files.WriteAsync(file, write.Offset, data, keepSetId, appends, mayContinue, request);
        // The kernel follows an O_SYNC write with an fsync only if the write went through its pages.
        bool syncs = (write.Flags & OpenFlagBits.Sync) != 0 && file.BypassesPages;
        return ReplyWrittenAsync(request, file, write, syncs ? ThenSyncAsync(written, file) : written);
    }

    private async ValueTask<Errno> ThenSyncAsync(ValueTask<Errno> written, OpenFile file)
    {
        Errno error = await written;
        return error != Errno.Ok ? error : await files.FsyncAsync(file);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyWrittenAsync(FuseRequest request, OpenFile file, FuseWriteIn write,
        ValueTask<Errno> pending)
    {
        Errno error = await pending;
        if (error == Errno.Ok && !request.Abandoned && write.Size > 0
            && (write.WriteFlags & FuseConstants.WriteCache) == 0)
        {
            (ulong node, ulong end) = (request.Node.Packed, write.Offset + write.Size);
            KernelSize size = kernel.SizeOf(node);
            kernel.SetSize(node, file.IsTruncatedByOthers ? size.Raised(end) : size.Written(end));
            if (file.BypassesPages)
            {
                await pages.AfterDirectWriteAsync(file);
            }
            else
            {
                kernel.NotePageWrite(node, request.Caller.Pid);
            }
        }
        requests.ReplyStruct(request, new FuseWriteOut { Size = write.Size }, error);
    }

    public ValueTask CopyFileRange(FuseRequest request, ref FuseReader reader)
    {
        FuseCopyFileRangeIn copy = reader.Take<FuseCopyFileRangeIn>();
        if (!reader.Ok)
        {
            return default;
        }
        kernel.Written(copy.TargetNodeId);
        return handles.Find(copy.SourceHandle) is { } source && handles.Find(copy.TargetHandle) is { } target
            ? ReplyCopiedAsync(request, copy, files.CopyAsync(source, copy.SourceOffset, target, copy.TargetOffset,
                copy.Length, request))
            : requests.Refuse(request, Errno.EBADF);
    }

    private async ValueTask ReplyCopiedAsync(FuseRequest request, FuseCopyFileRangeIn copy,
        ValueTask<Outcome<uint>> pending)
    {
        Outcome<uint> outcome = await pending;
        if (!outcome.Failed)
        {
            NoteExtended(request, copy.TargetNodeId, outcome.Value > 0 ? copy.TargetOffset + outcome.Value : 0);
        }
        requests.ReplyStruct(request, new FuseWriteOut { Size = outcome.Value }, outcome.Error);
    }

    /// <summary>The kernel extends its size when it gets the reply.</summary>
    private void NoteExtended(FuseRequest request, ulong node, ulong end) =>
        kernel.SizeRaised(node, request.Abandoned ? 0 : end);

    public ValueTask Flush(FuseRequest request, ref FuseReader reader)
    {
        FuseFlushIn flush = reader.Take<FuseFlushIn>();
        OpenFile file = handles.Require(flush.FileHandle, ref reader);
        return reader.Ok ? requests.ReplyStatusAsync(request, files.FlushAsync(file, flush.LockOwner)) : default;
    }

    public ValueTask Fsync(FuseRequest request, ref FuseReader reader)
    {
        OpenFile file = handles.Require(reader.Take<FuseFsyncIn>().FileHandle, ref reader);
        return reader.Ok ? requests.ReplyStatusAsync(request, files.FsyncAsync(file)) : default;
    }

    public ValueTask Fallocate(FuseRequest request, ref FuseReader reader)
    {
        const uint keepSize = 1, punchHole = 2, zeroRange = 0x10;
        FuseFallocateIn allocate = reader.Take<FuseFallocateIn>();
        if (!reader.Ok)
        {
            return default;
        }
        kernel.Written(request.Node.Packed);
        AllocateChange? change = allocate.Mode switch
        {
            0 or zeroRange => AllocateChange.Extend,
            keepSize or keepSize | zeroRange => AllocateChange.KeepSize,
            keepSize | punchHole => AllocateChange.Free,
            _ => null,
        };
        OpenFile file = handles.Require(allocate.FileHandle, ref reader);
        reader.Require(change is not null, Errno.EOPNOTSUPP);
        return !reader.Ok ? default : requests.ReplyStatusAsync(request, FallocateAsync(request, file, allocate.Offset,
            allocate.Length, change!.Value, clears: (allocate.Mode & zeroRange) != 0));
    }

    /// <param name="clears">FALLOC_FL_ZERO_RANGE: punches a hole first, then allocates it again.</param>
    private async ValueTask<Errno> FallocateAsync(FuseRequest request, OpenFile file, ulong offset, ulong length,
        AllocateChange change, bool clears)
    {
        Errno error = clears ? await files.AllocateAsync(file, offset, length, AllocateChange.Free, request) : Errno.Ok;
        if (error == Errno.Ok)
        {
            error = await files.AllocateAsync(file, offset, length, change, request);
        }
        if (error == Errno.Ok && change == AllocateChange.Extend)
        {
            NoteExtended(request, file.Handle.Packed, offset + length);
        }
        return error;
    }

    public ValueTask Lseek(FuseRequest request, ref FuseReader reader)
    {
        const uint toData = 3, toHole = 4;
        FuseLseekIn seek = reader.Take<FuseLseekIn>();
        OpenFile file = handles.Require(seek.FileHandle, ref reader);
        reader.Require(seek.Whence is toData or toHole, Errno.EINVAL);
        SeekTarget target = seek.Whence == toData ? SeekTarget.Data : SeekTarget.Hole;
        return reader.Ok ? ReplyLseekAsync(request, files.SeekAsync(file, seek.Offset, target, request)) : default;
    }

    private async ValueTask ReplyLseekAsync(FuseRequest request, ValueTask<Outcome<ulong>> pending)
    {
        Outcome<ulong> outcome = await pending;
        requests.ReplyStruct(request, new FuseLseekOut { Offset = outcome.Value }, outcome.Error);
    }
}
