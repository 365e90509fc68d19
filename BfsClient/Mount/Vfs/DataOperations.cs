using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Reads through the data cache, and writes into it and into the write buffer.</summary>
internal sealed class DataOperations(MountStackOptions options, ClientCache cache, CacheUpdater updater,
    WriteBuffer writes, LockLeases leases, ChunkedFileReader reader)
{
    /// <inheritdoc cref="FileOperations.ReadAsync"/>
    public ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call)
    {
        if (file.HasLostLocks)
        {
            return new(Errno.EIO);
        }
        // A reader that bypasses the kernel's pages wants current data.
        bool acceptsTtl = (file.Mode & OpenMode.WithContent) != 0;
        if (cache.TryRead(file.Opener, file.Inode.Cached, offset, destination.Span, acceptsTtl, out int count))
        {
            return new(count);
        }
        return file.Inode.Writes.IsEmpty
            ? reader.ReadAsync(file, offset, destination, readsAhead: true, call)
            : FlushThenReadAsync(file, offset, destination, call);
    }

    /// <inheritdoc cref="FileOperations.WriteAsync"/>
    public ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends, bool mayContinue)
    {
        OpenInode inode = file.Inode;
        if (inode.Locked is { IsLost: true })
        {
            return new(Errno.EIO);
        }
        if (leases.MayHaveExpired(inode))
        {
            // The replicas may reject the write, so readers must wait for its result.
            cache.Data.Invalidate(inode.Cached);
        }
        byte flags = keepSetId ? WriteQueue.KeepSetIdFlag : (byte)0;
        appends &= options.Strict || file.Appends;
        if (appends)
        {
            flags |= WriteQueue.AppendFlag;
        }
        int errorsBefore = inode.Writes.ErrorCount;
        bool mayWait = false;
        if (inode.Encrypted is null)
        {
            updater.Write(inode.Cached, offset, data, appends, file.MaxCachedBytes);
            // The program reads the file back and writes more, so write-back can wait.
            mayWait = file.ReadsBack && inode.Cached.Data is { IsWrittenOutOfOrder: true };
        }
        else
        {
            updater.NoteWrite(inode.Cached, data.Length);
        }
        writes.Add(file, offset, flags, data, mayWait, appends && mayContinue);
        // After an unreported error, writers learn at once whether their write fails too. And a write to a setuid file
        // must have cleared the bit when it returns.
        return options.Strict || file.SeenErrors != errorsBefore || (!keepSetId && inode.SetId != 0)
            ? WriteThroughAsync(file, errorsBefore)
            : AcknowledgeAsync(inode);
    }

    /// <inheritdoc cref="FileOperations.TryGetDirtySize"/>
    public bool TryGetDirtySize(OpenFile file, out FileAttributes attributes)
    {
        attributes = file.Inode.Cached.Last;
        // With a second open file, the kernel may have cached an old page during a write. Only a new modification time
        // invalidates that page.
        if (file.Inode.Writes.IsEmpty || file.Inode.WasOpenTwice || file.Inode.Encrypted is not null
            || !cache.TryGetLength(file.Inode.Cached, out int length))
        {
            return false;
        }
        attributes.SizeBytes = (ulong)length;
        return true;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> AcknowledgeAsync(OpenInode inode)
    {
        await writes.ThrottleAsync(inode);
        return Errno.Ok;
    }

    private async ValueTask<Errno> WriteThroughAsync(OpenFile file, int errorsBefore)
    {
        await writes.FlushAsync(file.Inode);
        WriteQueue queue = file.Inode.Writes;
        if (queue.ErrorCount == errorsBefore)
        {
            return Errno.Ok;
        }
        // An earlier error stays to be reported by close or fsync.
        return file.SeenErrors == errorsBefore ? file.TakeError() : queue.ReportError();
    }

    private async ValueTask<Outcome<int>> FlushThenReadAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        await writes.FlushAsync(file.Inode);
        return cache.TryRead(file.Opener, file.Inode.Cached, offset, destination.Span, acceptsTtl: false, out int count)
            ? count : await reader.ReadAsync(file, offset, destination, readsAhead: false, call);
    }
}
