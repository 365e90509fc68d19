using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>
/// Pages: how they are filled, written back and invalidated (mm/filemap.c, mm/truncate.c, fs/fuse/file.c). A page is
/// locked while it is read from the relay, and an invalidation waits for that.
/// </summary>
internal sealed class PageCache(Scheduler scheduler, FuseConnection connection, InodeCache inodes, SimRandom random)
{
    /// <summary>The page at an index, locked; a new one if there is none.</summary>
    public async Task<Page> GrabAsync(Inode inode, long index)
    {
        while (true)
        {
            if (!inode.Pages.TryGetValue(index, out Page? page))
            {
                inode.Pages.Add(index, page = new Page(index, scheduler));
            }
            await page.Lock.LockAsync();
            if (!page.IsRemoved)
            {
                return page;
            }
            page.Lock.Unlock();
        }
    }

    /// <summary>The page at an index with its content. One that is up to date is used without its lock.</summary>
    public async Task<Outcome<Page>> ReadAsync(KernelThread thread, KernelFile file, long index)
    {
        Inode inode = file.Inode;
        if (inode.Pages.GetValueOrDefault(index) is { IsUpToDate: true } cached)
        {
            connection.Tally.Add("pages found in the kernel's cache");
            return cached;
        }
        await ReadAheadAsync(thread, file, index);
        Page page = await GrabAsync(inode, index);
        using KernelLock locked = page.Lock;
        if (!page.IsUpToDate)
        {
            await WaitForWritebackAsync(inode, index);
            AttributeStamp asked = inodes.Stamp;
            FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Read, inode.Node, ReadOf(file, index, 1));
            Fill(inode, [page], reply, asked);
            if (reply.Failed)
            {
                return reply.Error;
            }
        }
        return page;
    }

    /// <summary>Drops pages, after writing those that are dirty (invalidate_inode_pages2_range).</summary>
    public async Task InvalidateAsync(Inode inode, long first = 0, long last = long.MaxValue, bool isByCall = false)
    {
        foreach (Page page in inode.Pages.Values.Where(p => p.Index >= first && p.Index <= last).ToList())
        {
            using KernelLock locked = await page.Lock.LockAsync();
            page.IsMapped = false;
            if (page is { IsRemoved: false, IsDirty: true })
            {
                await BeginWritebackAsync(inode, page);
                await WaitForWritebackAsync(inode, page.Index);
            }
            page.WasDroppedByCall |= isByCall && !page.IsRemoved;
            Remove(inode, page);
        }
    }

    /// <summary>Discards what lies behind a size, dirty or not (truncate_pagecache).</summary>
    public static async Task TruncateAsync(Inode inode, long size)
    {
        foreach (Page page in inode.Pages.Values.Where(p => (p.Index + 1) * Page.Bytes > size).ToList())
        {
            using KernelLock locked = await page.Lock.LockAsync();
            if (page.Index * Page.Bytes >= size)
            {
                Remove(inode, page);
            }
            else
            {
                page.Data.AsSpan((int)(size % Page.Bytes)).Clear();
            }
        }
    }

    /// <summary>Writes all dirty pages and waits for them.</summary>
    public async Task WriteBackAsync(Inode inode)
    {
        foreach (Page page in inode.Pages.Values.Where(p => p.IsDirty).ToList())
        {
            using KernelLock locked = await page.Lock.LockAsync();
            if (page is { IsRemoved: false, IsDirty: true })
            {
                await BeginWritebackAsync(inode, page);
            }
        }
        await inode.Changed.UntilAsync(() => inode.Writebacks.Count == 0);
    }

    public static Task WaitForWritebackAsync(Inode inode, long index) =>
        inode.Changed.UntilAsync(() => !inode.Writebacks.Contains(index));

    private static void Remove(Inode inode, Page page)
    {
        if (!page.IsRemoved)
        {
            (page.IsRemoved, page.IsMapped, page.IsDirty) = (true, false, false);
            inode.Pages.Remove(page.Index);
        }
    }

    private static byte[] ReadOf(KernelFile file, long index, int pages) => Bytes(new FuseReadIn
    {
        FileHandle = file.Handle,
        Offset = (ulong)index * Page.Bytes,
        Size = (uint)pages * Page.Bytes,
        Flags = (uint)file.Flags,
    });

    /// <summary>Asks in the background for missing pages from an index on. They stay locked until the reply.</summary>
    private async Task ReadAheadAsync(KernelThread thread, KernelFile file, long index)
    {
        Inode inode = file.Inode;
        List<Page> pages = [];
        for (long end = index + random.Choose(1, 4, 32);
            index < end && index * Page.Bytes < inode.Size && !inode.Pages.ContainsKey(index); index++)
        {
            pages.Add(await GrabAsync(inode, index));
            await WaitForWritebackAsync(inode, index);
        }
        if (pages.Count == 0)
        {
            return;
        }
        AttributeStamp asked = inodes.Stamp;
        file.References++;
        await scheduler.PreemptAsync();
        connection.Post(FuseOpcode.Read, inode.Node, ReadOf(file, pages[0].Index, pages.Count), thread.Pid, reply =>
        {
            Fill(inode, pages, reply, asked);
            pages.ForEach(page => page.Lock.Unlock());
            inodes.Put(file);
        });
    }

    /// <summary>A short reply is padded with zeros, and tells where the file ends (fuse_short_read).</summary>
    private void Fill(Inode inode, List<Page> pages, FuseReply reply, AttributeStamp asked)
    {
        inode.Stale |= Stale.Times;
        if (reply.Failed)
        {
            return;
        }
        ReadOnlySpan<byte> rest = reply.Body;
        foreach (Page page in pages)
        {
            int count = Math.Min(rest.Length, Page.Bytes);
            Array.Clear(page.Data);
            rest[..count].CopyTo(page.Data);
            rest = rest[count..];
            page.IsUpToDate = true;
        }
        long end = (pages[0].Index * Page.Bytes) + reply.Body.Length;
        if (reply.Body.Length < pages.Count * Page.Bytes && end < inode.Size && asked.Version >= inode.Version
            && !inode.IsSizeUnstable)
        {
            inodes.Invalidate(inode, Stale.None);
            inode.Size = end;
        }
    }

    /// <summary>Sends a copy of a locked page, as far as the kernel believes that the file goes.</summary>
    private async Task BeginWritebackAsync(Inode inode, Page page)
    {
        await inode.Changed.UntilAsync(() => !inode.Writebacks.Contains(page.Index) && !inode.BlocksWritebacks);
        page.IsDirty = false;
        int count = (int)Math.Clamp(inode.Size - (page.Index * Page.Bytes), 0, Page.Bytes);
        if (count == 0)
        {
            return;
        }
        KernelFile file = inode.MappedFiles[0];
        file.References++;
        inode.Writebacks.Add(page.Index);
        FuseWriteIn write = new()
        {
            FileHandle = file.Handle,
            Offset = (ulong)page.Index * Page.Bytes,
            Size = (uint)count,
            WriteFlags = FuseConstants.WriteCache,
        };
        connection.Post(FuseOpcode.Write, inode.Node, [.. Bytes(write), .. page.Data.AsSpan(0, count)], ended: reply =>
        {
            if (reply.Failed)
            {
                inode.WritebackError = Errno.EIO;
            }
            inode.Stale |= Stale.Times;
            inode.Writebacks.Remove(page.Index);
            inode.Changed.WakeAll();
            inodes.Put(file);
        });
    }
}
