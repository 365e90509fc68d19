using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>System calls on descriptors, and accesses to shared memory maps (fs/fuse/file.c).</summary>
internal sealed class FileCalls(Scheduler scheduler, FuseConnection connection, InodeCache inodes)
{
    /// <summary>Stands for SIGBUS: the page lies behind where the kernel believes that the file ends.</summary>
    public const Errno BehindEnd = Errno.ENXIO;

    /// <returns>The size.</returns>
    public Task<Outcome<long>> StatAsync(KernelThread thread, KernelFile file) =>
        inodes.RefreshAsync(thread, file.Inode, Stale.All);

    /// <param name="isSendfile">It goes to the pages without checking the attributes (fuse_splice_read).</param>
    public async Task<Outcome<byte[]>> ReadAsync(KernelThread thread, KernelFile file, long offset, int count,
        bool isSendfile = false)
    {
        Inode inode = file.Inode;
        if (file.BypassesPages && !isSendfile)
        {
            return await ReadDirectlyAsync(thread, file, offset, count);
        }
        if (!isSendfile && await inodes.RefreshAsync(thread, inode, Stale.Size, file) is { Failed: true } refused)
        {
            return refused.Error;
        }
        await scheduler.PreemptAsync();
        using MemoryStream data = new();
        for (long end = offset + count; offset < Math.Min(end, inode.Size);)
        {
            Outcome<Page> page = await inodes.Pages.ReadAsync(thread, file, offset / Page.Bytes);
            if (page.Failed)
            {
                return page.Error;
            }
            int start = (int)(offset % Page.Bytes);
            int length = (int)Math.Clamp(Math.Min(end, inode.Size) - offset, 0, Page.Bytes - start);
            data.Write(page.Value.Data, start, length);
            offset += length;
        }
        return data.ToArray();
    }

    /// <summary>
    /// Writes within one page, or whole pages. The cache is written through: there is no FUSE_WRITEBACK_CACHE.
    /// </summary>
    public async Task<Errno> WriteAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        Inode inode = file.Inode;
        using KernelLock locked = await inode.Lock.LockAsync();
        if (file.Flags.HasFlag(OpenFlags.Append))
        {
            offset = inode.Size;
        }
        Errno status = await (file.BypassesPages ? WriteDirectlyAsync(thread, file, offset, data)
            : data.Length > Page.Bytes ? WriteWholePagesAsync(thread, file, offset, data)
            : WritePageAsync(thread, file, offset, data));
        await scheduler.PreemptAsync();
        inodes.Invalidate(inode, Stale.Size | Stale.Times);
        if (status == Errno.Ok)
        {
            inode.Size = Math.Max(inode.Size, offset + data.Length);
        }
        inode.IsSizeUnstable = false;
        return status;
    }

    public async Task<Errno> TruncateAsync(KernelThread thread, KernelFile file, long size)
    {
        Inode inode = file.Inode;
        using KernelLock locked = await inode.Lock.LockAsync();
        inode.BlocksWritebacks = true;
        await inode.Changed.UntilAsync(() => inode.Writebacks.Count == 0);
        inode.IsSizeUnstable = true;
        AttributeStamp asked = inodes.Stamp;
        FuseReply reply = await connection.CallAsync(thread, FuseOpcode.SetAttr, inode.Node, Bytes(new FuseSetAttrIn
        {
            Valid = FuseAttrValid.Size | FuseAttrValid.FileHandle,
            FileHandle = file.Handle,
            Size = (ulong)size,
        }));
        long oldSize = inode.Size;
        if (!reply.Failed)
        {
            // Taken even if outdated, but then for no time.
            FuseAttrOut got = reply.As<FuseAttrOut>();
            inodes.Take(inode, got.Attr,
                inode.Version > asked.Version ? 0 : inodes.Deadline(got.AttrValid, got.AttrValidNanos));
        }
        inode.BlocksWritebacks = false;
        inode.Changed.WakeAll();
        if (inode.Size != oldSize)
        {
            await PageCache.TruncateAsync(inode, inode.Size);
            await inodes.Pages.InvalidateAsync(inode);
        }
        inode.IsSizeUnstable = false;
        return reply.Error;
    }

    /// <summary>fsync(2), and msync(2) too.</summary>
    public async Task<Errno> SyncAsync(KernelThread thread, KernelFile file)
    {
        using KernelLock locked = await file.Inode.Lock.LockAsync();
        Errno status = await WriteBackAsync(file.Inode);
        return status != Errno.Ok ? status : (await connection.CallAsync(thread, FuseOpcode.Fsync, file.Inode.Node,
            Bytes(new FuseFsyncIn { FileHandle = file.Handle }))).Error;
    }

    /// <summary>Unmaps and closes. It does not wait for RELEASE.</summary>
    public async Task<Errno> CloseAsync(KernelThread thread, KernelFile file)
    {
        Errno status = await WriteBackAsync(file.Inode);
        (await file.Inode.Lock.LockAsync()).Unlock();
        if (status == Errno.Ok)
        {
            status = (await connection.CallAsync(thread, FuseOpcode.Flush, file.Inode.Node,
                Bytes(new FuseFlushIn { FileHandle = file.Handle, LockOwner = thread.Pid }))).Error;
        }
        file.Inode.MappedFiles.Remove(file);
        inodes.Put(file);
        return status;
    }

    /// <summary>flock(2) or fcntl(2). After EINTR the call is restarted, if the signal's handler says so.</summary>
    public async Task<Errno> LockAsync(KernelThread thread, KernelFile file, FileLock wanted, bool waits)
    {
        FuseLockIn request = new()
        {
            FileHandle = file.Handle,
            Owner = wanted.OfWhole ? file.FlockOwner : thread.Pid,
            Flags = wanted.OfWhole ? FuseConstants.LockIsFlock : 0,
            Lock = new FuseFileLock
            {
                Start = wanted.First,
                End = wanted.Last,
                Type = wanted.Kind switch { LockKind.Shared => 0, LockKind.Exclusive => 1, _ => 2 },
                Pid = wanted.Kind == LockKind.None ? 0 : thread.Pid,
            },
        };
        while (true)
        {
            Errno status = (await connection.CallAsync(thread, waits ? FuseOpcode.SetLockWait : FuseOpcode.SetLock,
                file.Inode.Node, Bytes(request))).Error;
            file.HasUsedFlock |= wanted.OfWhole && status == Errno.Ok;
            if (status != Errno.EINTR || thread.IsKilled || !thread.RestartsCalls)
            {
                return status;
            }
            connection.Tally.Add("calls restarted after a signal");
            thread.HandleSignal();
        }
    }

    /// <summary>Reads through a map, within one page. Nothing checks the attributes for that.</summary>
    public async Task<Outcome<byte[]>> LoadAsync(KernelThread thread, KernelFile file, long offset, int count)
    {
        Outcome<Page> page = await FaultAsync(thread, file, offset / Page.Bytes);
        return page.Failed ? page.Error : page.Value.Data.AsSpan((int)(offset % Page.Bytes), count).ToArray();
    }

    /// <summary>Writes through a map, within one page.</summary>
    public async Task<Errno> StoreAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        if (!file.Inode.MappedFiles.Contains(file))
        {
            file.Inode.MappedFiles.Add(file);
        }
        while (true)
        {
            Outcome<Page> found = await FaultAsync(thread, file, offset / Page.Bytes);
            // Behind the end but in the last page there is no signal, and the data would never be written.
            if (found.Failed || offset >= file.Inode.Size)
            {
                return found.Failed ? found.Error : BehindEnd;
            }
            Page page = found.Value;
            using KernelLock? locked = page.IsDirty ? null : await page.Lock.LockAsync();
            await PageCache.WaitForWritebackAsync(file.Inode, page.Index);
            if (!page.IsRemoved)
            {
                page.IsDirty = true;
                data.CopyTo(page.Data, offset % Page.Bytes);
                return Errno.Ok;
            }
        }
    }

    /// <summary>One request after the other, until a reply is short (fuse_direct_io).</summary>
    private async Task<Outcome<byte[]>> ReadDirectlyAsync(KernelThread thread, KernelFile file, long offset, int count)
    {
        connection.Tally.Add("reads that bypassed the kernel's pages");
        await inodes.Pages.WriteBackAsync(file.Inode);
        using MemoryStream data = new();
        while (data.Length < count)
        {
            FuseReadIn read = new()
            {
                FileHandle = file.Handle,
                Offset = (ulong)(offset + data.Length),
                Size = (uint)Math.Min(count - data.Length, FuseConstants.MaxTransferBytes),
                ReadFlags = FuseConstants.ReadLockOwner,
            };
            FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Read, file.Inode.Node, Bytes(read));
            file.Inode.Stale |= Stale.Times;
            if (reply.Failed)
            {
                return reply.Error;
            }
            data.Write(reply.Body);
            if (reply.Body.Length < read.Size)
            {
                break;
            }
        }
        return data.ToArray();
    }

    private async Task<Outcome<Page>> FaultAsync(KernelThread thread, KernelFile file, long index)
    {
        Inode inode = file.Inode;
        while (true)
        {
            if (inode.Pages.GetValueOrDefault(index) is { IsMapped: true } mapped)
            {
                return mapped;
            }
            Outcome<Page> page = index * Page.Bytes >= inode.Size
                ? BehindEnd : await inodes.Pages.ReadAsync(thread, file, index);
            if (page.Failed)
            {
                return page;
            }
            using KernelLock locked = await page.Value.Lock.LockAsync();
            page.Value.IsMapped = !page.Value.IsRemoved && index * Page.Bytes < inode.Size;
        }
    }

    private async Task<Errno> WriteBackAsync(Inode inode)
    {
        await inodes.Pages.WriteBackAsync(inode);
        (Errno status, inode.WritebackError) = (inode.WritebackError, Errno.Ok);
        return status;
    }

    /// <summary>A page that is up to date is unlocked before the request; any other stays locked.</summary>
    private async Task<Errno> WritePageAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        Inode inode = file.Inode;
        inode.IsSizeUnstable = inode.Size < offset + data.Length;
        Page page = await inodes.Pages.GrabAsync(inode, offset / Page.Bytes);
        data.CopyTo(page.Data, offset % Page.Bytes);
        page.IsUpToDate |= data.Length == Page.Bytes;
        using KernelLock? locked = page.IsUpToDate ? null : page.Lock;
        if (locked is null)
        {
            page.Lock.Unlock();
        }
        await PageCache.WaitForWritebackAsync(inode, page.Index);
        Errno status = await SendWriteAsync(thread, file, offset, data);
        page.IsUpToDate &= status == Errno.Ok;
        file.WasWriteOvertaken = page.WasDroppedByCall && inode.Pages.ContainsKey(page.Index);
        return status;
    }

    /// <summary>Each page is unlocked before the next is taken (fuse_fill_write_pages).</summary>
    private async Task<Errno> WriteWholePagesAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        Inode inode = file.Inode;
        inode.IsSizeUnstable = inode.Size < offset + data.Length;
        List<Page> pages = [];
        for (int at = 0; at < data.Length; at += Page.Bytes)
        {
            Page page = await inodes.Pages.GrabAsync(inode, (offset + at) / Page.Bytes);
            data.AsSpan(at, Page.Bytes).CopyTo(page.Data);
            page.IsUpToDate = true;
            page.Lock.Unlock();
            pages.Add(page);
        }
        foreach (Page page in pages)
        {
            await PageCache.WaitForWritebackAsync(inode, page.Index);
        }
        Errno status = await SendWriteAsync(thread, file, offset, data);
        pages.ForEach(page => page.IsUpToDate &= status == Errno.Ok);
        file.WasWriteOvertaken = pages.Exists(page => page.WasDroppedByCall && inode.Pages.ContainsKey(page.Index));
        return status;
    }

    /// <summary>The pages are dropped only before the request, so a reader may cache them again.</summary>
    private async Task<Errno> WriteDirectlyAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        long first = offset / Page.Bytes, last = first + ((data.Length - 1) / Page.Bytes);
        await inodes.Pages.InvalidateAsync(file.Inode, first, last);
        return await SendWriteAsync(thread, file, offset, data);
    }

    private async Task<Errno> SendWriteAsync(KernelThread thread, KernelFile file, long offset, byte[] data)
    {
        FuseWriteIn write = new()
        {
            FileHandle = file.Handle,
            Offset = (ulong)offset,
            Size = (uint)data.Length,
            Flags = (uint)file.Flags,
        };
        return (await connection.CallAsync(thread, FuseOpcode.Write, file.Inode.Node, [.. Bytes(write), .. data]))
            .Error;
    }
}
