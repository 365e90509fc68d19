using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// What a plan has counted, and the bound of the space that follows from it. A restore frees nothing, because the
/// snapshot before it holds all that it removes.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct RestoreCost
{
    /// <summary>An operation checks for its worst case, which is more than it takes.</summary>
    private const int SpareBlocks = 2 * Directory.MaxNewBlocks;

    /// <summary>The blocks on the way to a name: its leaf, and all levels of index blocks.</summary>
    private const int MaxBlocksPerName = 7;

    /// <summary>A directory has its old names, the snapshot's, and longer ones for what is moved aside.</summary>
    private const int MaxGrowth = 4;

    /// <summary>Names within the path: in the present tree, those of them that stay, and new ones.</summary>
    public long PresentNames;
    public long KeptNames;
    public long AddedNames;

    /// <summary>The directories of both trees, and their blocks.</summary>
    public long Directories;
    public long DirectoryBlocks;

    /// <summary>Existing inodes that change, other than by a name that they lose.</summary>
    public long ChangedInodes;
    public long NewInodes;

    /// <summary>The range of the present tree's inode numbers; the lowest is 0 while there is none.</summary>
    public uint LowestInode;
    public uint HighestInode;

    public long XattrBlocks;
    public long ContentBlocks;

    /// <summary>Those of them that are for files with narrow pointers.</summary>
    public long NarrowBlocks;

    /// <summary>The bound of the blocks that must be <see cref="Reach.Near"/>.</summary>
    public readonly long NearBlocks => SpareBlocks + XattrBlocks + Math.Min(AddedNames * Directory.MaxNewBlocks,
        (MaxGrowth * DirectoryBlocks) + Math.Min(AddedNames, Directories));

    private readonly long LostNames => PresentNames - KeptNames;

    public void AddPresentName(uint inode)
    {
        PresentNames++;
        LowestInode = LowestInode == 0 ? inode : Math.Min(LowestInode, inode);
        HighestInode = Math.Max(HighestInode, inode);
    }

    public void AddDirectory(in Inode directory) =>
        (Directories, DirectoryBlocks) = (Directories + 1, DirectoryBlocks + directory.Blocks);

    /// <summary>The pages that a restore may change twice: all but content, and the way to the current block.</summary>
    /// <param name="blocks">The result of <see cref="Blocks"/>.</param>
    public readonly long BlocksToCopyAgain(long blocks) => blocks - ContentBlocks + 1 + BlockMap.MaxIndirect;

    /// <summary>The bound of all blocks.</summary>
    /// <param name="usedInodes">On the drive. New inodes get the lowest free numbers.</param>
    public readonly long Blocks(long usedInodes)
    {
        const int PerPage = VolumeLayout.InodesPerPage;
        long changedNames = LostNames + AddedNames;
        long changedInodes = ChangedInodes + LostNames + Math.Min(changedNames, Directories);
        // Besides the range: its two partial pages, and the directory above the path.
        long inodePages = Math.Min(changedInodes, ((HighestInode - LowestInode) / PerPage) + 3)
            + Math.Min(NewInodes, ((usedInodes + NewInodes) / PerPage) + 1);
        return inodePages + Math.Min(changedNames * MaxBlocksPerName, DirectoryBlocks) + NearBlocks + ContentBlocks;
    }
}
