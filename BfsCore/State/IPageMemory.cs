namespace BfsCore.State;

/// <summary>A state's memory that is backed by an image on disk. Disposing releases the memory.</summary>
internal unsafe interface IPageMemory : IDisposable
{
    byte* Memory { get; }

    /// <summary>A page is about to be modified for the first time since a checkpoint.</summary>
    /// <param name="modified">The dirty pages.</param>
    /// <param name="saving">The pages that the save in progress writes.</param>
    void BeforeModifying(long page, PageSet modified, PageSet saving);

    /// <summary>Whether an unmodified page's memory is a mapping of the file, and so changes with it.</summary>
    bool ShowsFile(long page);

    /// <summary>
    /// Reads pages from the file; thread-safe, and possible after the memory is released. Touching the memory of an
    /// unreadable page would crash the process.
    /// </summary>
    /// <returns>Whether all of them could be read.</returns>
    bool TryRead(long firstPage, Span<byte> content);

    /// <summary>Which of at most 64 pages are in memory, one bit for each. It costs a system call.</summary>
    ulong FindResident(long firstPage, int count) => ulong.MaxValue;

    /// <summary>A family is about to be accessed, perhaps for the first time.</summary>
    /// <inheritdoc cref="BeforeModifying"/>
    void BeforeUsing(long firstPage, PageSet modified, PageSet saving) { }

    /// <summary>
    /// One bit for each of at most 64 pages whose memory is no longer the file's, whoever has written to it.
    /// </summary>
    ulong FindPrivate(long firstPage, int count) => 0;

    /// <summary>Replaces an unreadable page by zeros, in memory only.</summary>
    void ReplaceUnreadable(long page);

    /// <summary>These pages are not used again, so their memory may be released before the rest.</summary>
    void Release(long firstPage, long count) { }
}

/// <summary>Digests that are mapped from disk; see <see cref="TreeLayout"/>.</summary>
internal unsafe interface IDigestMemory : IDisposable
{
    byte* Memory { get; }

    /// <summary>
    /// Reads digests that were not modified since the start; throws <see cref="IOException"/> on a disk error.
    /// </summary>
    void Read(long offset, Span<byte> digests);

    /// <summary>Whether the digest at an offset is in memory. It costs a system call.</summary>
    bool IsResident(long offset) => true;

    /// <summary>
    /// Brings the digest at an offset into the page cache, and ignores errors; thread-safe, and possible after the
    /// memory is released.
    /// </summary>
    void Prefetch(long offset) { }

    /// <summary>The digests on disk are damaged: returns the exception that ends the process.</summary>
    IOException Reject();
}
