using BfsCore.Storage;

namespace BfsSim.Storage;

/// <summary>A simulated file as a checker reads it, outside any process.</summary>
/// <param name="isDurable">Every unsynced change is lost.</param>
internal sealed class SimFileView(SimFile file, bool isDurable) : IStorageFile
{
    public long Length => file.Length;

    public int ReadSome(long offset, Span<byte> bytes) =>
        isDurable ? file.ReadDurable(offset, bytes) : file.Read(offset, bytes);

    public void Resize(long bytes) => throw new NotSupportedException();

    public void Reserve(long bytes) => throw new NotSupportedException();

    public void Write(long offset, ReadOnlySpan<byte> bytes) => throw new NotSupportedException();

    public void Sync() => throw new NotSupportedException();

    public void Dispose()
    {
    }
}
