using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>
/// An open file. A write survives a process crash at once; writes may reach the disk in any order, sector by sector,
/// until <see cref="Sync"/> returns.
/// </summary>
internal interface IStorageFile : IDisposable
{
    long Length { get; }

    void Resize(long bytes);

    /// <summary>Preallocates the file to at least this length.</summary>
    void Reserve(long bytes);

    void Write(long offset, ReadOnlySpan<byte> bytes);

    /// <returns>How many bytes were read; zero at the end of the file.</returns>
    int ReadSome(long offset, Span<byte> bytes);

    /// <summary>Makes content and length durable, but not the name.</summary>
    void Sync();

    /// <summary>Fills the span; throws at the end of the file.</summary>
    void ReadExactly(long offset, Span<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int count = ReadSome(offset, bytes);
            offset += count > 0 ? count : throw new EndOfStreamException($"the file has no byte {offset}");
            bytes = bytes[count..];
        }
    }
}

/// <summary>A file that can return the space of any range.</summary>
internal interface IPunchableFile : IStorageFile
{
    /// <summary>Zeroes a range, by punching a hole where the file system can.</summary>
    void Punch(long offset, long length);

    /// <summary>The first byte at or after an offset that is not in a hole, or -1.</summary>
    long NextData(long from);
}

/// <summary>A sparse, memory-mapped file of the state.</summary>
internal interface ISparseFile : IPunchableFile
{
    /// <summary>Fills the span; throws at the end of the file.</summary>
    void Read(long offset, Span<byte> bytes);

    /// <summary>Whether <see cref="TryNextData"/> may wait for seconds.</summary>
    bool SeekMayBlock => false;

    /// <summary>Finds the next range at or after an offset that is not a hole.</summary>
    bool TryNextData(long from, out long start, out long end);

    /// <summary>Finding the range's end may take a walk over all extents, so a real file overrides this.</summary>
    long IPunchableFile.NextData(long from) => TryNextData(from, out long start, out _) ? start : -1;

    IImageMemory MapImage();

    StoredDigests MapDigests();
}

/// <summary>A copy-on-write mapping of state.image.</summary>
internal interface IImageMemory : IPageMemory
{
    /// <summary>Turns readahead off, after startup.</summary>
    void ExpectRandomAccess();

    /// <summary>Declares that file and memory are zero from this page on.</summary>
    void ExpectHoleFrom(long page);

    /// <summary>
    /// After a save, replaces the private copies that have not been modified since with the file's pages.
    /// </summary>
    /// <param name="saved">The pages that the save wrote.</param>
    /// <param name="modified">The pages that differ from the file.</param>
    /// <param name="isHole">Whether a saved page is all zeros.</param>
    /// <returns>The cost of each step, in pages. Pages may be modified between steps.</returns>
    IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, Func<long, bool> isHole);
}
