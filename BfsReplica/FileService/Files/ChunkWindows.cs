using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// The chunks of a file. Its chunk map has 33 indexes for each window: the reference, and a mask block for each unit. A
/// set bit hides a byte of the chunk; a missing mask block hides none. Bytes that are hidden, or in no chunk, are read
/// from the file's pages. Callers have checked the space.
/// </summary>
internal sealed class ChunkWindows(Volume volume)
{
    public const int WindowBytes = ChunkWire.WindowBytes;

    public const int IndexesPerWindow = 1 + ChunkWire.UnitsPerWindow;

    /// <summary>
    /// The most blocks, apart from masks, that a window's new reference allocates. The window's indexes may lie under
    /// two paths of indirect blocks.
    /// </summary>
    public const int MaxNewBlocks = (2 * BlockMap.MaxIndirect) + ChunkTable.MaxNewBlocks;

    private const int UnitBytes = ChunkWire.UnitBytes;

    private BlockMap Map => volume.MapOf(InodeFlags.Wide);

    public static long WindowOf(ulong offset) => (long)(offset / WindowBytes);

    public static ulong StartOf(long window) => (ulong)window * WindowBytes;

    /// <returns>0 if the window has no chunk.</returns>
    public long ReferenceAt(in Inode inode, long window) =>
        inode.HasChunks ? Map.Find(inode.ChunkMap, window * IndexesPerWindow) : 0;

    /// <summary>How much of a window its chunk spans; 0 if it has none.</summary>
    public int BytesAt(in Inode inode, long window) =>
        ReferenceAt(inode, window) is not 0 and var reference ? volume.References[reference].Bytes : 0;

    public ChunkWindow Describe(in Inode inode, long window)
    {
        if (ReferenceAt(inode, window) is not (not 0 and var reference))
        {
            return default;
        }
        ref readonly ChunkReference chunk = ref volume.References[reference];
        return new ChunkWindow(volume.Chunks.IdOf(chunk.Slot), chunk.Bytes, MaskedUnits(inode, window));
    }

    /// <returns>Empty if the unit has none.</returns>
    public ReadOnlySpan<byte> MaskOf(in Inode inode, long window, int unit) =>
        inode.HasChunks && Map.Find(inode.ChunkMap, MaskIndex(window, unit)) is not 0 and var block
            ? volume.Block(block) : default;

    /// <summary>The first window with a chunk from this one on, or the one at which the budget has run out.</summary>
    /// <inheritdoc cref="BlockMap.Seek(in Inode, long, SeekTarget, ref int)" path="/param"/>
    public long NextWindow(in Inode inode, long window, ref int budget) => (inode.HasChunks
        ? Map.Seek(inode.ChunkMap, window * IndexesPerWindow, SeekTarget.Data, ref budget) : BlockMap.MaxBlocks)
        / IndexesPerWindow;

    /// <summary>Whether a chunk has any byte of a range.</summary>
    public bool Shows(in Inode inode, ulong offset, ulong end)
    {
        for (ulong at = offset; at < end && inode.HasChunks; at = UnitEnd(at))
        {
            (int from, int to) = BitsOf(inode, at, end);
            if (from < to && !MaskBits.AreSet(MaskOf(inode, WindowOf(at), UnitOf(at)), from, to))
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>An upper bound of the blocks that <see cref="Hide"/> allocates.</summary>
    public long NewBlocksFor(in Inode inode, ulong offset, ulong end)
    {
        long blocks = 0;
        for (ulong at = offset; at < end && inode.HasChunks; at = UnitEnd(at))
        {
            long index = MaskIndex(WindowOf(at), UnitOf(at));
            if (BitsOf(inode, at, end) is var (from, to) && from < to && !Covers(inode, WindowOf(at), offset, end))
            {
                blocks += Map.CountMissing(inode.ChunkMap, index, index);
            }
        }
        return blocks;
    }

    /// <summary>
    /// Hides the chunks' bytes in a range, so that it is read from the pages. A chunk that is wholly hidden is freed.
    /// </summary>
    public void Hide(ref Inode inode, ulong offset, ulong end)
    {
        for (long window = WindowOf(offset); offset < end && StartOf(window) < end && inode.HasChunks; window++)
        {
            ulong from = Math.Max(offset, StartOf(window));
            ulong to = Math.Min(end, StartOf(window) + (ulong)BytesAt(inode, window));
            if (from >= to)
            {
                continue;
            }
            if (!Covers(inode, window, offset, end))
            {
                SetBits(ref inode, from, to);
                if (Shows(inode, StartOf(window), StartOf(window + 1)))
                {
                    continue;
                }
            }
            Detach(ref inode, window);
        }
    }

    /// <summary>Gives a window that has no chunk the first bytes of one.</summary>
    public void Attach(ref Inode inode, long window, uint slot, int bytes) =>
        Place(ref inode, window, volume.References.Add(slot, bytes));

    /// <summary>Gives a window that has no chunk the chunk and the masks of another.</summary>
    /// <param name="origin">The windows through which the source is read. They may be a snapshot's.</param>
    public void Share(ChunkWindows origin, in Inode source, long from, ref Inode target, long window)
    {
        ChunkWindow shared = origin.Describe(source, from);
        if (!shared.Chunk.Exists)
        {
            return;
        }
        Attach(ref target, window, shared.Chunk.Slot, shared.Bytes);
        for (int unit = 0; unit < ChunkWire.UnitsPerWindow; unit++)
        {
            if (shared.IsMasked(unit))
            {
                Span<byte> mask = ChangeMask(ref target, window, unit);
                origin.MaskOf(source, from, unit).CopyTo(mask);
            }
        }
    }

    /// <summary>Whether two windows have the same bytes of the same chunk, or none.</summary>
    public bool IsSame(in Inode inode, long window, ChunkWindows other, in Inode otherInode)
    {
        ChunkWindow own = Describe(inode, window);
        bool isSame = own == other.Describe(otherInode, window);
        for (int unit = 0; isSame && unit < ChunkWire.UnitsPerWindow; unit++)
        {
            isSame = !own.IsMasked(unit)
                || MaskOf(inode, window, unit).SequenceEqual(other.MaskOf(otherInode, window, unit));
        }
        return isSame;
    }

    public void Detach(ref Inode inode, long window)
    {
        if (ReferenceAt(inode, window) == 0)
        {
            return;
        }
        for (uint units = MaskedUnits(inode, window); units != 0; units &= units - 1)
        {
            Map.TryRemove(ref inode.ChunkMap, MaskIndex(window, (int)uint.TrailingZeroCount(units)));
            inode.Blocks--;
        }
        Unplace(ref inode, window);
    }

    /// <summary>Ends the last chunk at a smaller size. It allocates only if there are snapshots.</summary>
    /// <returns>The index from which on the chunk map is to be freed.</returns>
    public long Shorten(ref Inode inode, ulong size)
    {
        (long window, int bytes) = (WindowOf(size), (int)(size % WindowBytes));
        if (bytes == 0)
        {
            return window * IndexesPerWindow;
        }
        if (bytes < BytesAt(inode, window))
        {
            SetBytes(ref inode, window, bytes);
            if (!Shows(inode, StartOf(window), size))
            {
                Detach(ref inode, window);
            }
        }
        return MaskIndex(window, UnitOf(size - 1)) + 1;
    }

    private void SetBytes(ref Inode inode, long window, int bytes)
    {
        long reference = ReferenceAt(inode, window);
        if (volume.References.IsShared(reference))
        {
            long shorter = volume.References.Add(volume.References[reference].Slot, bytes);
            Unplace(ref inode, window);
            Place(ref inode, window, shorter);
            return;
        }
        volume.References.Change(reference).Bytes = bytes;
    }

    private void Place(ref Inode inode, long window, long reference)
    {
        Map.AddReference(ref inode.ChunkMap, ref inode.Blocks, window * IndexesPerWindow, reference);
        inode.ChunkBlocks += volume.References[reference].Blocks;
    }

    private void Unplace(ref Inode inode, long window)
    {
        inode.ChunkBlocks -= volume.References[ReferenceAt(inode, window)].Blocks;
        Map.TryRemove(ref inode.ChunkMap, window * IndexesPerWindow);
    }

    /// <param name="end">Within the window's chunk.</param>
    private void SetBits(ref Inode inode, ulong offset, ulong end)
    {
        for (ulong at = offset; at < end; at = UnitEnd(at))
        {
            (int from, int to) = BitsOf(inode, at, end);
            // Leave the block alone if its bits are set already: it then needs no copy for a snapshot, and no save.
            if (!MaskBits.AreSet(MaskOf(inode, WindowOf(at), UnitOf(at)), from, to))
            {
                MaskBits.Set(ChangeMask(ref inode, WindowOf(at), UnitOf(at)), from, to);
            }
        }
    }

    private Span<byte> ChangeMask(ref Inode inode, long window, int unit) =>
        volume.ChangeBlock(Map.FindOrAdd(ref inode.ChunkMap, ref inode.Blocks, MaskIndex(window, unit), clear: true));

    private uint MaskedUnits(in Inode inode, long window)
    {
        uint units = 0;
        int budget = 2 * BlockMap.MaxIndirect;
        // Most windows have no mask, which one search shows.
        long first = Map.Seek(inode.ChunkMap, MaskIndex(window, 0), SeekTarget.Data, ref budget);
        for (long unit = first - MaskIndex(window, 0); unit < ChunkWire.UnitsPerWindow; unit++)
        {
            if (Map.Find(inode.ChunkMap, MaskIndex(window, (int)unit)) != 0)
            {
                units |= 1u << (int)unit;
            }
        }
        return units;
    }

    private bool Covers(in Inode inode, long window, ulong offset, ulong end) =>
        offset <= StartOf(window) && end >= StartOf(window) + (ulong)BytesAt(inode, window);

    /// <summary>The bits of a unit's mask for a range that begins in it, as far as the window's chunk goes.</summary>
    private (int From, int To) BitsOf(in Inode inode, ulong offset, ulong end)
    {
        ulong chunkEnd = StartOf(WindowOf(offset)) + (ulong)BytesAt(inode, WindowOf(offset));
        ulong last = Math.Max(offset, Math.Min(Math.Min(end, chunkEnd), UnitEnd(offset)));
        int from = (int)(offset % UnitBytes);
        return (from, from + (int)(last - offset));
    }

    private static int UnitOf(ulong offset) => (int)(offset % WindowBytes / UnitBytes);

    private static ulong UnitEnd(ulong offset) => offset - (offset % UnitBytes) + UnitBytes;

    private static long MaskIndex(long window, int unit) => (window * IndexesPerWindow) + 1 + unit;
}
