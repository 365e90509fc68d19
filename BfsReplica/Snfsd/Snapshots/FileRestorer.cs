using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Gives one live file the content and attributes of one in a snapshot. It changes only what differs, so each method
/// can be repeated after the <see cref="RestoreClient"/> has stopped.
/// </summary>
internal sealed class FileRestorer(Volume volume, Volume view, RestoreClient client)
{
    /// <summary>Indirect blocks that one search for data reads.</summary>
    private const int MaxSeekBlocks = 4;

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
        if (((source.Mode ^ live.Mode) & ModeBits.TypeMask) != 0 || (source.IsSymlink && source.Size != live.Size))
        {
            return false;
        }
        if (source.IsSymlink)
        {
            _live.Read(live, 0, _present.AsSpan(0, (int)live.Size));
            return TargetOf(source).SequenceEqual(_present.AsSpan(0, (int)live.Size));
        }
        return !source.IsDevice || source.Rdev == live.Rdev;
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

    /// <summary>Restores a regular file's content from an offset on, and advances that.</summary>
    /// <returns>The bytes written.</returns>
    public long RestoreContent(in Inode source, FileHandle file, ref ulong offset)
    {
        ref readonly Inode live = ref volume.PeekInode(file.Inode);
        if (live.Size != source.Size)
        {
            Set(file, SetAttrMask.Size, source);
        }
        long written = 0;
        while (offset < source.Size && client.Spend(2))
        {
            offset = Math.Min(NextData(view, source, offset), NextData(volume, live, offset));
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
            offset += client.IsOk ? (ulong)length : 0;
            written += client.IsOk && difference == Difference.Data ? length : 0;
        }
        return written;
    }

    private static ulong NextData(Volume of, in Inode file, ulong offset)
    {
        int budget = MaxSeekBlocks;
        return file.IsInline ? offset : Volume.BlockBytes
            * (ulong)of.MapOf(file.Flags).Seek(file, (long)(offset / Volume.BlockBytes), SeekTarget.Data, ref budget);
    }

    /// <summary>Finds the next blocks that differ in the same way, and reads those that have data.</summary>
    private (Difference Difference, int Length) ReadRun(in Inode source, in Inode live, ulong offset)
    {
        (Difference run, int length) = (Difference.None, 0);
        while (length < _data.Length && offset + (ulong)length < source.Size)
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
        _old.Read(source, offset, block);
        _live.Read(live, offset, _present.AsSpan(0, block.Length));
        return block.SequenceEqual(_present.AsSpan(0, block.Length)) ? Difference.None
            : old == 0 ? Difference.Hole : Difference.Data;
    }

    /// <summary>Where a block's content is in the region; 0 for a hole, and negative if it is in the inode.</summary>
    private static long PlaceOf(Volume of, in Inode file, ulong offset) => file.IsInline ? -1
        : of.MapOf(file.Flags).Find(file, (long)(offset / Volume.BlockBytes)) is > 0 and var block ? of.OffsetOf(block)
        : 0;

    private void RestoreXattrs(in Inode source, FileHandle file)
    {
        // Copies, as the live block changes meanwhile, and may be the snapshot's too.
        byte[] wanted = XattrEntries.Of(view, source).ToArray();
        byte[] present = XattrEntries.Of(volume, volume.PeekInode(file.Inode)).ToArray();
        // All removals come first, so that the block never overflows.
        for (int at = 0; at < present.Length && client.IsOk; at += XattrEntries.BytesAt(present, at))
        {
            if (!Contains(wanted, present, at))
            {
                client.Unprotect(file);
                client.SetExtended(file, XattrEntries.NameAt(present, at), ExtendedChange.Remove, default);
            }
        }
        for (int at = 0; at < wanted.Length && client.IsOk; at += XattrEntries.BytesAt(wanted, at))
        {
            if (!Contains(present, wanted, at))
            {
                client.Unprotect(file);
                client.SetExtended(file, XattrEntries.NameAt(wanted, at), ExtendedChange.Set,
                    XattrEntries.ValueAt(wanted, at));
            }
        }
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
