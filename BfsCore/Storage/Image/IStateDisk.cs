namespace BfsCore.Storage.Image;

/// <summary>The state's files that are updated in place.</summary>
internal enum StatePart
{
    Image,
    Journal,

    /// <summary>The partition tree of the image.</summary>
    Digests,
}

/// <summary>
/// The disk operations that make up a save, so that a test can crash at each of them. Writes may reach the disk in any
/// order until <see cref="Sync"/> returns. All methods throw <see cref="IOException"/>.
/// </summary>
internal interface IStateDisk : IDisposable
{
    /// <summary>In bytes; zero for a new file.</summary>
    long Length(StatePart part);

    void Resize(StatePart part, long bytes);

    /// <summary>
    /// Preallocates the file to at least this length. Does nothing where the file system cannot preallocate.
    /// </summary>
    void Reserve(StatePart part, long bytes);

    void Write(StatePart part, long offset, ReadOnlySpan<byte> bytes);

    /// <summary>Fills the span; throws at the end of the file.</summary>
    void Read(StatePart part, long offset, Span<byte> bytes);

    /// <summary>Zeroes a range, by punching a hole where the file system can.</summary>
    void Punch(StatePart part, long offset, long length);

    void Sync(StatePart part);

    /// <summary>Whether <see cref="TryNextData"/> may wait for seconds, so that the engine must not call it.</summary>
    bool SeekMayBlock => false;

    /// <summary>Finds the next range at or after an offset that is not a hole.</summary>
    bool TryNextData(StatePart part, long from, out long start, out long end);

    /// <inheritdoc cref="IPunchableFile.NextData"/>
    long NextData(StatePart part, long from) => TryNextData(part, from, out long start, out _) ? start : -1;

    /// <summary>The content of state.meta; empty if the file is missing, and zeros if it is unreadable.</summary>
    byte[] ReadMeta();

    /// <summary>Replaces state.meta atomically and durably.</summary>
    void ReplaceMeta(ReadOnlySpan<byte> meta);

    /// <summary>Maps the image copy-on-write.</summary>
    IImageMemory MapImage();

    /// <summary>Maps the digests copy-on-write.</summary>
    StoredDigests MapDigests();
}
