namespace BfsCore.Hosting.Storage;

/// <summary>The files of a state that are written in place.</summary>
internal enum StatePart
{
    Image,
    Journal,

    /// <summary>The partition tree of what the image holds.</summary>
    Digests,
}

/// <summary>
/// The operations on disk that saving a state is made of, so that a test can stop at every one of them. Writes may
/// reach the disk in any order until <see cref="Sync"/> returns. All throw <see cref="IOException"/>.
/// </summary>
internal interface IStateDisk : IDisposable
{
    /// <summary>Bytes; zero for a file that was not there.</summary>
    long Length(StatePart part);

    void Resize(StatePart part, long bytes);

    /// <summary>
    /// Gives a file at least so many bytes, with their blocks. Where the file system cannot do that nothing happens.
    /// </summary>
    void Reserve(StatePart part, long bytes);

    void Write(StatePart part, long offset, ReadOnlySpan<byte> bytes);

    /// <summary>Fills the span; where the file has ended, it cannot be read.</summary>
    void Read(StatePart part, long offset, Span<byte> bytes);

    /// <summary>Makes a range read as zeros, without space on disk where that is possible.</summary>
    void Punch(StatePart part, long offset, long length);

    void Sync(StatePart part);

    /// <summary>The next range from an offset on that may hold something else than zeros.</summary>
    bool TryNextData(StatePart part, long from, out long start, out long end);

    /// <summary>The description of the image; empty when there is none.</summary>
    byte[] ReadMeta();

    /// <summary>Replaces the description atomically and durably.</summary>
    void ReplaceMeta(ReadOnlySpan<byte> meta);

    /// <summary>The image as memory whose changes do not reach the file.</summary>
    IImageMemory MapImage();

    /// <summary>The same of the digests.</summary>
    StoredDigests MapDigests();
}
