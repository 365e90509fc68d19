using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>The parameters of a session, and the TTLs of the kernel's caches.</summary>
internal sealed record FuseSessionOptions
{
    /// <summary>The TTL of the kernel's attributes, microseconds.</summary>
    public required long AttributeMicros { get; init; }

    /// <summary>The TTL of the kernel's dentries, microseconds.</summary>
    public required long EntryMicros { get; init; }

    /// <summary>No page caching, appends at the real end.</summary>
    public required bool Strict { get; init; }

    /// <summary>
    /// If false, the first request for an extended attribute gets ENOSYS, and the kernel sends no more.
    /// </summary>
    public bool ExtendedAttributes { get; init; }

    public required int ReadaheadBytes { get; init; }

    internal MountRoot Root { get; init; } = new(FileHandle.Root);

    /// <summary>This machine's date, to compare with the times of files; null if there is none.</summary>
    internal Func<long>? WallNanos { get; init; }

    /// <summary>The size of the kernel's pages, in which it counts the limit of a request.</summary>
    internal int PageBytes { get; init; } = Environment.SystemPageSize;

    /// <summary>The most inodes for which the kernel's cached attributes and pages are tracked.</summary>
    internal int MaxNodes { get; init; } = KernelView.DefaultMaxNodes;

    /// <summary>How many of the kernel's dentries are tracked.</summary>
    internal int MaxDentries { get; init; } = KernelDentries.DefaultMaxEntries;
}
