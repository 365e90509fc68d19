using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// An open file. Writes outlive the process at once; they may reach the disk in any order, sector by sector, until
/// <see cref="Sync"/> returns.
/// </summary>
internal interface IStorageFile : IDisposable
{
    long Length { get; }

    void Resize(long bytes);

    /// <summary>Gives the file at least so many bytes, with their blocks.</summary>
    void Reserve(long bytes);

    void Write(long offset, ReadOnlySpan<byte> bytes);

    /// <returns>How many bytes were read; zero at the end of the file.</returns>
    int ReadSome(long offset, Span<byte> bytes);

    /// <summary>Makes content and length durable, but not the name.</summary>
    void Sync();
}

/// <summary>A file of the state, which has holes and is mapped into memory.</summary>
internal interface ISparseFile : IStorageFile
{
    /// <summary>Fills the span; where the file has ended, it cannot be read.</summary>
    void Read(long offset, Span<byte> bytes);

    /// <summary>Makes a range read as zeros, without space on disk where that is possible.</summary>
    void Punch(long offset, long length);

    /// <summary>The next range from an offset on that may hold something else than zeros.</summary>
    bool TryNextData(long from, out long start, out long end);

    IImageMemory MapImage();

    StoredDigests MapDigests();
}

/// <summary>state.image as memory whose changes do not reach the file.</summary>
internal interface IImageMemory : IPageMemory
{
    /// <summary>The start is over: nothing is to be read ahead from now on.</summary>
    void ExpectRandomAccess();

    /// <summary>The file and the memory are zero from a page on.</summary>
    void ExpectHoleFrom(long page);

    /// <summary>After a save, the file's pages replace the private copies that were not modified since.</summary>
    /// <param name="saved">What the save changed in the file.</param>
    /// <param name="modified">What differs from the file.</param>
    /// <param name="isHole">Whether a page that is as saved is one of zeros.</param>
    /// <returns>
    /// After each piece of the work how long it took, in pages: between them pages may be modified.
    /// </returns>
    IEnumerable<int> ShowFile(PageSet saved, PageSet modified, Func<long, bool> isHole);
}
