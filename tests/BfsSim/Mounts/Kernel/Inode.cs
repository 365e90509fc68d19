using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;

namespace BfsSim.Mounts.Kernel;

/// <summary>The groups of attributes that the kernel invalidates separately (fuse_inode.inval_mask).</summary>
[Flags]
internal enum Stale
{
    None = 0,
    Size = 1,
    Rights = 2,
    Times = 4,
    All = Size | Rights | Times,
}

/// <summary>The flags of open(2), with their values on x86.</summary>
[Flags]
internal enum OpenFlags : uint
{
    ReadOnly = 0,
    WriteOnly = 1,
    ReadWrite = 2,
    Create = 0x40,
    Exclusive = 0x80,
    Truncate = 0x200,
    Append = 0x400,
}

/// <summary>A cached inode: struct fuse_inode.</summary>
internal sealed class Inode(ulong node, Scheduler scheduler)
{
    public ulong Node => node;

    public FuseAttr Attributes { get; set; }

    /// <summary>i_size, which writes and short reads move too.</summary>
    public long Size { get; set; }

    public long ValidUntilMicros { get; set; }

    public Stale Stale { get; set; } = Stale.All;

    /// <summary>Attributes that were requested before the connection's counter had this value are discarded.</summary>
    public long Version { get; set; }

    /// <summary>A truncation or an extending write is in flight: all attributes are discarded.</summary>
    public bool IsSizeUnstable { get; set; }

    public ulong Lookups { get; set; }

    /// <summary>Dentries, open files and system calls.</summary>
    public int References { get; set; }

    public bool IsDirectory => (Attributes.Mode & ModeBits.TypeMask) == ModeBits.Directory;

    public bool IsRegular => (Attributes.Mode & ModeBits.TypeMask) == ModeBits.Regular;

    public KernelLock Lock { get; } = new(scheduler);

    /// <summary>Woken when a lookup in it, a writeback or a truncation ends.</summary>
    public WaitQueue Changed { get; } = new(scheduler);

    public SortedDictionary<string, Dentry> Children { get; } = new(StringComparer.Ordinal);

    /// <summary>Names whose first lookup is in flight.</summary>
    public HashSet<string> InLookup { get; } = [];

    /// <summary>Of a directory, its only dentry.</summary>
    public Dentry? Alias { get; set; }

    public SortedDictionary<long, Page> Pages { get; } = [];

    /// <summary>Files with writable maps: dirty pages are written through the first.</summary>
    public List<KernelFile> MappedFiles { get; } = [];

    /// <summary>Indexes of the pages that are being written back.</summary>
    public HashSet<long> Writebacks { get; } = [];

    /// <summary>No writeback may begin (FUSE_NOWRITE).</summary>
    public bool BlocksWritebacks { get; set; }

    /// <summary>Of a writeback, for the next close or msync.</summary>
    public Errno WritebackError { get; set; }
}

/// <summary>A cached name that exists. The relay never lets the kernel cache that one does not.</summary>
internal sealed class Dentry(Inode parent, string name, Inode inode)
{
    public Inode Parent { get; set; } = parent;

    public string Name { get; set; } = name;

    public Inode Inode => inode;

    public long ValidUntilMicros { get; set; }

    public bool IsHashed => Parent.Children.GetValueOrDefault(Name) == this;
}

internal sealed class Page(long index, Scheduler scheduler)
{
    public const int Bytes = 4096;

    public long Index => index;

    public byte[] Data { get; } = new byte[Bytes];

    public KernelLock Lock { get; } = new(scheduler);

    public bool IsUpToDate { get; set; }

    public bool IsDirty { get; set; }

    /// <summary>In a page table: programs use it without the kernel.</summary>
    public bool IsMapped { get; set; }

    /// <summary>No longer in its inode's cache.</summary>
    public bool IsRemoved { get; set; }

    /// <summary>An open without FOPEN_KEEP_CACHE has removed it, or a reply with new attributes.</summary>
    public bool WasDroppedByCall { get; set; }
}

/// <summary>An open file: struct fuse_file.</summary>
internal sealed class KernelFile(Inode inode, OpenFlags flags, FuseOpenOut opened)
{
    public Inode Inode => inode;

    public OpenFlags Flags => flags;

    public ulong Handle => opened.FileHandle;

    public bool BypassesPages => (opened.OpenFlags & FuseConstants.OpenDirectIo) != 0;

    public bool KeepsPages => (opened.OpenFlags & FuseConstants.OpenKeepCache) != 0;

    /// <summary>Its descriptor, and requests in the background: RELEASE is sent after the last.</summary>
    public int References { get; set; } = 1;

    public bool HasUsedFlock { get; set; }

    /// <summary>For the checks: a call dropped the page during its last write, and a reader cached it again.</summary>
    public bool WasWriteOvertaken { get; set; }

    /// <summary>Locks of flock(2) belong to the open file, not to a process.</summary>
    public ulong FlockOwner => (1UL << 63) | Handle;
}
