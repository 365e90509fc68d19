using System.Numerics;
using System.Runtime.InteropServices;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Visits the entries of a directory; false stops the walk.</summary>
internal delegate bool EntryVisitor<TState>(ref TState state, ulong key, uint inode, scoped ReadOnlySpan<byte> name)
    where TState : allows ref struct;

/// <summary>Visits the blocks of a directory.</summary>
/// <param name="block">The block number as stored, which the visitor must validate.</param>
/// <param name="isIndex">Whether it is an index block, not a leaf.</param>
/// <param name="level">0 for the root, then one more for each index block on the way.</param>
/// <returns>Whether to read what an index block points to.</returns>
internal delegate bool DirectoryVisitor(uint block, bool isIndex, int level);

/// <summary>
/// Directories, as extendible hashing in a trie. A small directory is one leaf in the inode, then one leaf block. A
/// larger one has index blocks of 1024 pointers, and each level uses ten more bits of the key. An aligned run of
/// pointers, a power of two long, shares a leaf or is empty. A full leaf is split together with its run; a run of one
/// becomes an index block of the next level. So a lookup, insertion or removal touches two or three blocks in any
/// directory, and the listing order, by key, is stable under changes.
/// </summary>
internal sealed class Directory(Volume volume)
{
    /// <summary>
    /// The most blocks that adding a name can allocate, even with adversarial names: an index block per level, and a
    /// leaf per split, each of which moves at least one entry.
    /// </summary>
    public const int MaxNewBlocks = MaxLevels + (Leaf.MaxEntryBytes / Leaf.MinEntryBytes) + 1;

    /// <summary>Limits the entries of a directory, so that their count cannot wrap.</summary>
    private const uint MaxEntries = int.MaxValue;

    private const int Slots = Volume.BlockBytes / sizeof(uint);
    private const int SlotBits = 10;
    private const int MaxLevels = 6;
    private const uint IndexMark = 1u << 31;
    private const ulong EndOfKeys = 1UL << NameHash.Bits;

    /// <summary>The path from the root index to a leaf.</summary>
    private struct Path
    {
        public InlineArrayOfLevels Blocks;
        public int Levels;
        public int Slot;
        public uint Leaf;
    }

    [System.Runtime.CompilerServices.InlineArray(MaxLevels)]
    private struct InlineArrayOfLevels
    {
        private uint _first;
    }

    /// <summary>The inode of a name; 0 if it does not exist.</summary>
    public uint Find(in Inode directory, ReadOnlySpan<byte> name)
    {
        ulong key = NameHash.KeyOf(name);
        ReadOnlySpan<byte> leaf = LeafFor(directory, key);
        return leaf.Length > 0 && Leaf.Find(leaf, key, name, out int at) ? Leaf.Inode(leaf, at) : 0;
    }

    /// <summary>The file of a name; the default if it does not exist.</summary>
    public FileHandle HandleOf(FileHandle directory, ReadOnlySpan<byte> name) =>
        volume.HandleOf(Find(volume.PeekInode(directory.Inode), name));

    public bool IsFull(in Inode directory) =>
        volume.Has(Feature.DirectoryEntryLimit) && directory.Entries >= MaxEntries;

    /// <summary>Whether a name can be added without a new block.</summary>
    public bool HasRoom(in Inode directory, ReadOnlySpan<byte> name)
    {
        ReadOnlySpan<byte> leaf = LeafFor(directory, NameHash.KeyOf(name));
        return leaf.Length > 0 && Leaf.HasRoom(leaf, name.Length);
    }

    private ReadOnlySpan<byte> LeafFor(in Inode directory, ulong key)
    {
        if (directory.IsInline)
        {
            return directory.Content;
        }
        uint block = directory.Map[0];
        if ((directory.Flags & InodeFlags.Indexed) != 0)
        {
            block = Walk(block, key).Leaf;
        }
        return block == 0 ? default : volume.Block(block);
    }

    private Path Walk(uint root, ulong key)
    {
        Path path = default;
        uint block = root;
        while (true)
        {
            path.Blocks[path.Levels] = block;
            path.Slot = SlotOf(key, path.Levels++);
            uint pointer = Pointers(block)[path.Slot];
            if ((pointer & IndexMark) == 0)
            {
                path.Leaf = pointer;
                return path;
            }
            block = pointer & ~IndexMark;
        }
    }

    private static int SlotOf(ulong key, int level) => (int)(key >> ShiftOf(level)) & (Slots - 1);

    /// <summary>Bits of the key below those that a level uses.</summary>
    private static int ShiftOf(int level) => NameHash.Bits - (SlotBits * (level + 1));

    /// <summary>
    /// Adds a new name; the caller has checked the space. Returns false if more names than a leaf holds have the same
    /// 60-bit hash.
    /// </summary>
    public bool Add(ref Inode directory, ReadOnlySpan<byte> name, uint inode)
    {
        ulong key = NameHash.KeyOf(name);
        if (directory.IsInline)
        {
            Span<byte> content = directory.ChangeContent();
            if (Leaf.HasRoom(content, name.Length))
            {
                InsertInto(content, key, name, inode, ref directory);
                return true;
            }
            MoveToBlock(ref directory);
        }
        if ((directory.Flags & InodeFlags.Indexed) == 0)
        {
            if (Leaf.HasRoom(volume.Block(directory.Map[0]), name.Length))
            {
                InsertInto(volume.ChangeBlock(directory.Map[0]), key, name, inode, ref directory);
                return true;
            }
            directory.Map[0] = NewIndex(MoveIntoReach(directory.Map[0], ref directory), ref directory);
            directory.Flags |= InodeFlags.Indexed;
        }
        return AddIndexed(ref directory, key, name, inode);
    }

    private bool AddIndexed(ref Inode directory, ulong key, ReadOnlySpan<byte> name, uint inode)
    {
        while (true)
        {
            Path path = Walk(directory.Map[0], key);
            if (path.Leaf == 0)
            {
                NewLeaf(path, ref directory);
            }
            else if (Leaf.HasRoom(volume.Block(path.Leaf), name.Length))
            {
                InsertInto(volume.ChangeBlock(path.Leaf), key, name, inode, ref directory);
                return true;
            }
            else if (!Split(path, key, ref directory))
            {
                return false;
            }
        }
    }

    private static void InsertInto(Span<byte> leaf, ulong key, ReadOnlySpan<byte> name, uint inode, ref Inode directory)
    {
        bool exists = Leaf.Find(leaf, key, name, out int at);
        BfsAssert.That(!exists);
        Leaf.Insert(leaf, at, key, inode, name);
        directory.Entries++;
    }

    private void MoveToBlock(ref Inode directory)
    {
        uint block = NewBlock(ref directory);
        Span<byte> content = directory.ChangeContent();
        content.CopyTo(volume.ChangeBlock(block));
        content.Clear();
        directory.Flags &= ~InodeFlags.Inline;
        directory.Map[0] = block;
    }

    /// <summary>
    /// Before version 5 a directory's only leaf may have been allocated beyond the reach of an index.
    /// </summary>
    private uint MoveIntoReach(uint leaf, ref Inode directory)
    {
        if (volume.Zones.Of(leaf) == 0)
        {
            return leaf;
        }
        uint near = NewBlock(ref directory);
        volume.Block(leaf).CopyTo(volume.ChangeBlock(near));
        FreeBlock(leaf, ref directory);
        return near;
    }

    private uint NewBlock(ref Inode directory)
    {
        uint block = volume.AllocateBlock();
        volume.ChangeBlock(block).Clear();
        directory.Blocks++;
        return block;
    }

    private void FreeBlock(uint block, ref Inode directory)
    {
        volume.FreeBlock(block);
        directory.Blocks--;
    }

    private uint NewIndex(uint everyPointer, ref Inode directory)
    {
        uint block = NewBlock(ref directory);
        ChangePointers(block).Fill(everyPointer);
        return block;
    }

    /// <summary>A leaf for the largest aligned run of empty slots around the wanted one.</summary>
    private void NewLeaf(in Path path, ref Inode directory)
    {
        uint index = path.Blocks[path.Levels - 1];
        ReadOnlySpan<uint> pointers = Pointers(index);
        int size = 1;
        while (size < Slots && !pointers.Slice(path.Slot & ~((size * 2) - 1), size * 2).ContainsAnyExcept(0u))
        {
            size *= 2;
        }
        uint leaf = NewBlock(ref directory);
        ChangePointers(index).Slice(path.Slot & ~(size - 1), size).Fill(leaf);
    }

    private bool Split(in Path path, ulong key, ref Inode directory)
    {
        uint index = path.Blocks[path.Levels - 1];
        (int start, int size) = RunOf(Pointers(index), path.Slot);
        if (size == 1)
        {
            if (path.Levels == MaxLevels)
            {
                return false;
            }
            uint child = NewIndex(path.Leaf, ref directory);
            ChangePointers(index)[path.Slot] = child | IndexMark;
            return true;
        }
        int middle = start + (size / 2);
        ReadOnlySpan<byte> leaf = volume.Block(path.Leaf);
        int boundary = Leaf.FindBoundary(leaf, KeyAt(key, path.Levels - 1, middle), out int below);
        if (below == 0 || below == Leaf.Count(leaf))
        {
            // All names are in one half. The other half gets a leaf when it is needed.
            ChangePointers(index).Slice(below == 0 ? start : middle, size / 2).Clear();
            return true;
        }
        uint upper = NewBlock(ref directory);
        Leaf.Split(volume.ChangeBlock(path.Leaf), boundary, below, volume.ChangeBlock(upper));
        ChangePointers(index).Slice(middle, size / 2).Fill(upper);
        return true;
    }

    /// <summary>The slots that share a slot's leaf.</summary>
    private static (int Start, int Size) RunOf(ReadOnlySpan<uint> pointers, int slot)
    {
        uint leaf = pointers[slot];
        int start = slot;
        int end = slot + 1;
        while (start > 0 && pointers[start - 1] == leaf)
        {
            start--;
        }
        while (end < Slots && pointers[end] == leaf)
        {
            end++;
        }
        BfsAssert.That(BitOperations.IsPow2(end - start));
        return (start, end - start);
    }

    /// <summary>The lowest key of a slot (or, past the last one, of what follows the whole index block).</summary>
    private static ulong KeyAt(ulong key, int level, int slot)
    {
        int shift = ShiftOf(level);
        ulong prefix = key >> (shift + SlotBits) << (shift + SlotBits);
        return prefix + ((ulong)slot << shift);
    }

    /// <summary>Points an existing name at another inode.</summary>
    public void Replace(ref Inode directory, ReadOnlySpan<byte> name, uint inode)
    {
        ulong key = NameHash.KeyOf(name);
        Span<byte> leaf = ChangeLeafFor(ref directory, key);
        bool exists = Leaf.Find(leaf, key, name, out int at);
        BfsAssert.That(exists);
        Leaf.SetInode(leaf, at, inode);
    }

    private Span<byte> ChangeLeafFor(ref Inode directory, ulong key)
    {
        if (directory.IsInline)
        {
            return directory.ChangeContent();
        }
        bool isIndexed = (directory.Flags & InodeFlags.Indexed) != 0;
        return volume.ChangeBlock(isIndexed ? Walk(directory.Map[0], key).Leaf : directory.Map[0]);
    }

    /// <summary>Removes an existing name, and frees blocks that become empty.</summary>
    public void Remove(ref Inode directory, ReadOnlySpan<byte> name)
    {
        ulong key = NameHash.KeyOf(name);
        Span<byte> leaf = ChangeLeafFor(ref directory, key);
        bool exists = Leaf.Find(leaf, key, name, out int at);
        BfsAssert.That(exists);
        Leaf.Remove(leaf, at);
        directory.Entries--;
        if (directory.Entries == 0)
        {
            MakeInline(ref directory);
        }
        else if (Leaf.Count(leaf) == 0)
        {
            FreeLeaf(ref directory, key);
        }
    }

    private void FreeLeaf(ref Inode directory, ulong key)
    {
        Path path = Walk(directory.Map[0], key);
        FreeBlock(path.Leaf, ref directory);
        uint index = path.Blocks[path.Levels - 1];
        (int start, int size) = RunOf(Pointers(index), path.Slot);
        ChangePointers(index).Slice(start, size).Clear();
        for (int level = path.Levels - 1; level > 0 && !Pointers(path.Blocks[level]).ContainsAnyExcept(0u); level--)
        {
            FreeBlock(path.Blocks[level], ref directory);
            ChangePointers(path.Blocks[level - 1])[SlotOf(key, level - 1)] = 0;
        }
    }

    /// <summary>Frees the blocks of an empty directory.</summary>
    public void MakeInline(ref Inode directory)
    {
        if (!directory.IsInline)
        {
            FreeTree(directory.Map[0], (directory.Flags & InodeFlags.Indexed) != 0, 0, ref directory);
            Span<byte> content = directory.ChangeContent();
            content.Clear();
            directory.Flags = (directory.Flags & ~InodeFlags.Indexed) | InodeFlags.Inline;
        }
    }

    private void FreeTree(uint block, bool index, int level, ref Inode directory)
    {
        // A cycle in a damaged index must not overflow the stack.
        BfsAssert.That(level <= MaxLevels);
        uint previous = 0;
        for (int i = 0; index && i < Slots; i++)
        {
            uint pointer = Pointers(block)[i];
            if (pointer != 0 && pointer != previous)
            {
                FreeTree(pointer & ~IndexMark, (pointer & IndexMark) != 0, level + 1, ref directory);
            }
            previous = pointer;
        }
        FreeBlock(block, ref directory);
    }

    /// <summary>Walks the entries with keys from <paramref name="from"/> on, in ascending order.</summary>
    public void Visit<TState>(in Inode directory, ulong from, ref TState state, EntryVisitor<TState> visitor)
        where TState : allows ref struct
    {
        if ((directory.Flags & InodeFlags.Indexed) == 0)
        {
            VisitLeaf(LeafFor(directory, from), from, ref state, visitor);
            return;
        }
        for (ulong key = from; key < EndOfKeys;)
        {
            Path path = Walk(directory.Map[0], key);
            int level = path.Levels - 1;
            ReadOnlySpan<uint> pointers = Pointers(path.Blocks[level]);
            (int start, int size) = path.Leaf == 0
                ? (path.Slot, EmptyFrom(pointers[path.Slot..])) : RunOf(pointers, path.Slot);
            if (path.Leaf != 0 && !VisitLeaf(volume.Block(path.Leaf), key, ref state, visitor))
            {
                return;
            }
            key = KeyAt(key, level, start + size);
        }
    }

    /// <summary>Walks entries for a background step, until its budget is spent.</summary>
    /// <param name="visitor">Takes an entry's inode, and returns the cost of that.</param>
    /// <returns>The key at which to continue; null if no entry is left.</returns>
    public ulong? VisitSome(in Inode directory, ulong from, ref int budget, Func<uint, int> visitor)
    {
        var state = (Visitor: visitor, Left: budget, Next: (ulong?)null);
        Visit(directory, from, ref state, static (ref (Func<uint, int> Visitor, int Left, ulong? Next) s, ulong key,
            uint inode, scoped ReadOnlySpan<byte> _) =>
        {
            if (s.Left <= 0)
            {
                s.Next = key;
                return false;
            }
            s.Left -= s.Visitor(inode);
            return true;
        });
        budget = state.Left;
        return state.Next;
    }

    /// <summary>The number of leading empty slots.</summary>
    private static int EmptyFrom(ReadOnlySpan<uint> pointers) =>
        pointers.IndexOfAnyExcept(0u) is var used and >= 0 ? used : pointers.Length;

    private static bool VisitLeaf<TState>(scoped ReadOnlySpan<byte> leaf, ulong from, ref TState state,
        EntryVisitor<TState> visitor)
        where TState : allows ref struct
    {
        int used = Leaf.Used(leaf);
        for (int at = Leaf.HeaderBytes; at < used; at = Leaf.Next(leaf, at))
        {
            ulong key = Leaf.Key(leaf, at);
            if (key >= from && !visitor(ref state, key, Leaf.Inode(leaf, at), Leaf.Name(leaf, at)))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>
    /// Visits every block of a directory (for checks). Index blocks below the deepest valid level are not read.
    /// </summary>
    public void VisitBlocks(in Inode directory, DirectoryVisitor visitor)
    {
        if (!directory.IsInline)
        {
            VisitTree(directory.Map[0], (directory.Flags & InodeFlags.Indexed) != 0, 0, visitor);
        }
    }

    private void VisitTree(uint block, bool isIndex, int level, DirectoryVisitor visitor)
    {
        bool below = visitor(block, isIndex, level) && isIndex && level < MaxLevels;
        uint previous = 0;
        for (int i = 0; below && i < Slots; i++)
        {
            uint pointer = Pointers(block)[i];
            if (pointer != 0 && pointer != previous)
            {
                VisitTree(BlockOf(pointer), (pointer & IndexMark) != 0, level + 1, visitor);
            }
            previous = pointer;
        }
    }

    /// <summary>The block that a pointer of an index block leads to, be it an index block or a leaf.</summary>
    public static uint BlockOf(uint pointer) => pointer & ~IndexMark;

    private ReadOnlySpan<uint> Pointers(uint block) => MemoryMarshal.Cast<byte, uint>(volume.Block(block));

    private Span<uint> ChangePointers(uint block) => MemoryMarshal.Cast<byte, uint>(volume.ChangeBlock(block));
}
