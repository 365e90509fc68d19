using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// An inode that is open here or has writes under way. Others need no memory: the handle is in the kernel's node
/// identifier.
/// </summary>
/// <param name="known">What is known of it.</param>
internal sealed class OpenInode(CachedInode known)
{
    private const uint SetIdBits = ModeBits.SetUid | ModeBits.SetGid;

    public FileHandle Handle => known.Handle;
    public CachedInode Cached => known;

    /// <summary>Which of the two bits the file has, set-user-ID and set-group-ID, as far as known.</summary>
    public uint SetId => known.Last.Mode & SetIdBits;

    public int OpenCount { get; set; }

    /// <summary>Of these, how many are <see cref="OpenFile.IsMappable"/>.</summary>
    public int MappableCount { get; set; }

    /// <summary>Of these, how many were opened with <see cref="OpenMode.Truncate"/>.</summary>
    public int TruncatingCount { get; set; }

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
    public int Losses { get; set; }

    /// <summary>
    /// How often the drive had been shared when this mount, alone on it, made the file; null if it did not.
    /// </summary>
    public long? CreatedInEpoch { get; set; }

    /// <summary>Null while nobody has locked it since it was opened.</summary>
    public LockedFile? Locked { get; set; }

    public bool InUse => OpenCount > 0 || Pins > 0 || !Writes.IsEmpty || Locked is { IsIdle: false };
}
