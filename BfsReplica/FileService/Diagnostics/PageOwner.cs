using System.Globalization;
using System.Text;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>What a page of the replicated state is for.</summary>
internal enum PageKind
{
    /// <summary>No page of the state, or one that the file system does not use.</summary>
    Outside,

    /// <summary>The library's per-client data.</summary>
    ReplyTable,
    Superblock,

    /// <summary>The heads of the orphan lists.</summary>
    OrphanLists,
    InodeBitmap,
    BlockBitmap,
    InodeTable,

    /// <summary>Content of a file or of a symbolic link.</summary>
    FileBlock,

    /// <summary>Pointers to blocks of a file.</summary>
    IndirectBlock,
    DirectoryIndex,
    DirectoryLeaf,
    FreeBlock,

    /// <summary>A block that is marked used though no inode refers to it: its owner was damaged.</summary>
    LostBlock,

    /// <summary>A block of a removed or truncated file that will be freed soon.</summary>
    RemovedBlock,

    /// <summary>Locks and delegations that clients hold on files.</summary>
    Locks,

    /// <summary>Xattrs attributes of a file.</summary>
    ExtendedAttributes,

    /// <summary>Quotas of users and directories, with their usage.</summary>
    Quotas,

    /// <summary>A block that only snapshots contain, or one of their tables.</summary>
    Snapshots,

    /// <summary>Says which chunks a file has, or which of their bytes it has overwritten.</summary>
    ChunkMap,

    /// <summary>The tables of chunks, of the references to them, and of reservations.</summary>
    ChunkTables,
}

/// <summary>An inode that a page holds or belongs to.</summary>
/// <param name="Number">Its number, from 1.</param>
/// <param name="Path">
/// One of its paths, with special characters as <c>\ooo</c> and truncated at the front if very long; null if it has
/// none.
/// </param>
/// <param name="IsDirectory">Whether its mode is a directory's.</param>
/// <param name="IsOpenUnlinked">Whether it has no name because it was unlinked while a mount held it open, or because
/// it is reserved.</param>
/// <param name="IsUnreadable">Whether its fields are invalid.</param>
internal readonly record struct PageInode(uint Number, string? Path, bool IsDirectory, bool IsOpenUnlinked,
    bool IsUnreadable)
{
    /// <summary>For people, like <c>inode 17 (/src/main.c)</c>.</summary>
    public override string ToString()
    {
        string path = Path ?? (IsOpenUnlinked ? "no name" : "unreadable path");
        string text = $"inode {Number.ToString(CultureInfo.InvariantCulture)} ({path})";
        if (IsOpenUnlinked)
        {
            string kind = IsDirectory ? "directory" : "file";
            text = $"open-unlinked {kind} {text}";
        }
        return IsUnreadable ? $"unreadable {text}" : text;
    }
}

/// <summary>What a page belongs to.</summary>
/// <param name="Page">The page number as requested.</param>
/// <param name="Kind">What it is for.</param>
internal sealed record PageOwner(long Page, PageKind Kind)
{
    /// <summary>The most inodes that are listed for a page of the inode table.</summary>
    public const int MaxNamed = 3;

    /// <summary>
    /// The inode that a block belongs to; of a page of the inode table, the first few that are in use.
    /// </summary>
    public IReadOnlyList<PageInode> Inodes { get; init; } = [];

    /// <summary>Inodes in use on a page of the inode table that <see cref="Inodes"/> leaves out.</summary>
    public int MoreInodes { get; init; }

    /// <summary>
    /// Of a file's block, its index from 0 in the file; of an indirect block, the first index below it.
    /// </summary>
    public long? BlockIndex { get; init; }

    /// <summary>The page's content is invalid for its kind.</summary>
    public bool IsUnreadable { get; init; }

    /// <summary>The first of <see cref="Inodes"/>; zero when the page belongs to no inode.</summary>
    public uint Inode => Inodes.Count > 0 ? Inodes[0].Number : 0;

    /// <summary>The path of <see cref="Inode"/>, if it has one that can be read.</summary>
    public string? Path => Inodes.Count > 0 ? Inodes[0].Path : null;

    /// <summary>For people, like <c>block 3 of inode 17 (/src/main.c)</c>.</summary>
    public override string ToString() => IsUnreadable ? "unreadable " + Text() : Text();

    private string Text() => Kind switch
    {
        PageKind.ReplyTable => "reply table",
        PageKind.Superblock => "superblock",
        PageKind.OrphanLists => "lists of open-unlinked files",
        PageKind.InodeBitmap => "bitmap of inodes",
        PageKind.BlockBitmap => "bitmap of blocks",
        PageKind.InodeTable => "inode table: " + InodeTableText(),
        PageKind.FileBlock => string.Create(CultureInfo.InvariantCulture, $"block {BlockIndex} of {Inodes[0]}"),
        PageKind.IndirectBlock => $"indirect block of {Inodes[0]}",
        PageKind.DirectoryIndex => $"directory index of {Inodes[0]}",
        PageKind.DirectoryLeaf => $"directory leaf of {Inodes[0]}",
        PageKind.FreeBlock => "free block",
        PageKind.LostBlock => "owner of a block in use",
        PageKind.RemovedBlock => "block of a file that was removed or made shorter",
        PageKind.Locks => "locks or delegations",
        PageKind.Snapshots => "block of a snapshot",
        PageKind.ChunkMap => $"chunk map of {Inodes[0]}",
        PageKind.ChunkTables => "table of chunks",
        PageKind.Quotas => "limits of users and directories",
        PageKind.ExtendedAttributes => $"extended attributes of {Inodes[0]}",
        _ => "outside the file system",
    };

    private string InodeTableText()
    {
        if (Inodes.Count == 0)
        {
            return "no inode in use";
        }
        var text = new StringBuilder().AppendJoin(", ", Inodes);
        return MoreInodes == 0 ? text.ToString()
            : text.Append(CultureInfo.InvariantCulture, $" and {MoreInodes} more").ToString();
    }
}
