namespace BfsClient.Mount.Fuse;

/// <summary>
/// Bounds on the size that the kernel has cached for a file. The kernel keeps its size when it discards an attribute
/// reply, so a reply can only widen the bounds.
/// </summary>
/// <param name="Min">The kernel's size is at least this, once the calls in progress have returned.</param>
/// <param name="MinAtWrite">A lower bound on the kernel's size when it makes the next write request.</param>
/// <param name="Max">An upper bound; <see cref="ulong.MaxValue"/> if the file's history is not known.</param>
/// <param name="Latest">The size that the kernel was last given.</param>
/// <param name="Growths">How often Latest has risen. <see cref="Max"/> cannot show growth after a truncation.</param>
internal readonly record struct KernelSize(ulong Min, ulong MinAtWrite, ulong Max, ulong Latest, long Growths)
{
    /// <param name="isExact">The kernel has no inode for the file yet.</param>
    public static KernelSize First(ulong size, bool isExact) =>
        new(isExact ? size : 0, size, isExact ? size : ulong.MaxValue, size, Growths: 0);

    /// <summary>The kernel may take this size, or keep its own.</summary>
    public KernelSize Offered(ulong size) =>
        new(Math.Min(Min, size), Math.Min(MinAtWrite, size), Math.Max(Max, size), size, GrowthsWith(size));

    /// <summary>
    /// Like <see cref="Offered"/>, for the end of a short read. That proves no growth, as the read may begin past the
    /// end.
    /// </summary>
    public KernelSize EndedAt(ulong end) => Offered(end) with { Latest = Math.Min(Latest, end), Growths = Growths };

    /// <summary>The kernel extends the file to this size, if it has a smaller one.</summary>
    public KernelSize Raised(ulong size) =>
        new(Math.Max(Min, size), MinAtWrite, Math.Max(Max, size), Math.Max(Latest, size), GrowthsWith(size));

    /// <summary>
    /// A write extends the file to this size. The inode's lock makes the kernel apply that before the next write.
    /// </summary>
    public KernelSize Written(ulong end) => Raised(end) with { MinAtWrite = Math.Max(MinAtWrite, end) };

    /// <summary>Whether the kernel may have taken a write's offset from its size, as it does to append.</summary>
    public bool MayBeEnd(ulong offset) => Max == ulong.MaxValue || (offset >= MinAtWrite && offset <= Max);

    /// <summary>Whether the kernel is known to have been given a greater size.</summary>
    public bool HasExceeded(ulong end) => end < (Max == ulong.MaxValue ? Latest : Max);

    public bool MayHaveGrownBeyond(ulong end, in KernelSize since) => Growths != since.Growths && end < Max;

    private long GrowthsWith(ulong size) => size > Latest ? Growths + 1 : Growths;
}
