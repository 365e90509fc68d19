using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using static BfsReplica.Offline.Rescue.SnapshotTally;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Adds a snapshot's inodes to a tally, or removes them. It is at least as strict as a <see cref="DriveWalk"/>, and
/// skips the content of the lowest indirect blocks and of the leaves that the other snapshot has in the same role.
/// </summary>
/// <param name="other">The snapshot that is removed while this one is added, or the reverse; null if none is.</param>
/// <param name="sign">1 adds, and -1 removes.</param>
internal sealed class InodeCounter(SnapshotTally tally, Volume view, Volume? other, int sign)
{
    private const uint Root = 1;

    /// <summary>
    /// Where a block is read from, and its role: an indirect block's index in the file, its complement in a chunk
    /// map, or where the leaf before a leaf is read from, since their names must be in order.
    /// </summary>
    private readonly record struct Piece(long Offset, long Role);

    /// <summary>Counts the inodes on the page that begins with a number.</summary>
    public void CountPage(uint first)
    {
        long offset = view.InodeAt(first);
        if (offset == 0)
        {
            // The snapshot has no inode here.
            Require(first > Root);
            return;
        }
        tally.CountPage(offset, sign);
        for (uint number = Math.Max(Root, first); number < first + VolumeLayout.InodesPerPage; number++)
        {
            ref readonly Inode inode = ref view.GetInode(number);
            Require(number != Root || inode.IsDirectory);
            if (inode.Nlink > 0)
            {
                Count(number, inode);
            }
        }
    }

    private void Count(uint number, in Inode inode)
    {
        Require(number <= view.LastInode && InodeReader.IsValid(inode));
        if (number != Root)
        {
            tally.CountNames(number, -sign * (inode.IsDirectory ? 1L : inode.Nlink));
        }
        if (inode.HasXattrs)
        {
            tally.CountBlock(view, inode.XattrBlock, isParsed: true, sign);
            InodeReader.ParseXattrs(view, inode, []);
        }
        if (inode.IsDirectory)
        {
            CountDirectory(number, inode);
        }
        else if (inode.IsRegular && !inode.IsInline)
        {
            HashSet<Piece> shared = PiecesOfOther(number, inode);
            CountMap(inode, shared);
            CountChunks(inode, shared);
        }
        else if (inode.IsSymlink)
        {
            CountLink(inode);
        }
    }

    private void CountLink(in Inode inode)
    {
        Require(inode.Size > 0 && inode.Size <= (ulong)InodeReader.MaxLinkBytesOf(inode));
        int size = (int)Math.Min(inode.Size, (ulong)InodeReader.MaxLinkBytesOf(inode));
        if (inode.IsInline)
        {
            Require(size <= inode.Content.Length && !inode.Content[..size].Contains((byte)0));
            return;
        }
        for (int at = 0; at < size; at += Volume.BlockBytes)
        {
            long block = view.MapOf(inode.Flags).Find(inode, at / Volume.BlockBytes);
            tally.CountBlock(view, block, isParsed: true, sign);
            Require(!view.Block(block)[..Math.Min(Volume.BlockBytes, size - at)].Contains((byte)0));
        }
    }

    private void CountMap(in Inode inode, HashSet<Piece> shared) =>
        view.MapOf(inode.Flags).Visit(inode.Map, (block, levels, index) =>
        {
            tally.CountBlock(view, block, isParsed: levels > 0, sign);
            return levels != 1 || !shared.Contains(new Piece(view.OffsetOf(block), index));
        });

    private void CountChunks(in Inode inode, HashSet<Piece> shared) =>
        view.MapOf(InodeFlags.Wide).Visit(inode.ChunkMap, (pointer, levels, index) =>
        {
            if (levels == 0 && index % ChunkWindows.IndexesPerWindow == 0)
            {
                tally.CountChunk(pointer, sign);
                return false;
            }
            tally.CountBlock(view, pointer, isParsed: levels > 0, sign);
            return levels != 1 || !shared.Contains(new Piece(view.OffsetOf(pointer), ~index));
        });

    private void CountDirectory(uint number, in Inode inode)
    {
        long names = inode.IsInline ? CountNames(inode.Content, after: null) : 0;
        HashSet<Piece> shared = PiecesOfOther(number, inode);
        uint previous = 0;
        new Directory(view).VisitBlocks(inode, (block, isIndex, _) =>
        {
            tally.CountBlock(view, block, isParsed: true, sign);
            if (isIndex)
            {
                return true;
            }
            ReadOnlySpan<byte> leaf = view.Block(block);
            Require(Leaf.Count(leaf) > 0);
            if (shared.Contains(PieceOfLeaf(view, block, previous)))
            {
                names += Leaf.Count(leaf);
            }
            else
            {
                names += CountNames(leaf, previous == 0 ? null : LastKey(view.Block(previous)));
            }
            previous = block;
            return false;
        });
        Require(names == inode.Entries);
    }

    /// <param name="after">The last key of the leaf before. Names in order are all different.</param>
    private int CountNames(ReadOnlySpan<byte> leaf, ulong? after)
    {
        int count = 0;
        ReadOnlySpan<byte> lastName = [];
        for (int at = Leaf.HeaderBytes; Leaf.HasEntry(leaf, at); at = Leaf.Next(leaf, at), count++)
        {
            ulong key = Leaf.Key(leaf, at);
            ReadOnlySpan<byte> name = Leaf.Name(leaf, at);
            bool followsEqualKey = key == after && count > 0 && name.SequenceCompareTo(lastName) > 0;
            Require((after is null || key > after || followsEqualKey) && InodeReader.IsValid(key, name));
            Require(Leaf.Inode(leaf, at) <= view.LastInode);
            tally.CountNames(Leaf.Inode(leaf, at), sign);
            after = key;
            lastName = name;
        }
        Require(count == Leaf.Count(leaf));
        return count;
    }

    private static ulong LastKey(ReadOnlySpan<byte> leaf)
    {
        ulong key = 0;
        for (int at = Leaf.HeaderBytes; Leaf.HasEntry(leaf, at); at = Leaf.Next(leaf, at))
        {
            key = Leaf.Key(leaf, at);
        }
        return key;
    }

    private static Piece PieceOfLeaf(Volume volume, uint block, uint previous) =>
        new(volume.OffsetOf(block), previous == 0 ? 0 : volume.OffsetOf(previous));

    /// <summary>The pieces that the inode has in the other snapshot, if it is of the same kind there.</summary>
    private HashSet<Piece> PiecesOfOther(uint number, in Inode inode)
    {
        HashSet<Piece> pieces = [];
        Inode theirs = other?.GetInode(number) ?? default;
        if (theirs.Nlink == 0 || theirs.IsInline || inode.IsInline)
        {
            return pieces;
        }
        HashSet<long> seen = [];
        uint previous = 0;
        if (inode.IsDirectory && theirs.IsDirectory)
        {
            new Directory(other!).VisitBlocks(theirs, (block, isIndex, _) =>
            {
                Visit(block);
                if (!isIndex)
                {
                    pieces.Add(PieceOfLeaf(other!, block, previous));
                    previous = block;
                }
                return true;
            });
        }
        else if (inode.IsRegular && theirs.IsRegular)
        {
            if (other!.MapOf(theirs.Flags).Reach == view.MapOf(inode.Flags).Reach)
            {
                other.MapOf(theirs.Flags).Visit(theirs.Map, Add);
            }
            other.MapOf(InodeFlags.Wide).Visit(theirs.ChunkMap,
                (block, levels, index) => levels > 0 && Add(block, levels, ~index));
        }
        return pieces;

        bool Add(long block, int levels, long role)
        {
            Visit(block);
            if (levels == 1)
            {
                pieces.Add(new Piece(other!.OffsetOf(block), role));
            }
            return levels > 1;
        }

        // The other snapshot may not be checked yet, and a cycle in it must end.
        void Visit(long block)
        {
            bool isNew = seen.Add(block);
            Require(isNew && view.Layout.HasBlock(block));
        }
    }
}
