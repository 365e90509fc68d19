using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using BfsReplica.Snfsd;
using Directory = BfsReplica.Snfsd.Directory;

namespace BfsReplica.Rescue;

/// <summary>
/// Reads what belongs to an inode, in a volume that may hold anything. It skips what is invalid, and notes why.
/// </summary>
/// <param name="isDamagedAt">Whether the page at an offset of the region fails its digest.</param>
internal sealed class InodeReader(Volume volume, Func<long, bool> isDamagedAt) : IDisposable
{
    private const int MaxLinkBytes = Volume.BlockBytes;

    /// <summary>
    /// A stray pointer must not take a block from its owner, so blocks are read again. The bound keeps a small volume
    /// from yielding endless output.
    /// </summary>
    private const int MaxSharedBlocks = 1 << 16;

    private readonly Directory _directories = new(volume);
    private readonly PageSet _read = new(volume.Layout.BlockCount + 1);
    private readonly List<string> _problems = [];
    private int _shared;

    /// <summary>What the service's own code throws if a snapshot's tables lead nowhere.</summary>
    public static bool IsOfInvalidStructure(Exception e) =>
        e is BfsAssertException or ArgumentException or IndexOutOfRangeException or OverflowException;

    /// <returns>A free inode if the number is invalid, or a snapshot's page cannot be found.</returns>
    public Inode Peek(uint number)
    {
        try
        {
            return number >= 1 && number <= volume.Layout.InodeCount ? volume.GetInode(number) : default;
        }
        catch (Exception e) when (IsOfInvalidStructure(e))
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
        if (Peek(number) is not { IsPlausible: true } inode
            || (!inode.IsDirectory && inode.Size > BlockMap.MaxBlocks * Volume.BlockBytes))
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
            : entry with { Runs = ReadRuns(inode) };
        return inode.IsSymlink ? WithTarget(entry) : entry;
    }

    /// <summary>A directory's names, sorted: each is a single path component, and occurs once.</summary>
    public List<(byte[] Name, uint Inode)> List(in Inode directory)
    {
        List<(byte[] Name, uint Inode)> names = [];
        if (directory.IsInline)
        {
            ReadLeaf(directory.Content, names);
        }
        HashSet<long> own = [];
        _directories.VisitBlocks(directory, (block, isIndex, _) =>
        {
            bool isValid = TryUse(block, own, "its list of names");
            if (isValid && !isIndex)
            {
                ReadLeaf(volume.Block(block), names);
            }
            return isValid;
        });
        names.Sort((a, b) => a.Name.AsSpan().SequenceCompareTo(b.Name));
        // A symbolic link and a directory of one name would let an extraction write anywhere.
        List<(byte[] Name, uint Inode)> unique =
            [.. names.Where((entry, i) => i == 0 || !entry.Name.AsSpan().SequenceEqual(names[i - 1].Name))];
        if (unique.Count != directory.Entries || unique.Count != names.Count)
        {
            Note($"it should have {directory.Entries} names, and {unique.Count} different ones were found");
        }
        return unique;
    }

    public void Dispose() => _read.Dispose();

    private void ReadLeaf(ReadOnlySpan<byte> leaf, List<(byte[], uint)> names)
    {
        for (int at = Leaf.HeaderBytes; Leaf.HasEntry(leaf, at); at = Leaf.Next(leaf, at))
        {
            ReadOnlySpan<byte> name = Leaf.Name(leaf, at);
            if (Names.Check(name) == Errno.Ok && !Names.IsDots(name)
                && Leaf.Key(leaf, at) == NameHash.KeyOf(name))
            {
                names.Add((name.ToArray(), Leaf.Inode(leaf, at)));
            }
            else
            {
                Note("invalid names were left out");
            }
        }
    }

    private List<BlockRun> ReadRuns(in Inode inode)
    {
        List<BlockRun> runs = [];
        HashSet<long> indirect = [];
        long end = ((long)inode.Size + Volume.BlockBytes - 1) / Volume.BlockBytes;
        volume.MapOf(inode.Flags).Visit(inode.Map, (block, levels, index) =>
        {
            if (index >= end || !TryUse(block, levels > 0 ? indirect : null, levels > 0 ? "its block map" : "its data"))
            {
                return false;
            }
            if (levels == 0 && runs is [.., var last] && index == last.Index + last.Count
                && block == last.Block + last.Count)
            {
                runs[^1] = last with { Count = last.Count + 1 };
            }
            else if (levels == 0)
            {
                runs.Add(new BlockRun(index, block, 1));
            }
            return true;
        });
        return runs;
    }

    private DriveEntry? WithTarget(DriveEntry link)
    {
        byte[] target = link.Content ?? (link is { Inode.Size: <= MaxLinkBytes, Runs: [var only] }
            ? volume.Block(only.Block)[..(int)link.Inode.Size].ToArray() : []);
        if (target.Length == 0 || target.Contains((byte)0))
        {
            Note("left out: the link's target is invalid");
            return null;
        }
        return link with { Content = target, Runs = [] };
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
            ReadOnlySpan<byte> all = XattrEntries.Of(volume, inode);
            for (int at = 0; at < all.Length; at += XattrEntries.BytesAt(all, at))
            {
                xattrs.Add((XattrEntries.NameAt(all, at).ToArray(), XattrEntries.ValueAt(all, at).ToArray()));
            }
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
        if (_read.Contains(block))
        {
            Note("it has blocks that are used twice");
            _shared = Math.Min(_shared + 1, MaxSharedBlocks);
            return _shared < MaxSharedBlocks;
        }
        _read.Add(block);
        return true;
    }

    private bool CanFind(long block)
    {
        try
        {
            return !volume.Block(block).IsEmpty;
        }
        catch (Exception e) when (IsOfInvalidStructure(e))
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
