namespace BfsClient.Fuse;

/// <summary>
/// Bounds of the size that the kernel has cached for a file. It goes on using that size when it discards an attribute
/// reply, so a reply can only widen the bounds.
/// </summary>
/// <param name="Least">The kernel's size is at least this, once the calls in progress have returned.</param>
/// <param name="LeastAtWrite">The same for the size that the next write request was made with.</param>
/// <param name="Most"><see cref="ulong.MaxValue"/> if the file's history is not known.</param>
internal readonly record struct KernelSize(ulong Least, ulong LeastAtWrite, ulong Most)
{
    /// <param name="isSure">The kernel has no inode for the file yet.</param>
    public static KernelSize First(ulong size, bool isSure) => new(size, size, isSure ? size : ulong.MaxValue);

    /// <summary>The kernel may take this size, or keep its own.</summary>
    public KernelSize Offered(ulong size) =>
        new(Math.Min(Least, size), Math.Min(LeastAtWrite, size), Math.Max(Most, size));

    /// <summary>The kernel extends the file to this size, if it has a smaller one.</summary>
    public KernelSize Raised(ulong size) => new(Math.Max(Least, size), LeastAtWrite, Math.Max(Most, size));

    /// <summary>The same by a write. The inode's lock orders it before the next one.</summary>
    public KernelSize Written(ulong end) => Raised(end) with { LeastAtWrite = Math.Max(LeastAtWrite, end) };

    /// <summary>Whether the kernel may have taken a write's offset from its size, as it does to append.</summary>
    public bool MayBeEnd(ulong offset) => Most == ulong.MaxValue || (offset >= LeastAtWrite && offset <= Most);
}
