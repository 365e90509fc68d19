using BfsClient.Cache;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// An inode that is open here or has writes under way. Others need no memory: the handle is in the kernel's node
/// identifier.
/// </summary>
/// <param name="cached">What is known of it.</param>
internal sealed class OpenInode(CachedInode cached)
{
    private const uint SetIdBits = ModeBits.SetUid | ModeBits.SetGid;

    public FileHandle Handle => cached.Handle;
    public CachedInode Cached => cached;

    /// <summary>Which of the two bits the file has, set-user-ID and set-group-ID, as far as known.</summary>
    public uint SetId => cached.Last.Mode & SetIdBits;

    public int OpenCount { get; private set; }

    /// <summary>Of these, how many are <see cref="OpenFile.IsMappable"/>.</summary>
    public int MappableCount { get; private set; }

    /// <summary>Of these, how many were opened with <see cref="OpenMode.Truncate"/>.</summary>
    public int TruncatingCount { get; private set; }

    /// <summary>Calls that have looked it up, and must be able to open it.</summary>
    public int Pins { get; set; }

    /// <summary>It was unlocked under the delegation, and pages changed through memory maps were not written.</summary>
    public bool NeedsWriteBack { get; set; }

    /// <summary>It lost its last name while it was open here: to be released when the last open is gone.</summary>
    public bool Orphaned { get; set; }

    /// <summary>A directory as it was opened last, until its attributes are asked for.</summary>
    public OpenFile? JustOpened { get; set; }

    public WriteQueue Writes { get; } = new();

    /// <summary>How often it has lost acknowledged changes or its locks while it was in use here.</summary>
    public int Losses { get; private set; }

    /// <summary>
    /// How often the drive had been shared when this mount, alone on it, made the file; null if it did not.
    /// </summary>
    public long? CreatedInEpoch { get; set; }

    /// <summary>Null while nobody has locked it since it was opened.</summary>
    public LockedFile? Locked { get; set; }

    public bool InUse => OpenCount > 0 || Pins > 0 || !Writes.IsEmpty || Locked is { IsIdle: false };

    public void AddOpen(OpenFile file) => CountOpen(file, 1);

    public void RemoveOpen(OpenFile file) => CountOpen(file, -1);

    /// <summary>The next close and the next fsync of each open file fail with EIO.</summary>
    public void NoteLoss()
    {
        Writes.Fail(Errno.EIO);
        Losses++;
    }

    private void CountOpen(OpenFile file, int step)
    {
        OpenCount += step;
        MappableCount += file.IsMappable ? step : 0;
        TruncatingCount += file.Truncates ? step : 0;
    }
}
