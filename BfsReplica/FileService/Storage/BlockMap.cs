using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Visits the blocks of a file's map.</summary>
/// <param name="block">The block number as stored, which the visitor must validate.</param>
/// <param name="levels">0 for content, else how many levels of pointers start in this block.</param>
/// <param name="index">Which block of the file it is; for an indirect block, the first one below it.</param>
/// <returns>Whether to read what an indirect block points to.</returns>
internal delegate bool MapVisitor(long block, int levels, long index);

/// <summary>
/// Maps a file's block indexes to blocks: 12 direct pointers in the inode, then trees of indirect blocks with one, two
/// and three levels. A zero pointer is a hole. A sequential gigabyte costs one pointer per block; a byte at a terabyte
/// costs three indirect blocks. Narrow pointers are one 32-bit word, 1024 to a block. Wide pointers are two words, and
/// nine trees of three levels compensate for the smaller fanout.
/// </summary>
/// <param name="isSystem">No snapshot contains these blocks.</param>
internal sealed class BlockMap(Volume volume, Reach reach, bool isSystem)
{
    public const int DirectCount = FileRules.DirectBlocks;
    public const int MaxRootWords = 2 * WideRoots;
    private const int NarrowRoots = DirectCount + 3;
    private const int WideRoots = DirectCount + 2 + 9;

    /// <summary>The most indirect blocks that one new data block can need.</summary>
    public const int MaxIndirect = 3;

    /// <summary>Blocks that a file can have: what a narrow map spans.</summary>
    public const long MaxBlocks = DirectCount + (1L << 10) + (1L << 20) + (1L << 30);

    public Reach Reach => reach;

    private bool IsWide => reach == Reach.Wide;
    private int Words => IsWide ? 2 : 1;
    private int Roots => IsWide ? WideRoots : NarrowRoots;
    private int FanoutBits => IsWide ? 9 : 10;
    private int Fanout => 1 << FanoutBits;

    /// <summary>The block at an index of the file; zero for a hole.</summary>
    public long Find(in Inode inode, long index) => Find(inode.Map, index);

    public long Find(in MapRoots map, long index)
    {
        (int root, long within) = Locate(index);
        long block = Get(map, root);
        for (int levels = LevelsOf(root); levels > 0 && block != 0; levels--)
        {
            block = Get(Pointers(block), SlotOf(within, levels));
        }
        return block;
    }

    /// <summary>The exact number of blocks, including indirect ones, that fill the holes of a range.</summary>
    public long CountMissing(in MapRoots map, long first, long last)
    {
        long missing = 0;
        for (long i = first; i <= last; i++)
        {
            (int root, long within) = Locate(i);
            long block = Get(map, root);
            for (int level = LevelsOf(root); level > 0; level--)
            {
                if (block == 0)
                {
                    // A missing indirect block comes with the first block below it.
                    if (i == first || within % SpanOf(level) == 0)
                    {
                        missing++;
                    }
                    continue;
                }
                block = Get(Pointers(block), SlotOf(within, level));
            }
            if (block == 0)
            {
                missing++;
            }
        }
        return missing;
    }

    /// <summary>The index of the first data block or hole from an index on.</summary>
    /// <param name="budget">
    /// How many indirect blocks may be read. Negative afterwards if they ran out; the result is then where the search
    /// stopped.
    /// </param>
    public long Seek(in Inode inode, long first, SeekTarget target, ref int budget) =>
        Seek(inode.Map, first, target, ref budget);

    /// <inheritdoc cref="Seek(in Inode, long, SeekTarget, ref int)"/>
    public long Seek(in MapRoots map, long first, SeekTarget target, ref int budget)
    {
        for (int root = Locate(Math.Min(first, MaxBlocks)).Root; root < Roots; root++)
        {
            (int levels, long start) = (LevelsOf(root), StartOf(root));
            long within = SeekTree(Get(map, root), levels, Math.Max(0, first - start), target, ref budget);
            if (within < SpanOf(levels))
            {
                return start + within;
            }
        }
        return MaxBlocks;
    }

    /// <returns>The tree's span if it has no match.</returns>
    private long SeekTree(long block, int levels, long first, SeekTarget target, ref int budget)
    {
        if (block == 0 || levels == 0)
        {
            return (block == 0) == (target == SeekTarget.Hole) ? first : SpanOf(levels);
        }
        if (--budget < 0)
        {
            return first;
        }
        long childSpan = SpanOf(levels - 1);
        ReadOnlySpan<uint> children = Pointers(block);
        for (int i = (int)(first / childSpan); i < Fanout; i++)
        {
            long start = i * childSpan;
            long within = SeekTree(Get(children, i), levels - 1, Math.Max(0, first - start), target, ref budget);
            if (within < childSpan)
            {
                return start + within;
            }
        }
        return SpanOf(levels);
    }

    /// <summary>
    /// The block at an index, allocated if there was a hole; a new one is cleared unless the caller overwrites all of
    /// it.
    /// </summary>
    public long FindOrAdd(ref Inode inode, long index, bool clear) =>
        FindOrAdd(ref inode.Map, ref inode.Blocks, index, clear);

    public long FindOrAdd(ref MapRoots map, ref uint blocks, long index, bool clear)
    {
        (int root, long within) = Locate(index);
        int levels = LevelsOf(root);
        long block = Get(map, root);
        if (block == 0)
        {
            block = NewBlock(ref blocks, clear || levels > 0);
            Set(map, root, block);
        }
        for (; levels > 0; levels--)
        {
            long next = Get(Pointers(block), SlotOf(within, levels));
            if (next == 0)
            {
                next = NewBlock(ref blocks, clear || levels > 1);
                Set(ChangePointers(block), SlotOf(within, levels), next);
            }
            block = next;
        }
        return block;
    }

    /// <summary>
    /// Maps an index to a new block for bulk data, which the caller overwrites entirely, and frees the former one.
    /// </summary>
    public long Replace(ref Inode inode, long index)
    {
        (long parent, int slot, long block) = AddPath(ref inode.Map, ref inode.Blocks, index);
        long next = volume.AllocateBulkBlock(reach, replaced: block);
        if (block == 0)
        {
            inode.Blocks++;
        }
        Set(parent == 0 ? inode.Map : ChangePointers(parent), slot, next);
        return next;
    }

    /// <summary>Puts a reference to a chunk where there is a hole.</summary>
    public void AddReference(ref MapRoots map, ref uint blocks, long index, long reference)
    {
        (long parent, int slot, _) = AddPath(ref map, ref blocks, index);
        Set(parent == 0 ? map : ChangePointers(parent), slot, reference);
    }

    /// <summary>Allocates the indirect blocks above an index.</summary>
    /// <returns>The last of them, or 0 for the roots; the index's place there; and what that holds.</returns>
    private (long Parent, int Slot, long Block) AddPath(ref MapRoots map, ref uint blocks, long index)
    {
        (int slot, long within) = Locate(index);
        long parent = 0, block = Get(map, slot);
        for (int levels = LevelsOf(slot); levels > 0; levels--)
        {
            if (block == 0)
            {
                block = NewBlock(ref blocks, clear: true);
                Set(parent == 0 ? map : ChangePointers(parent), slot, block);
            }
            (parent, slot) = (block, SlotOf(within, levels));
            block = Get(Pointers(parent), slot);
        }
        return (parent, slot, block);
    }

    /// <summary>Frees the block at an index. Indirect blocks stay.</summary>
    public void Remove(ref Inode inode, long index)
    {
        if (TryRemove(ref inode.Map, index))
        {
            inode.Blocks--;
        }
    }

    /// <returns>False if there was a hole.</returns>
    public bool TryRemove(ref MapRoots map, long index)
    {
        (int slot, long within) = Locate(index);
        long parent = 0, block = Get(map, slot);
        for (int levels = LevelsOf(slot); levels > 0 && block != 0; levels--)
        {
            (parent, slot) = (block, SlotOf(within, levels));
            block = Get(Pointers(parent), slot);
        }
        if (block != 0)
        {
            Set(parent == 0 ? map : ChangePointers(parent), slot, 0);
            FreeBlock(block);
        }
        return block != 0;
    }

    private long NewBlock(ref uint blocks, bool clear)
    {
        long block = isSystem ? volume.Zones.Allocate(reach) : volume.AllocateBlock(reach);
        blocks++;
        if (clear)
        {
            volume.ClearBlock(block);
        }
        return block;
    }

    /// <summary>Frees every block from an index on, and indirect blocks that become empty.</summary>
    /// <param name="budget">How many blocks may be freed; reduced by those that were.</param>
    /// <returns>Whether none is left.</returns>
    public bool FreeFrom(ref MapRoots map, long first, ref int budget)
    {
        for (int i = 0; i < Roots; i++)
        {
            int root = volume.Has(Feature.AscendingFree) ? i : Roots - 1 - i;
            if (Get(map, root) != 0 && first < StartOf(root + 1)
                && !FreeTree(map, root, LevelsOf(root), Math.Max(0, first - StartOf(root)), ref budget))
            {
                return false;
            }
        }
        return true;
    }

    private bool FreeTree(Span<uint> pointers, int slot, int levels, long first, ref int budget)
    {
        if (levels == 0)
        {
            return Free(pointers, slot, ref budget);
        }
        long pointer = Get(pointers, slot), childSpan = SpanOf(levels - 1);
        int firstChild = (int)(first / childSpan);
        Span<uint> children = stackalloc uint[Fanout * Words];
        Pointers(pointer).CopyTo(children);
        (int next, int end) = (firstChild, Fanout);
        bool isDone = true;
        while (isDone && Find(children[(next * Words)..(end * Words)]) is >= 0 and var found)
        {
            int i = next + (found / Words);
            (next, end) = volume.Has(Feature.AscendingFree) ? (i + 1, end) : (next, i);
            isDone = FreeTree(children, i, levels - 1, i == firstChild ? first % childSpan : 0, ref budget);
        }
        if (isDone && first == 0 && Free(pointers, slot, ref budget))
        {
            // A freed indirect block need not be updated.
            return true;
        }
        if ((first > 0 || volume.ClearsFreed) && !Pointers(pointer).SequenceEqual(children))
        {
            children.CopyTo(ChangePointers(pointer));
        }
        return isDone && first > 0;
    }

    /// <summary>
    /// A word of the child that is freed first. Those blocks are reused first while the rest is deferred, so ascending
    /// order gives new files adjacent blocks.
    /// </summary>
    private int Find(ReadOnlySpan<uint> children) =>
        volume.Has(Feature.AscendingFree) ? children.IndexOfAnyExcept(0u) : children.LastIndexOfAnyExcept(0u);

    private bool Free(Span<uint> pointers, int slot, ref int budget)
    {
        if (budget == 0)
        {
            return false;
        }
        FreeBlock(Get(pointers, slot));
        Set(pointers, slot, 0);
        budget--;
        return true;
    }

    /// <summary>
    /// Moves all pointers from an index on into an empty map. Indirect blocks that both maps need are duplicated, which
    /// allocates up to <see cref="MaxIndirect"/> blocks.
    /// </summary>
    /// <returns>The number of blocks allocated.</returns>
    public uint Cut(ref MapRoots map, long first, ref MapRoots tail)
    {
        uint taken = 0;
        for (int root = Locate(first).Root; root < Roots; root++)
        {
            Set(tail, root, CutTree(map, root, LevelsOf(root), Math.Max(0, first - StartOf(root)), ref taken));
        }
        return taken;
    }

    private long CutTree(Span<uint> pointers, int slot, int levels, long first, ref uint taken)
    {
        long pointer = Get(pointers, slot);
        if (first == 0 || pointer == 0)
        {
            Set(pointers, slot, 0);
            return pointer;
        }
        long tail = NewBlock(ref taken, clear: false);
        Span<uint> from = ChangePointers(pointer), to = ChangePointers(tail);
        to.Clear();
        long childSpan = SpanOf(levels - 1);
        int child = (int)(first / childSpan);
        if (first % childSpan > 0)
        {
            Set(to, child, CutTree(from, child, levels - 1, first % childSpan, ref taken));
            child++;
        }
        from[(child * Words)..].CopyTo(to[(child * Words)..]);
        from[(child * Words)..].Clear();
        return tail;
    }

    /// <summary>Visits every block of a map, including indirect ones (for checks).</summary>
    public void Visit(in MapRoots map, MapVisitor visitor)
    {
        for (int root = 0; root < Roots; root++)
        {
            VisitTree(Get(map, root), LevelsOf(root), StartOf(root), visitor);
        }
    }

    /// <summary>The pointers of an indirect block (for checks).</summary>
    public IEnumerable<long> Below(long block) => Enumerable.Range(0, Fanout).Select(i => Get(Pointers(block), i));

    private void VisitTree(long block, int levels, long index, MapVisitor visitor)
    {
        if (block == 0 || !visitor(block, levels, index) || levels == 0)
        {
            return;
        }
        // The visitor may read any amount of the state, so no span of it is kept.
        Span<uint> children = stackalloc uint[Fanout * Words];
        Pointers(block).CopyTo(children);
        for (int i = 0; children[(i * Words)..].IndexOfAnyExcept(0u) is >= 0 and var found; i++)
        {
            i += found / Words;
            VisitTree(Get(children, i), levels - 1, index + (i * SpanOf(levels - 1)), visitor);
        }
    }

    /// <summary>File blocks that a tree of this many levels spans.</summary>
    private long SpanOf(int levels) => 1L << (levels * FanoutBits);

    private int SlotOf(long within, int levels) => (int)(within >> ((levels - 1) * FanoutBits)) & (Fanout - 1);

    private static int LevelsOf(int root) => Math.Clamp(root - DirectCount + 1, 0, MaxIndirect);

    /// <summary>The first block of the file that is reached through a pointer in the inode.</summary>
    private long StartOf(int root) => root <= DirectCount ? root : StartOf(root - 1) + SpanOf(LevelsOf(root - 1));

    private (int Root, long Within) Locate(long index)
    {
        int root = (int)Math.Min(index, DirectCount);
        for (index -= root; index >= SpanOf(LevelsOf(root)); root++)
        {
            index -= SpanOf(LevelsOf(root));
        }
        return (root, index);
    }

    private long Get(ReadOnlySpan<uint> pointers, int slot) =>
        IsWide ? Halves.Join(pointers[(2 * slot) + 1], pointers[2 * slot]) : pointers[slot];

    private void Set(Span<uint> pointers, int slot, long block)
    {
        if (IsWide)
        {
            (pointers[(2 * slot) + 1], pointers[2 * slot]) = Halves.Of(block);
        }
        else
        {
            pointers[slot] = checked((uint)block);
        }
    }

    private ReadOnlySpan<uint> Pointers(long block) =>
        MemoryMarshal.Cast<byte, uint>(isSystem ? volume.SystemBlock(block) : volume.Block(block));

    private Span<uint> ChangePointers(long block) =>
        MemoryMarshal.Cast<byte, uint>(isSystem ? volume.ChangeSystemBlock(block) : volume.ChangeBlock(block));

    private void FreeBlock(long block)
    {
        if (ChunkReferences.IsReference(block))
        {
            volume.References.Remove(block, mayBeShared: !isSystem);
        }
        else if (isSystem)
        {
            volume.FreeSystemBlock(block);
        }
        else
        {
            volume.FreeBlock(block);
        }
    }
}
