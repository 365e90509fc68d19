namespace BfsReplica.Offline;

/// <summary>Tells a writer whether a disk keeps a margin of free space, which other programs use too.</summary>
/// <param name="path">Anything on that disk.</param>
internal sealed class DiskMargin(string path, long marginBytes)
{
    /// <summary>For a disk that a replica may use.</summary>
    public const long ReplicaBytes = 512L << 20;

    private const int ChecksPerMargin = 16;

    private long _uncheckedBytes;

    public long Bytes => marginBytes;

    /// <summary>Practically unlimited if the file system does not report its size.</summary>
    public long FreeBytes => new DriveInfo(path) is { TotalSize: > 0 } disk ? disk.AvailableFreeSpace : long.MaxValue;

    public bool HasRoomFor(long bytes) => FreeBytes - marginBytes >= bytes;

    /// <summary>Call with each write; only some calls ask the disk.</summary>
    public bool IsKeptAfter(int writtenBytes)
    {
        _uncheckedBytes += writtenBytes;
        if (_uncheckedBytes < marginBytes / ChecksPerMargin)
        {
            return true;
        }
        _uncheckedBytes = 0;
        return HasRoomFor(0);
    }
}
