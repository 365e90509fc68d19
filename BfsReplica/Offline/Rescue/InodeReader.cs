using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Reads what belongs to an inode, in a volume that may hold anything. It skips what is invalid, and notes why.
/// </summary>
/// <param name="isDamagedAt">Whether the page at an offset of the region fails its digest.</param>
/// <param name="readsRuns">False leaves out where the data of regular files is.</param>
internal sealed class InodeReader(Volume volume, Func<long, bool> isDamagedAt, SavedChunks chunks, Workspace workspace,
    bool readsRuns)
{
    /// <summary>
    /// A stray pointer must not take a block from its owner, so blocks are read again. The bound keeps a small volume
    /// from yielding endless output.
    /// </summary>
    private const int MaxSharedBlocks = 1 << 16;

    /// <summary>Larger directories stay in the order of their keys, which needs no sorting.</summary>
    private const int MaxSortedNames = 1 << 16;

    private readonly Directory _directories = new(volume);
    private readonly LargeSet _read = new(workspace);
    private readonly LargeList<BlockRun> _runs = new(workspace);

    /// <summary>The valid entries of a file's chunk map. Each mask follows its window's reference.</summary>
    private readonly LargeList<(long Index, long Pointer)> _chunkMap = new(workspace);
    private readonly List<string> _problems = [];
    private int _shared;

    public static bool IsValid(in Inode inode) =>
        inode.IsPlausible && (inode.IsDirectory || inode.Size <= BlockMap.MaxBlocks * Volume.BlockBytes);

    public static int MaxLinkBytesOf(in Inode link) => link.IsEncrypted ? EncryptedBlocks.MaxLinkBytes
    : Volume.BlockBytes;

    public static bool IsValid(ulong key, ReadOnlySpan<byte> name) =>
        (Names.Check(name) == Errno.Ok || StoredName.KeyOf(name) != 0) && !Names.IsDots(name)
        && key == NameHash.KeyOf(name);

    /// <exception cref="ArgumentOutOfRangeException">The rest is invalid.</exception>
    public static void ParseXattrs(Volume volume, in Inode inode, List<(byte[], byte[])> xattrs)
    {
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
        for (int at = 0; at < all.Length; at += XattrEntries.BytesAt(all, at))
        {
            xattrs.Add((XattrEntries.NameAt(all, at).ToArray(), XattrEntries.ValueAt(all, at).ToArray()));
        }
    }

    /// <returns>A free inode if the number is invalid, or a snapshot's page cannot be found.</returns>
    public Inode Peek(uint number)
    {
        try
        {
            return number >= 1 && number <= volume.Layout.InodeCount ? volume.GetInode(number) : default;
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return default;
        }
    }

    /// <summary>The problems since the last call; null if there were none.</summary>
    public string? TakeProblems()
    {
        string? all = _problems.Count == 0 ? null : string.Join("; ", _problems);
        _problems.Clear();
        return all;
    }

    /// <returns>Null if nothing can be made of it.</returns>
    public DriveEntry? Read(byte[] path, uint number)
    {
        Inode inode = Peek(number);
        if (!IsValid(inode))
        {
            Note($"left out: inode {number} is free or invalid");
            return null;
        }
        if (isDamagedAt(volume.InodeAt(number)))
        {
            Note("its inode is on a damaged page");
        }
        var entry = new DriveEntry(path, inode) { Xattrs = ReadXattrs(inode) };
        if (!inode.IsRegular && !inode.IsSymlink)
        {
            return entry;
        }
        entry = inode.IsInline ? entry with { Content = inode.Content[..(int)inode.Size].ToArray() }
            : entry with { Runs = ReadRuns(inode), Chunks = inode.HasChunks ? ReadChunks(inode) : [] };
        return inode.IsSymlink ? WithTarget(entry) : entry;
    }

    /// <summary>Pushes a directory's names, sorted: each is a single path component, and occurs once.</summary>
    public void List(in Inode directory, NameStack names)
    {
        long first = names.Count;
        bool isByKey = directory.Entries > MaxSortedNames;
        if (directory.IsInline)
        {
            ReadLeaf(directory.Content, names, isByKey);
        }
        HashSet<long> own = [];
        _directories.VisitBlocks(directory, (block, isIndex, _) =>
        {
            bool isValid = TryUse(block, own, "its list of names");
            if (isValid && !isIndex)
            {
                ReadLeaf(volume.Block(block), names, isByKey);
            }
            return isValid;
        });
        long found = names.Count - first;
        // A symbolic link and a directory of one name would let an extraction write anywhere.
        names.SortUnique(first);
        long unique = names.Count - first;
        if (unique != directory.Entries || unique != found)
        {
            Note($"it should have {directory.Entries} names, and {unique} different ones were found");
        }
    }

    private void ReadLeaf(ReadOnlySpan<byte> leaf, NameStack names, bool isByKey)
    {
        for (int at = Leaf.HeaderBytes; Leaf.HasEntry(leaf, at); at = Leaf.Next(leaf, at))
        {
            ulong key = Leaf.Key(leaf, at);
            if (IsValid(key, Leaf.Name(leaf, at)))
            {
                names.Push(isByKey ? key : 0, Leaf.Name(leaf, at), Leaf.Inode(leaf, at));
            }
            else
            {
                Note("invalid names were left out");
            }
        }
    }

    private IEnumerable<BlockRun> ReadRuns(in Inode inode)
    {
        _runs.Truncate(0);
        bool keepsRuns = readsRuns || inode.IsSymlink;
        HashSet<long> indirect = [];
        long end = ((long)inode.Size + Volume.BlockBytes - 1) / Volume.BlockBytes;
        volume.MapOf(inode.Flags).Visit(inode.Map, (block, levels, index) =>
        {
            if (index >= end || !TryUse(block, levels > 0 ? indirect : null, levels > 0 ? "its block map" : "its data"))
            {
                return false;
            }
            if (levels == 0 && keepsRuns)
            {
                AddToRuns(index, block);
            }
            return true;
        });
        return _runs.Items;
    }

    private void AddToRuns(long index, long block)
    {
        if (_runs.Count > 0 && _runs[_runs.Count - 1] is var last && index == last.Index + last.Count
            && block == last.Block + last.Count)
        {
            _runs[_runs.Count - 1] = last with { Count = last.Count + 1 };
        }
        else
        {
            _runs.Add(new BlockRun(index, block, 1));
        }
    }

    private IEnumerable<DriveChunk> ReadChunks(in Inode inode)
    {
        _chunkMap.Truncate(0);
        HashSet<long> indirect = [];
        (long size, long lastWindow) = ((long)inode.Size, -1);
        volume.MapOf(InodeFlags.Wide).Visit(inode.ChunkMap, (pointer, levels, index) =>
        {
            (long window, long place) = Math.DivRem(index, ChunkWindows.IndexesPerWindow);
            if (window * ChunkWindows.WindowBytes >= size)
            {
                return false;
            }
            if (levels > 0)
            {
                return TryUse(pointer, indirect, "its map of chunks");
            }
            if (place == 0 ? TryUseChunk(pointer) : window == lastWindow && TryUse(pointer, null, "its data"))
            {
                lastWindow = window;
                if (readsRuns)
                {
                    _chunkMap.Add((index, pointer));
                }
            }
            return false;
        });
        return ChunksOfMap(size);
    }

    private IEnumerable<DriveChunk> ChunksOfMap(long size)
    {
        for (long next = 0; next < _chunkMap.Count;)
        {
            (long first, long pointer) = _chunkMap[next++];
            SavedReference reference = chunks.Resolve(pointer)!.Value;
            long offset = first / ChunkWindows.IndexesPerWindow * ChunkWindows.WindowBytes;
            var chunk = new DriveChunk(offset, reference.Chunk, (int)Math.Min(reference.Bytes, size - offset));
            for (; next < _chunkMap.Count && _chunkMap[next].Index < first + ChunkWindows.IndexesPerWindow; next++)
            {
                chunk.Masks[_chunkMap[next].Index - first - 1] = _chunkMap[next].Pointer;
            }
            yield return chunk;
        }
    }

    private bool TryUseChunk(long reference)
    {
        if (chunks.Resolve(reference) is not { } found)
        {
            Note("parts are missing: it has invalid references to chunks");
            return false;
        }
        if (found.Problem is { } problem)
        {
            Note(problem);
        }
        return true;
    }

    private DriveEntry? WithTarget(DriveEntry link)
    {
        byte[] target = link.Content ?? ReadLongTarget(link.Inode);
        if (target.Length == 0 || target.Contains((byte)0))
        {
            Note("left out: the link's target is invalid");
            return null;
        }
        return link with { Content = target, Runs = [] };
    }

    /// <returns>Empty if it is too long, or lacks a block.</returns>
    private byte[] ReadLongTarget(in Inode link)
    {
        if (link.Size > (ulong)MaxLinkBytesOf(link))
        {
            return [];
        }
        List<byte> target = [];
        foreach (BlockRun run in _runs.Items)
        {
            for (long block = run.Block; block < run.Block + run.Count; block++)
            {
                target.AddRange(volume.Block(block));
            }
        }
        return target.Count < (int)link.Size ? [] : [.. target[..(int)link.Size]];
    }

    private List<(byte[], byte[])> ReadXattrs(in Inode inode)
    {
        List<(byte[], byte[])> xattrs = [];
        if (!inode.HasXattrs || !TryUse(inode.XattrBlock, null, "its block of extended attributes"))
        {
            return xattrs;
        }
        try
        {
            ParseXattrs(volume, inode, xattrs);
        }
        catch (ArgumentOutOfRangeException)
        {
            Note("its extended attributes are invalid");
        }
        return xattrs;
    }

    /// <param name="own">The inode's blocks of pointers so far, among which a repetition is a cycle.</param>
    private bool TryUse(long block, HashSet<long>? own, string role)
    {
        if (!volume.Layout.HasBlock(block) || own?.Add(block) == false)
        {
            Note("parts are missing: it has invalid block numbers");
            return false;
        }
        if (!CanFind(block))
        {
            Note("parts are missing: the snapshots' table does not lead to them");
            return false;
        }
        if (isDamagedAt(volume.OffsetOf(block)))
        {
            Note($"{role} is damaged");
        }
        if (!_read.Add(block))
        {
            Note("it has blocks that are used twice");
            _shared = Math.Min(_shared + 1, MaxSharedBlocks);
            return _shared < MaxSharedBlocks;
        }
        return true;
    }

    private bool CanFind(long block)
    {
        try
        {
            return !volume.Block(block).IsEmpty;
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return false;
        }
    }

    private void Note(string problem)
    {
        if (!_problems.Contains(problem))
        {
            _problems.Add(problem);
        }
    }
}
