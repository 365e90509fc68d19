using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Gives one live file the content and attributes of one in a snapshot. It changes only what differs, so each method
/// can be repeated after the <see cref="RestoreClient"/> has stopped.
/// </summary>
/// <param name="volume">The live drive; a plan only compares, and passes the snapshot of its present state.</param>
internal sealed class FileRestorer(Volume volume, Volume view, RestoreClient client)
{
    /// <summary>Indirect blocks that one search for data reads.</summary>
    private const int MaxSeekBlocks = 4;

    /// <summary>The blocks of a file that one indirect block maps, at least.</summary>
    private const int MinFanout = 512;

    private const InodeFlags Protection = InodeFlags.Immutable | InodeFlags.AppendOnly;

    private readonly FileContent _live = new(volume, new BlockReclaimer(volume));
    private readonly FileContent _old = new(view, new BlockReclaimer(view));
    private readonly byte[] _data = new byte[FileLimits.MaxTransferBytes];
    private readonly byte[] _present = new byte[Volume.BlockBytes];

    private enum Difference
    {
        None,
        Data,
        Hole,
    }

    /// <summary>A symbolic link's target, valid until the next call; empty for other files.</summary>
    public ReadOnlySpan<byte> TargetOf(in Inode source)
    {
        Span<byte> target = _data.AsSpan(0, source.IsSymlink ? (int)source.Size : 0);
        if (source.IsSymlink)
        {
            _old.Read(source, 0, target);
        }
        return target;
    }

    /// <summary>Whether two files agree in what no operation can change.</summary>
    public bool IsAlike(in Inode source, in Inode live)
    {
        if (((source.Mode ^ live.Mode) & ModeBits.TypeMask) != 0 || (source.IsSymlink && source.Size != live.Size)
            || !source.Encryption.IsAlike(live.Encryption))
        {
            return false;
        }
        if (source.IsSymlink)
        {
            Span<byte> target = stackalloc byte[EncryptedBlocks.MaxLinkBytes];
            _live.Read(live, 0, target[..(int)live.Size]);
            return TargetOf(source).SequenceEqual(target[..(int)live.Size]);
        }
        return !source.IsDevice || source.Rdev == live.Rdev;
    }

    /// <summary>Whether <see cref="RestoreAttributes"/> has nothing to do.</summary>
    public bool HasAttributesOf(in Inode source, in Inode live) =>
        (live.Uid, live.Gid, live.Mode, live.AtimeNanos, live.MtimeNanos, live.Flags & Protection)
            == (source.Uid, source.Gid, source.Mode, source.AtimeNanos, source.MtimeNanos, source.Flags & Protection)
        && HaveSameEntries(XattrEntries.Of(view, source), XattrEntries.Of(volume, live));

    /// <summary>Adds what <see cref="RestoreContent"/> may allocate from an offset on, and advances that.</summary>
    public void MeasureContent(in Inode source, in Inode live, ref ulong offset, ref ContentCost cost)
    {
        while (offset < source.Size && client.Spend(2))
        {
            offset = NextData(source, live, offset);
            if (HasChunkAt(source, live, offset))
            {
                long window = ChunkWindows.WindowOf(offset);
                offset = ChunkWindows.StartOf(window + 1);
                if (!IsSameWindow(source, live, window))
                {
                    // One block is for its share of the chunk map and of the references.
                    cost = WithRun(cost, BlocksIn(_old, source, window) + 1, BlocksOf(offset));
                }
                client.Spend(BlocksIn(_old, source, window) + BlocksIn(_live, live, window));
                continue;
            }
            (Difference difference, int length) = ReadRun(source, live, offset);
            offset += (ulong)length;
            if (difference != Difference.None)
            {
                // A hole takes no block, but must count as a difference.
                cost = WithRun(cost, difference == Difference.Data ? BlocksOf((ulong)length) : 1, BlocksOf(offset));
            }
        }
    }

    private static long BlocksOf(ulong bytes) => (long)((bytes + Volume.BlockBytes - 1) / Volume.BlockBytes);

    /// <summary>Each indirect block above a run may be copied or created, once.</summary>
    private static ContentCost WithRun(ContentCost cost, long blocks, long end)
    {
        if (end <= Math.Max(cost.MappedUntil, BlockMap.DirectCount))
        {
            return cost with { Blocks = cost.Blocks + blocks };
        }
        long mapped = BlockMap.DirectCount + ((end - BlockMap.DirectCount + MinFanout - 1) / MinFanout * MinFanout);
        return new ContentCost(cost.Blocks + blocks + (2 * BlockMap.MaxIndirect), mapped);
    }

    /// <summary>Owner, mode and extended attributes, which must be right before a file gets its content.</summary>
    public void RestoreAccess(in Inode source, FileHandle file)
    {
        ref readonly Inode live = ref volume.PeekInode(file.Inode);
        if ((live.Uid, live.Gid) != (source.Uid, source.Gid))
        {
            Set(file, SetAttrMask.Uid | SetAttrMask.Gid, source);
        }
        RestoreXattrs(source, file);
        if (live.Mode != source.Mode)
        {
            Set(file, SetAttrMask.Mode, source);
        }
    }

    /// <summary>All attributes. Writing has cleared setuid and capabilities, and changed the times.</summary>
    public void RestoreAttributes(in Inode source, FileHandle file)
    {
        RestoreAccess(source, file);
        ref readonly Inode live = ref volume.PeekInode(file.Inode);
        if ((live.AtimeNanos, live.MtimeNanos) != (source.AtimeNanos, source.MtimeNanos))
        {
            Set(file, SetAttrMask.Atime | SetAttrMask.Mtime, source);
        }
        if (((live.Flags ^ source.Flags) & Protection) != 0)
        {
            client.Protect(file, source.Flags);
        }
    }

    /// <summary>Goes on with a regular file's content where the job has stopped, or begins it.</summary>
    /// <param name="number">Of the snapshot's file.</param>
    public void Fill(uint number, FileHandle file)
    {
        ref readonly Inode source = ref view.PeekInode(number);
        ref RestoreJob job = ref RestoreJobs.Change(volume);
        if (job.File != file)
        {
            RestoreAccess(source, file);
            (job.File, job.Offset) = (client.IsOk ? file : default, 0);
        }
        long written = RestoreContent(source, view.HandleOf(number, source), file, ref job.Offset);
        ref RestoreStatus status = ref volume.ChangeSuper().Snapshots.Restore;
        status = status with { Bytes = status.Bytes + written };
    }

    /// <returns>The bytes written.</returns>
    private long RestoreContent(in Inode source, FileHandle origin, FileHandle file, ref ulong offset)
    {
        ref readonly Inode live = ref volume.PeekInode(file.Inode);
        if (live.Size != source.Size)
        {
            Set(file, SetAttrMask.Size, source);
        }
        long written = 0;
        while (offset < source.Size && client.Spend(2))
        {
            offset = NextData(source, live, offset);
            if (HasChunkAt(source, live, offset))
            {
                written += RestoreWindow(source, origin, file, ref offset);
                continue;
            }
            (Difference difference, int length) = ReadRun(source, live, offset);
            if (difference != Difference.None)
            {
                client.Unprotect(file);
            }
            if (difference == Difference.Data)
            {
                client.Write(file, offset, _data.AsSpan(0, length));
            }
            else if (difference == Difference.Hole)
            {
                client.PunchHole(file, offset, length);
            }
            if (client.IsOk)
            {
                offset += (ulong)length;
            }
            if (client.IsOk && difference == Difference.Data)
            {
                written += length;
            }
        }
        return written;
    }

    /// <summary>A window in which either file has a chunk is restored as a whole.</summary>
    /// <returns>The bytes restored.</returns>
    private long RestoreWindow(in Inode source, FileHandle origin, FileHandle file, ref ulong offset)
    {
        long window = ChunkWindows.WindowOf(offset);
        ref readonly Inode live = ref volume.PeekInode(file.Inode);
        int work = BlocksIn(_old, source, window) + BlocksIn(_live, live, window);
        bool isSame = IsSameWindow(source, live, window);
        if (!isSame)
        {
            client.Unprotect(file);
            client.Clone(file, origin, ChunkWindows.StartOf(window));
        }
        if (!client.IsOk)
        {
            return 0;
        }
        offset = ChunkWindows.StartOf(window + 1);
        // Only now, so that a window with more work than a step has is not begun again and again.
        client.Spend(work);
        return isSame ? 0 : (long)(Math.Min(offset, source.Size) - ChunkWindows.StartOf(window));
    }

    private bool HasChunkAt(in Inode source, in Inode live, ulong offset) => offset < source.Size
        && (_old.Chunks.ReferenceAt(source, ChunkWindows.WindowOf(offset)) != 0
            || _live.Chunks.ReferenceAt(live, ChunkWindows.WindowOf(offset)) != 0);

    private bool IsSameWindow(in Inode source, in Inode live, long window)
    {
        if (!_old.Chunks.IsSame(source, window, _live.Chunks, live))
        {
            return false;
        }
        ulong end = Math.Min(ChunkWindows.StartOf(window + 1), source.Size);
        for (ulong at = ChunkWindows.StartOf(window); ; at += Volume.BlockBytes)
        {
            at = Math.Min(_old.NextPage(source, at, end), _live.NextPage(live, at, end));
            if (at >= end)
            {
                return true;
            }
            if (!HasSamePage(source, live, at, _data.AsSpan(0, (int)Math.Min(Volume.BlockBytes, end - at))))
            {
                return false;
            }
        }
    }

    /// <summary>A window's pages and masks.</summary>
    private static int BlocksIn(FileContent content, in Inode file, long window) =>
        content.PagesIn(file, ChunkWindows.StartOf(window), ChunkWindows.StartOf(window + 1))
        + (int)uint.PopCount(content.Chunks.Describe(file, window).MaskedUnits);

    /// <summary>Where either file may have data next.</summary>
    private ulong NextData(in Inode source, in Inode live, ulong offset)
    {
        (long window, int left, int leftInLive) = (ChunkWindows.WindowOf(offset), MaxSeekBlocks, MaxSeekBlocks);
        ulong chunk = ChunkWindows.StartOf(Math.Min(_old.Chunks.NextWindow(source, window, ref left),
            _live.Chunks.NextWindow(live, window, ref leftInLive)));
        ulong page = Math.Min(NextData(view, source, offset), NextData(volume, live, offset));
        return Math.Min(page, Math.Max(offset, chunk));
    }

    private static ulong NextData(Volume of, in Inode file, ulong offset)
    {
        if (file.IsInline)
        {
            return offset < Inode.InlineBytes ? offset : FileContent.MaxFileBytes;
        }
        int budget = MaxSeekBlocks;
        return Volume.BlockBytes
            * (ulong)of.MapOf(file.Flags).Seek(file, (long)(offset / Volume.BlockBytes), SeekTarget.Data, ref budget);
    }

    /// <summary>Finds the next blocks that differ in the same way, and reads those that have data.</summary>
    private (Difference Difference, int Length) ReadRun(in Inode source, in Inode live, ulong offset)
    {
        (Difference run, int length) = (Difference.None, 0);
        while (length < _data.Length && offset + (ulong)length < source.Size
            && !HasChunkAt(source, live, offset + (ulong)length))
        {
            ulong at = offset + (ulong)length;
            Span<byte> block = _data.AsSpan(length, (int)Math.Min(Volume.BlockBytes, source.Size - at));
            Difference difference = Compare(source, live, at, block);
            if (length > 0 && difference != run)
            {
                break;
            }
            (run, length) = (difference, length + block.Length);
        }
        return (run, length);
    }

    private Difference Compare(in Inode source, in Inode live, ulong offset, Span<byte> block)
    {
        long old = PlaceOf(view, source, offset), present = PlaceOf(volume, live, offset);
        if (old == present && old >= 0)
        {
            return Difference.None;
        }
        client.Spend();
        if (HasSamePage(source, live, offset, block))
        {
            return Difference.None;
        }
        return old == 0 ? Difference.Hole : Difference.Data;
    }

    /// <param name="block">Gets the snapshot's page.</param>
    private bool HasSamePage(in Inode source, in Inode live, ulong offset, Span<byte> block)
    {
        _old.Read(source, offset, block);
        // A plan compares before the live file has its size.
        int within = (int)Math.Min((ulong)block.Length, live.Size - Math.Min(live.Size, offset));
        _present.AsSpan(within).Clear();
        if (within > 0)
        {
            _live.Read(live, offset, _present.AsSpan(0, within));
        }
        return block.SequenceEqual(_present.AsSpan(0, block.Length));
    }

    /// <summary>Where a block's content is in the region; 0 for a hole, and negative if it is in the inode.</summary>
    private static long PlaceOf(Volume of, in Inode file, ulong offset)
    {
        if (file.IsInline)
        {
            return -1;
        }
        return of.MapOf(file.Flags).Find(file, (long)(offset / Volume.BlockBytes)) is > 0 and var block
            ? of.OffsetOf(block) : 0;
    }

    private void RestoreXattrs(in Inode source, FileHandle file)
    {
        // Copies, as the live block changes meanwhile, and may be the snapshot's too.
        byte[] wanted = XattrEntries.Of(view, source).ToArray();
        byte[] present = XattrEntries.Of(volume, volume.PeekInode(file.Inode)).ToArray();
        // All removals come first, so that the block never overflows.
        for (int at = 0; at < present.Length && client.IsOk; at += XattrEntries.BytesAt(present, at))
        {
            if (!Contains(wanted, present, at) && !IsKeyring(present, at))
            {
                client.Unprotect(file);
                client.SetExtended(file, XattrEntries.NameAt(present, at), ExtendedChange.Remove, default);
            }
        }
        for (int at = 0; at < wanted.Length && client.IsOk; at += XattrEntries.BytesAt(wanted, at))
        {
            if (Contains(present, wanted, at))
            {
                continue;
            }
            if (IsKeyring(wanted, at))
            {
                RestoreKeyring(file, new KeyringLayout(XattrEntries.ValueAt(wanted, at)));
            }
            else
            {
                client.Unprotect(file);
                client.SetExtended(file, XattrEntries.NameAt(wanted, at), ExtendedChange.Set,
                    XattrEntries.ValueAt(wanted, at));
            }
        }
    }

    private static bool IsKeyring(ReadOnlySpan<byte> all, int at) =>
        XattrEntries.NameAt(all, at).SequenceEqual(KeyringLayout.AttributeName);

    /// <summary>
    /// A root keeps its keyring, and one that was created again gets its last. Before version 10 it kept only a
    /// keyring with later keys.
    /// </summary>
    private void RestoreKeyring(FileHandle root, KeyringLayout wanted)
    {
        ref readonly Inode live = ref volume.PeekInode(root.Inode);
        KeyringLayout present = XattrEntries.KeyringOf(volume, live);
        if (volume.Has(Feature.LastingKeyrings) ? present.IsWellFormed : !wanted.Continues(present))
        {
            return;
        }
        KeyringLayout last = volume.Keyrings.Successor(live.Encryption, wanted);
        client.Unprotect(root);
        client.SetKeyring(root, last.IsWellFormed ? last.Bytes : wanted.Bytes);
    }

    private static bool HaveSameEntries(ReadOnlySpan<byte> wanted, ReadOnlySpan<byte> present)
    {
        for (int at = 0; at < wanted.Length; at += XattrEntries.BytesAt(wanted, at))
        {
            if (!Contains(present, wanted, at))
            {
                return false;
            }
        }
        return wanted.Length == present.Length;
    }

    private static bool Contains(ReadOnlySpan<byte> all, ReadOnlySpan<byte> others, int at) =>
        XattrEntries.Find(all, XattrEntries.NameAt(others, at)) is >= 0 and var found
        && XattrEntries.ValueAt(all, found).SequenceEqual(XattrEntries.ValueAt(others, at));

    private void Set(FileHandle file, SetAttrMask mask, in Inode source)
    {
        client.Unprotect(file);
        client.SetAttributes(file, mask, source);
    }
}
