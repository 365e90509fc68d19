using BfsCore.FileProtocol;
using BfsCore.State;

namespace BfsReplica.Snfsd;

/// <summary>
/// The bytes of files, inline or in blocks. Callers have checked permissions and space. Invariant: the last block is
/// zero beyond the file's size, so that extending the file exposes zeros.
/// </summary>
internal sealed class FileContent(Volume volume, BlockReclaimer reclaimer)
{
    public const ulong MaxFileBytes = BlockMap.MaxBlocks * (ulong)Volume.BlockBytes;

    private BlockMap MapOf(in Inode inode) => volume.MapOf(inode.Flags);

    /// <param name="pages">If given, whole blocks are passed to it by reference instead of being copied.</param>
    /// <param name="resultOffset">Where in the result <paramref name="destination"/> starts.</param>
    public void Read(in Inode inode, ulong offset, Span<byte> destination, ResultPages? pages = null,
        int resultOffset = 0)
    {
        if (inode.IsInline)
        {
            ReadOnlySpan<byte> content = inode.Content;
            content.Slice((int)offset, destination.Length).CopyTo(destination);
            return;
        }
        while (destination.Length > 0)
        {
            int within = (int)(offset % Volume.BlockBytes);
            int length = Math.Min(Volume.BlockBytes - within, destination.Length);
            long block = MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes));
            if (length == Volume.BlockBytes && pages is not null)
            {
                PlaceBlock(pages, resultOffset, block);
            }
            else if (block == 0)
            {
                destination[..length].Clear();
            }
            else
            {
                volume.Block(block).Slice(within, length).CopyTo(destination);
            }
            destination = destination[length..];
            offset += (ulong)length;
            resultOffset += length;
        }
    }

    private void PlaceBlock(ResultPages pages, int resultOffset, long block)
    {
        if (block == 0)
        {
            pages.PlaceZeros(resultOffset);
        }
        else
        {
            pages.Place(resultOffset, volume.OffsetOf(block));
        }
    }

    /// <summary>The exact number of blocks that a write allocates.</summary>
    public long NewBlocksFor(in Inode inode, ulong offset, int length)
    {
        ulong end = offset + (ulong)length;
        if (length == 0 || (inode.IsInline && end <= Inode.InlineBytes))
        {
            return 0;
        }
        (long first, long last) = ((long)(offset / Volume.BlockBytes), (long)((end - 1) / Volume.BlockBytes));
        // Inline content moves to the first block.
        return !inode.IsInline ? MapOf(inode).CountMissing(inode.Map, first, last)
            : MapOf(inode).CountMissing(default, first, last) + (inode.Size > 0 && first > 0 ? 1 : 0);
    }

    /// <summary>An upper bound of <see cref="NewBlocksFor"/>.</summary>
    public long MaxNewBlocksFor(in Inode inode, ulong offset, int length)
    {
        ulong end = offset + (ulong)length;
        if (length == 0 || (inode.IsInline && end <= Inode.InlineBytes))
        {
            return 0;
        }
        long first = (long)(offset / Volume.BlockBytes);
        long last = (long)((end - 1) / Volume.BlockBytes);
        long holes = inode.IsInline ? last - first + 1 : 0;
        for (long i = first; i <= last && !inode.IsInline; i++)
        {
            if (MapOf(inode).Find(inode, i) == 0)
            {
                holes++;
            }
        }
        // The range may cross into a new indirect block, and inline content moves to a block.
        return holes == 0 ? 0 : holes + (2 * BlockMap.MaxIndirect) + 1;
    }

    /// <summary>Whether a range has a block that is allocated and all zeros.</summary>
    public bool HasZeroBlock(in Inode inode, ulong offset, int length)
    {
        ulong end = inode.IsInline || length == 0 ? 0 : offset + (ulong)length;
        for (ulong at = offset / Volume.BlockBytes; at * Volume.BlockBytes < end; at++)
        {
            if (MapOf(inode).Find(inode, (long)at) is > 0 and var block
                && !volume.Block(block).ContainsAnyExcept((byte)0))
            {
                return true;
            }
        }
        return false;
    }

    public void Write(ref Inode inode, ulong offset, ReadOnlySpan<byte> data)
    {
        ulong end = offset + (ulong)data.Length;
        if (inode.IsInline && end <= Inode.InlineBytes)
        {
            Span<byte> content = inode.Content;
            data.CopyTo(content[(int)offset..]);
            inode.Size = Math.Max(inode.Size, end);
            return;
        }
        MoveToBlocks(ref inode);
        inode.Size = Math.Max(inode.Size, end);
        bool replaces = data.Length > FileLimits.MaxTransferBytes && HasSpaceToReplace(inode, data.Length);
        while (data.Length > 0)
        {
            int within = (int)(offset % Volume.BlockBytes);
            int length = Math.Min(Volume.BlockBytes - within, data.Length);
            long index = (long)(offset / Volume.BlockBytes);
            long block = replaces && length == Volume.BlockBytes ? MapOf(inode).Replace(ref inode, index)
                : MapOf(inode).FindOrAdd(ref inode, index, clear: length < Volume.BlockBytes);
            if (length == Volume.BlockBytes)
            {
                volume.SetBlock(block, data[..length]);
            }
            else
            {
                data[..length].CopyTo(volume.ChangeBlock(block, within, length));
            }
            data = data[length..];
            offset += (ulong)length;
        }
    }

    /// <summary>
    /// Whether all blocks of a bulk write could be new without touching a reserve. On the replicas' disks too, which
    /// keep a freed block until the next save.
    /// </summary>
    private bool HasSpaceToReplace(in Inode inode, int length)
    {
        long blocks = (length / Volume.BlockBytes) + (2 * BlockMap.MaxIndirect) + 2;
        return volume.Space.BlocksAvailable >= blocks && volume.Zones.FreeInNext(MapOf(inode).Reach)
            >= blocks + Volume.ReservedBlocks + volume.Space.BlocksForNames;
    }

    /// <summary>Copies one target block at a time. A hole stays where the source has one too.</summary>
    public void Copy(in Inode source, ulong from, ref Inode target, ulong to, int length)
    {
        ulong end = to + (ulong)length;
        if (end > Inode.InlineBytes)
        {
            MoveToBlocks(ref target);
        }
        Span<byte> buffer = stackalloc byte[Volume.BlockBytes];
        while (to < end)
        {
            int count = (int)Math.Min(Volume.BlockBytes - (to % Volume.BlockBytes), end - to);
            if (target.IsInline || !IsHole(target, to, count) || !IsHole(source, from, count))
            {
                Read(source, from, buffer[..count]);
                Write(ref target, to, buffer[..count]);
            }
            (from, to) = (from + (ulong)count, to + (ulong)count);
        }
        target.Size = Math.Max(target.Size, end);
    }

    /// <param name="count">At most a block's size, so the range touches one or two blocks.</param>
    private bool IsHole(in Inode inode, ulong offset, int count) => !inode.IsInline
        && MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes)) == 0
        && MapOf(inode).Find(inode, (long)((offset + (ulong)count - 1) / Volume.BlockBytes)) == 0;

    /// <summary>Fills the holes of a range with zeroed blocks.</summary>
    public void Preallocate(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline && end <= Inode.InlineBytes)
        {
            return;
        }
        MoveToBlocks(ref inode);
        for (ulong at = offset / Volume.BlockBytes; at * Volume.BlockBytes < end; at++)
        {
            MapOf(inode).FindOrAdd(ref inode, (long)at, clear: true);
        }
    }

    /// <summary>Zeroes a range: whole blocks are freed, partial ones cleared.</summary>
    public void PunchHole(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline)
        {
            Span<byte> content = inode.Content;
            content[(int)Math.Min(offset, end)..(int)end].Clear();
            return;
        }
        while (offset < end)
        {
            int within = (int)(offset % Volume.BlockBytes);
            int length = (int)Math.Min((ulong)(Volume.BlockBytes - within), end - offset);
            // The last block holds nothing beyond the file's size.
            bool isWhole = within == 0 && (length == Volume.BlockBytes || end == inode.Size);
            if (MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes)) is > 0 and var block)
            {
                if (isWhole)
                {
                    MapOf(inode).Remove(ref inode, (long)(offset / Volume.BlockBytes));
                }
                else
                {
                    volume.ChangeBlock(block, within, length).Clear();
                }
            }
            offset += (ulong)length;
        }
        MoveInlineIfPossible(ref inode);
    }

    public void Resize(uint number, ref Inode inode, ulong size)
    {
        if (size > inode.Size)
        {
            if (inode.IsInline && size > Inode.InlineBytes)
            {
                MoveToBlocks(ref inode);
            }
        }
        else if (inode.IsInline)
        {
            Span<byte> content = inode.Content;
            content[(int)size..].Clear();
        }
        else
        {
            Truncate(number, ref inode, size);
        }
        inode.Size = size;
    }

    private void Truncate(uint number, ref Inode inode, ulong size)
    {
        long remaining = (long)((size + Volume.BlockBytes - 1) / Volume.BlockBytes);
        reclaimer.FreeFrom(number, ref inode, remaining);
        int within = (int)(size % Volume.BlockBytes);
        if (within > 0 && MapOf(inode).Find(inode, remaining - 1) is not 0 and var block)
        {
            volume.ChangeBlock(block, within, Volume.BlockBytes - within).Clear();
        }
        inode.Size = size;
        MoveInlineIfPossible(ref inode);
    }

    /// <summary>Moves inline content, if there is any, to the first block.</summary>
    private void MoveToBlocks(ref Inode inode)
    {
        if (!inode.IsInline)
        {
            return;
        }
        Span<byte> content = inode.Content;
        Span<byte> saved = stackalloc byte[Inode.InlineBytes];
        content.CopyTo(saved);
        content.Clear();
        if (MapOf(inode).Reach == Reach.Wide)
        {
            inode.Flags |= InodeFlags.Wide;
        }
        inode.Flags &= ~InodeFlags.Inline;
        if (inode.Size > 0)
        {
            saved.CopyTo(volume.ChangeBlock(MapOf(inode).FindOrAdd(ref inode, 0, clear: true)));
        }
    }

    /// <summary>A short file without blocks is always inline, so that mounts can predict what a write costs.</summary>
    private static void MoveInlineIfPossible(ref Inode inode)
    {
        if (inode.Blocks == 0 && inode.Size <= Inode.InlineBytes)
        {
            inode.Flags = (inode.Flags & ~InodeFlags.Wide) | InodeFlags.Inline;
            Span<byte> content = inode.Content;
            content.Clear();
        }
    }
}
