using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Reading, writing, and when data has to be at the replicas.
public sealed partial class RemoteFileSystem
{
    private const int PieceBytes = FileLimits.MaxTransferBytes;

    public ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call)
    {
        if (file.HasLostLocks)
        {
            return new(Errno.EIO);
        }
        // Who reads past the kernel's pages wants to know what is there now.
        bool mayBeOld = (file.Mode & OpenMode.WithContent) != 0;
        if (_drive.TryRead(file.Opener, file.Inode.Cached, offset, destination.Span, mayBeOld, out int known))
        {
            return new(known);
        }
        if (!file.Inode.Writes.IsEmpty)
        {
            return DrainThenReadAsync(file, offset, destination, call);
        }
        return MayKeepContent && RoundTripMicros() >= LongWayMicros ? ReadInOrderAsync(file, offset, destination, call)
            : destination.Length <= PieceBytes ? ReadPieceAsync(file, offset, destination, call)
            : ReadPiecesAsync(file, offset, destination, call);
    }

    public ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends = false, bool mayContinue = false)
    {
        if (file.Inode.Locked is { IsLost: true })
        {
            return new(Errno.EIO);
        }
        byte flags = keepSetId ? WriteQueue.KeepSetIdFlag : (byte)0;
        appends &= _options.Strict || file.Appends;
        if (appends)
        {
            flags |= WriteQueue.AppendFlag;
        }
        int errorsBefore = file.Inode.Writes.ErrorCount;
        // Programs that write a file out of order read it again, and write more: the replicas need it later.
        bool readsItsOwn = (file.Mode & (OpenMode.ReadWrite | OpenMode.WithContent))
            == (OpenMode.ReadWrite | OpenMode.WithContent);
        bool wasReadAsOwn = file.Inode.Cached.Data?.Length > DataCache.MaxFileBytes;
        _drive.Write(file.Inode.Cached, offset, data, appends,
            readsItsOwn || wasReadAsOwn ? DataCache.MaxReadWriteFileBytes : DataCache.MaxFileBytes);
        bool mayWait = readsItsOwn && file.Inode.Cached.Data is { IsWrittenOutOfOrder: true };
        _writes.Add(file, offset, flags, data, mayWait, appends && mayContinue);
        // After an error that nobody was told yet, writers learn at once whether theirs fails too. And who writes to a
        // set-user-ID file finds it without when the write is done.
        return _options.Strict || file.SeenErrors != errorsBefore || (!keepSetId && file.Inode.SetId != 0)
            ? WriteThroughAsync(file, errorsBefore)
            : AcknowledgeAsync();
    }

    /// <summary>
    /// The size of a file of which all is known here, and not all is at the replicas; the other attributes are those of
    /// before.
    /// </summary>
    public bool TryGetDirtySize(OpenFile file, out FileAttributes attributes)
    {
        attributes = file.Inode.Cached.Last;
        if (file.Inode.Writes.IsEmpty || !_drive.TryGetLength(file.Inode.Cached, out int length))
        {
            return false;
        }
        attributes.SizeBytes = (ulong)length;
        return true;
    }

    public ValueTask<Errno> FlushAsync(OpenFile file, ulong lockOwner = 0) =>
        file.Inode.Locked is not null ? FlushThenUnlockAsync(file, lockOwner) : FlushDataAsync(file);

    private ValueTask<Errno> FlushDataAsync(OpenFile file) =>
        !file.IsWritable ? new(Errno.Ok)
            : _options.SyncsOnClose ? SyncThenTakeErrorAsync(file)
            : file.Inode.Writes.IsEmpty ? new(TakeError(file))
            : DrainThenTakeErrorAsync(file);

    /// <summary>Has the front end write the pages of a file that programs changed through memory maps.</summary>
    internal Func<FileHandle, ValueTask> WriteBackPages { get; set; } = _ => default;

    /// <summary>
    /// To be awaited before a lock is released or downgraded: the next holder is to see what was stored through memory
    /// maps. Under the delegation that holder is on this mount, and shares the pages.
    /// </summary>
    internal ValueTask BeforeUnlockAsync(OpenFile file, ulong owner)
    {
        OpenInode node = file.Inode;
        if (node.MappableCount == 0 || (node.Cached.Last.SizeBytes == 0 && node.Writes.IsEmpty)
            || node.Locked?.Locks.Held.Any(l => l.Owner == owner && l.Kind == LockKind.Exclusive) != true)
        {
            return default;
        }
        bool isAlone = IsAlone();
        node.NeedsWriteBack |= isAlone;
        return isAlone ? default : WriteBackPages(node.Handle);
    }

    /// <summary>Before the delegation is returned: other mounts may lock what was unlocked under it.</summary>
    private async ValueTask FlushUnlockedAsync()
    {
        foreach (OpenInode node in _nodes.Values.Where(n => n.Locked is not null).ToArray())
        {
            if (node.NeedsWriteBack)
            {
                node.NeedsWriteBack = false;
                await WriteBackPages(node.Handle);
            }
            await _writes.FlushAsync(node);
        }
    }

    public async ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call)
    {
        await _writes.FlushAsync(file.Inode);
        uint setId = file.Inode.SetId;
        ulong end = offset + length;
        while (offset < end)
        {
            ulong blocks = file.Inode.Cached.Last.Blocks512;
            // Parts end where blocks do.
            ulong part = Math.Min(end - offset, FileLimits.MaxAllocateBytes - (offset % FileLimits.MaxAllocateBytes));
            byte[] arguments = [.. BitConverter.GetBytes(offset), .. BitConverter.GetBytes((uint)part), (byte)change];
            Outcome<FileAttributes> outcome = await ChangedAttributesAsync(
                new OpaqueMutation(FileOp.Allocate, file.Opener, file.Handle, arguments), call);
            if (outcome.Failed)
            {
                return outcome.Error;
            }
            offset += part;
            TellSetId(file.Inode, setId);
            if (change != AllocateChange.Free)
            {
                continue;
            }
            // Nothing is freed beyond the end of the file, or in a hole.
            end = Math.Min(end, outcome.Value.SizeBytes);
            if (offset < end && outcome.Value.Blocks512 == blocks)
            {
                Outcome<ulong> data = await SeekAtReplicasAsync(file, offset, SeekTarget.Data, call);
                offset = data.Error == Errno.ENXIO ? end : data.Failed ? offset : data.Value;
            }
        }
        return Errno.Ok;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> AcknowledgeAsync()
    {
        await _writes.ThrottleAsync();
        return Errno.Ok;
    }

    private async ValueTask<Errno> WriteThroughAsync(OpenFile file, int errorsBefore)
    {
        await _writes.FlushAsync(file.Inode);
        WriteQueue queue = file.Inode.Writes;
        if (queue.ErrorCount == errorsBefore)
        {
            return Errno.Ok;
        }
        if (file.SeenErrors == errorsBefore)
        {
            file.SeenErrors = queue.ErrorCount;
        }
        return queue.LastError;
    }

    private async ValueTask<Errno> DrainThenTakeErrorAsync(OpenFile file)
    {
        await _writes.FlushAsync(file.Inode);
        return TakeError(file);
    }

    /// <summary>The last write error that this open file was not told yet.</summary>
    private static Errno TakeError(OpenFile file)
    {
        WriteQueue queue = file.Inode.Writes;
        if (file.SeenErrors == queue.ErrorCount)
        {
            return Errno.Ok;
        }
        file.SeenErrors = queue.ErrorCount;
        return queue.LastError;
    }

    private void OnWriteSettled(OpenInode node, uint setIdBefore)
    {
        if (node.Writes.IsEmpty)
        {
            _drive.EndWriting(node.Cached);
        }
        TellSetId(node, setIdBefore);
        DropIfUnused(node, Housekeeping);
    }

    /// <summary>The kernel does not know that a file has lost setuid or setgid as it was changed.</summary>
    private void TellSetId(OpenInode node, uint before)
    {
        if (node.SetId != before && node.OpenCount > 0)
        {
            AttributesOutdated?.Invoke(node.Handle);
        }
    }

    private async ValueTask<Outcome<int>> DrainThenReadAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        await _writes.FlushAsync(file.Inode);
        return _drive.TryRead(file.Opener, file.Inode.Cached, offset, destination.Span, mayBeOld: false, out int known)
            ? known : await ReadPiecesAsync(file, offset, destination, call);
    }

    private ValueTask<Outcome<int>> ReadPieceAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call) => _drive.AskForDataAsync(file.Opener, file.Handle, offset, destination, call);

    /// <summary>All pieces are asked for at once; the first short one is the end of the file.</summary>
    private async ValueTask<Outcome<int>> ReadPiecesAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        int count = (destination.Length + PieceBytes - 1) / PieceBytes;
        var pieces = new ValueTask<Outcome<int>>[count];
        for (int i = 0; i < count; i++)
        {
            int start = i * PieceBytes;
            Memory<byte> part = destination.Slice(start, Math.Min(PieceBytes, destination.Length - start));
#pragma warning disable CA2012 // Each is awaited once, below.
            pieces[i] = ReadPieceAsync(file, offset + (ulong)start, part, call);
#pragma warning restore CA2012
        }
        int total = 0;
        bool ended = false;
        Errno error = Errno.Ok;
        for (int i = 0; i < count; i++)
        {
            Outcome<int> piece = await pieces[i];
            if (ended)
            {
                continue;
            }
            error = piece.Error;
            total += piece.Failed ? 0 : piece.Value;
            ended = piece.Failed || piece.Value < Math.Min(PieceBytes, destination.Length - (i * PieceBytes));
        }
        return error != Errno.Ok ? error : total;
    }
}
