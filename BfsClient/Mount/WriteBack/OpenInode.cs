using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// An inode that is open or dirty here. Others need no state: the kernel's node identifier is the handle.
/// </summary>
internal sealed class OpenInode(CachedInode cached)
{
    private const uint SetIdBits = ModeBits.SetUid | ModeBits.SetGid;

    // The ranges that the kernel has read since the last conflict; null once it has dropped its older pages.
    private List<(ulong Offset, ulong End)>? _readSinceConflict;

    public FileHandle Handle => cached.Handle;
    public CachedInode Cached => cached;

    /// <summary>The file's cached setuid and setgid bits.</summary>
    public uint SetId => cached.Last.Mode & SetIdBits;

    public int OpenCount { get; private set; }

    /// <summary>It has had two open files at once since it came into use.</summary>
    public bool WasOpenTwice { get; private set; }

    /// <summary>How many of its open files are <see cref="OpenFile.IsMappable"/>.</summary>
    public int MappableCount { get; private set; }

    /// <summary>How many were opened with <see cref="OpenMode.Truncate"/>.</summary>
    public int TruncatingCount { get; private set; }

    /// <summary>How many calls have looked it up, and must still be able to open it.</summary>
    public int Pins { get; private set; }

    /// <summary>
    /// It was unlocked under the delegation, and pages dirtied through mappings were not written back.
    /// </summary>
    public bool NeedsWriteBack { get; private set; }

    /// <summary>It lost its last name while it was open here, and is released with its last use.</summary>
    public bool Orphaned { get; private set; }

    /// <summary>The directory's last open file, until its attributes are fetched.</summary>
    public OpenFile? JustOpened { get; private set; }

    public WriteQueue Writes { get; } = new();

    /// <summary>Null for a plain file.</summary>
    public EncryptedFile? Encrypted { get; set; }

    /// <summary>How often it has lost acknowledged mutations or its locks while it was in use here.</summary>
    public int Losses { get; private set; }

    /// <summary>
    /// The <see cref="LockLeases.DelegationEpoch"/> in which this mount created the file; null if it did not.
    /// </summary>
    public long? CreatedInEpoch { get; private set; }

    /// <summary>The files that its late changes went to while it was in use here, in order.</summary>
    public IReadOnlyList<FileHandle> ConflictFiles { get; private set; } = [];

    /// <summary>How many of them there were when a program last got a lock.</summary>
    public int ConflictsBeforeLock { get; private set; }

    /// <summary>Null until it is first locked.</summary>
    public LockedFile? Locked { get; private set; }

    public bool InUse => OpenCount > 0 || Pins > 0 || !Writes.IsEmpty || Locked is { IsIdle: false };

    public void AddOpen(OpenFile file) => CountOpen(file, 1);

    public void RemoveOpen(OpenFile file) => CountOpen(file, -1);

    public void Pin() => Pins++;

    public void Unpin() => Pins--;

    public void NoteOrphaned() => Orphaned = true;

    public void NoteLinked() => Orphaned = false;

    public void NoteCreated(long? epoch) => CreatedInEpoch = epoch;

    public void NoteJustOpened(OpenFile directory) => JustOpened = directory;

    /// <param name="directory">Clears it only if it is this open file; null clears it in any case.</param>
    public void ClearJustOpened(OpenFile? directory = null)
    {
        if (directory is null || directory == JustOpened)
        {
            JustOpened = null;
        }
    }

    /// <summary>Sets up <see cref="Locked"/> for the first lock.</summary>
    public LockedFile BeginLocking(bool isDelegated, long ctimeNanos) =>
        Locked = new LockedFile { IsDelegated = isDelegated, CtimeNanos = ctimeNanos };

    public void DeferWriteBack() => NeedsWriteBack = true;

    /// <summary>Whether a write-back was deferred; the caller takes it over.</summary>
    public bool TakeDeferredWriteBack()
    {
        bool wasDeferred = NeedsWriteBack;
        NeedsWriteBack = false;
        return wasDeferred;
    }

    public void NoteConflict(FileHandle conflictFile)
    {
        ConflictFiles = [.. ConflictFiles, conflictFile];
        _readSinceConflict = [];
    }

    /// <summary>The kernel has dropped the pages that it had when this conflict file was made.</summary>
    public void NotePagesDropped(FileHandle conflictFile)
    {
        if (conflictFile == ConflictFiles[^1])
        {
            _readSinceConflict = null;
        }
    }

    public void NotePagesRead(ulong offset, int bytes) => _readSinceConflict?.Add((offset, offset + (ulong)bytes));

    /// <summary>
    /// Whether the kernel's page at this offset may predate the last conflict, and so hold this mount's version of the
    /// data.
    /// </summary>
    public bool MayHavePageOfConflict(ulong offset) =>
        _readSinceConflict?.Exists(read => read.Offset <= offset && offset < read.End) == false;

    /// <summary>
    /// Ends the diversion of writes to conflict files. A lock's holder reads the file itself, so the next holder must
    /// find its writes there.
    /// </summary>
    public void NoteLockGranted() => ConflictsBeforeLock = ConflictFiles.Count;

    /// <summary>The next close and the next fsync of each open file fail with EIO.</summary>
    public void NoteLoss()
    {
        Writes.Fail(Errno.EIO);
        Losses++;
    }

    private void CountOpen(OpenFile file, int step)
    {
        OpenCount += step;
        WasOpenTwice |= OpenCount > 1;
        if (file.IsMappable)
        {
            MappableCount += step;
        }
        if (file.Truncates)
        {
            TruncatingCount += step;
        }
    }
}
