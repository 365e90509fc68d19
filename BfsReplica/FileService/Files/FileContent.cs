using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// The bytes of files, inline or in blocks; a change hides what it replaces of chunks. Callers have checked
/// permissions and space. Invariant: the last block is zero beyond the file's size, so that extending the file exposes
/// zeros.
/// </summary>
internal sealed class FileContent(Volume volume, BlockReclaimer reclaimer)
{
    public const ulong MaxFileBytes = BlockMap.MaxBlocks * (ulong)Volume.BlockBytes;

    public ChunkWindows Chunks { get; } = new(volume);

    private BlockMap MapOf(in Inode inode) => volume.MapOf(inode.Flags);

    /// <summary>Reads the pages, whatever chunks show there.</summary>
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

    /// <summary>The number of blocks that a write allocates; exact unless the file has chunks.</summary>
    public long NewBlocksFor(in Inode inode, ulong offset, int length)
    {
        ulong end = offset + (ulong)length;
        if (length == 0 || (inode.IsInline && end <= (ulong)inode.InlineLimit))
        {
            return 0;
        }
        (long first, long last) = ((long)(offset / Volume.BlockBytes), (long)((end - 1) / Volume.BlockBytes));
        // Inline content moves to the first block.
        return !inode.IsInline ? MapOf(inode).CountMissing(inode.Map, first, last)
                + Chunks.NewBlocksFor(inode, offset, end)
            : MapOf(inode).CountMissing(default, first, last) + (inode.Size > 0 && first > 0 ? 1 : 0);
    }

    /// <summary>An upper bound of <see cref="NewBlocksFor"/>.</summary>
    public long MaxNewBlocksFor(in Inode inode, ulong offset, int length)
    {
        ulong end = offset + (ulong)length;
        if (length == 0 || (inode.IsInline && end <= (ulong)inode.InlineLimit))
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
        return (holes == 0 ? 0 : holes + (2 * BlockMap.MaxIndirect) + 1) + Chunks.NewBlocksFor(inode, offset, end);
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
        Chunks.Hide(ref inode, offset, offset + (ulong)data.Length);
        WritePages(ref inode, offset, data);
    }

    private void WritePages(ref Inode inode, ulong offset, ReadOnlySpan<byte> data)
    {
        ulong end = offset + (ulong)data.Length;
        if (inode.IsInline && end <= (ulong)inode.InlineLimit)
        {
            Span<byte> content = inode.ChangeContent();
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

    /// <summary>Makes the first bytes of a window those of a chunk. Its former chunk must not be longer.</summary>
    public void Attach(ref Inode inode, long window, uint slot, int bytes)
    {
        Vacate(ref inode, window, bytes);
        Chunks.Attach(ref inode, window, slot, bytes);
    }

    /// <summary>
    /// Makes the first bytes of a window equal to those of another, with the same chunk and holes. Neither window has a
    /// longer chunk.
    /// </summary>
    /// <param name="origin">Reads the source, perhaps in a snapshot.</param>
    /// <param name="source">A copy, because the target may be the same inode.</param>
    public void Clone(FileContent origin, in Inode source, long from, ref Inode target, long window, int bytes)
    {
        Vacate(ref target, window, bytes);
        Span<byte> buffer = stackalloc byte[Volume.BlockBytes];
        (ulong start, ulong end) = (ChunkWindows.StartOf(from), ChunkWindows.StartOf(from) + (ulong)bytes);
        for (ulong at = origin.NextPage(source, start, end); at < end;
            at = origin.NextPage(source, at + Volume.BlockBytes, end))
        {
            Span<byte> block = buffer[..(int)Math.Min(Volume.BlockBytes, end - at)];
            origin.Read(source, at, block);
            WritePages(ref target, ChunkWindows.StartOf(window) + at - start, block);
        }
        Chunks.Share(origin.Chunks, source, from, ref target, window);
        MoveInlineIfPossible(ref target);
    }

    /// <summary>How many blocks of data a range within one window has.</summary>
    public int PagesIn(in Inode inode, ulong offset, ulong end)
    {
        int count = 0;
        for (ulong at = NextPage(inode, offset, end); at < end; at = NextPage(inode, at + Volume.BlockBytes, end))
        {
            count++;
        }
        return count;
    }

    /// <summary>The first block with data in a range that begins at a block, within one window; else its end.</summary>
    public ulong NextPage(in Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline)
        {
            return offset == 0 && inode.Size > 0 ? 0 : end;
        }
        // A window spans at most two paths, so the search stops only beyond it.
        int budget = 2 * BlockMap.MaxIndirect;
        long index = MapOf(inode).Seek(inode, (long)(offset / Volume.BlockBytes), SeekTarget.Data, ref budget);
        // The last window reaches beyond the largest file, where the search ends.
        return index < BlockMap.MaxBlocks ? Math.Min((ulong)index * Volume.BlockBytes, end) : end;
    }

    /// <summary>Takes a window's chunk away, and makes its first bytes a hole within the file.</summary>
    private void Vacate(ref Inode inode, long window, int bytes)
    {
        (ulong start, ulong end) = (ChunkWindows.StartOf(window), ChunkWindows.StartOf(window) + (ulong)bytes);
        MoveToBlocks(ref inode);
        inode.Size = Math.Max(inode.Size, end);
        Chunks.Detach(ref inode, window);
        ClearPages(ref inode, NextPage(inode, start, end), end);
    }

    /// <summary>
    /// Copies one target block at a time. A hole stays where the source has one too. No chunk shows in the source.
    /// </summary>
    public void Copy(in Inode source, ulong from, ref Inode target, ulong to, int length)
    {
        ulong end = to + (ulong)length;
        if (end > (ulong)target.InlineLimit)
        {
            MoveToBlocks(ref target);
        }
        bool hadChunks = target.HasChunks;
        Chunks.Hide(ref target, to, end);
        Span<byte> buffer = stackalloc byte[Volume.BlockBytes];
        while (to < end)
        {
            int count = (int)Math.Min(Volume.BlockBytes - (to % Volume.BlockBytes), end - to);
            if (target.IsInline || !IsHole(target, to, count) || !IsHole(source, from, count))
            {
                Read(source, from, buffer[..count]);
                WritePages(ref target, to, buffer[..count]);
            }
            (from, to) = (from + (ulong)count, to + (ulong)count);
        }
        target.Size = Math.Max(target.Size, end);
        if (hadChunks)
        {
            MoveInlineIfPossible(ref target);
        }
    }

    /// <param name="count">At most a block's size, so the range touches one or two blocks.</param>
    private bool IsHole(in Inode inode, ulong offset, int count) => !inode.IsInline
        && MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes)) == 0
        && MapOf(inode).Find(inode, (long)((offset + (ulong)count - 1) / Volume.BlockBytes)) == 0;

    /// <summary>Fills the holes of a range with zeroed blocks. What a chunk spans is no hole.</summary>
    public void Preallocate(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline && end <= (ulong)inode.InlineLimit)
        {
            return;
        }
        MoveToBlocks(ref inode);
        for (ulong at = offset / Volume.BlockBytes; at * Volume.BlockBytes < end; at++)
        {
            (ulong window, ulong within) = Math.DivRem(at * Volume.BlockBytes, ChunkWindows.WindowBytes);
            if (within + Volume.BlockBytes > (ulong)Chunks.BytesAt(inode, (long)window))
            {
                MapOf(inode).FindOrAdd(ref inode, (long)at, clear: true);
            }
        }
    }

    /// <summary>Zeroes a range: whole blocks are freed, partial ones cleared.</summary>
    public void PunchHole(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline)
        {
            Span<byte> content = inode.ChangeContent();
            content[(int)Math.Min(offset, end)..(int)end].Clear();
            return;
        }
        Chunks.Hide(ref inode, offset, end);
        ClearPages(ref inode, offset, end);
        MoveInlineIfPossible(ref inode);
    }

    private void ClearPages(ref Inode inode, ulong offset, ulong end)
    {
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
    }

    public void Resize(uint number, ref Inode inode, ulong size)
    {
        if (size > inode.Size)
        {
            if (inode.IsInline && size > (ulong)inode.InlineLimit)
            {
                MoveToBlocks(ref inode);
            }
        }
        else if (inode.IsInline)
        {
            Span<byte> content = inode.ChangeContent();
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
        reclaimer.FreeFrom(number, ref inode, remaining, Chunks.Shorten(ref inode, size));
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
        Span<byte> content = inode.ChangeContent();
        Span<byte> saved = stackalloc byte[content.Length];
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
        if (inode.Blocks == 0 && inode.Size <= (ulong)inode.InlineLimit && !inode.HasChunks)
        {
            inode.Flags = (inode.Flags & ~InodeFlags.Wide) | InodeFlags.Inline;
            Span<byte> content = inode.ChangeContent();
            content.Clear();
        }
    }
}
