using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>An open file or directory. As in POSIX, its operations run with the opener's credentials.</summary>
internal sealed class OpenFile
{
    private HashSet<ulong>? _lockOwners;

    // How many of the inode's losses an fsync has reported through this file.
    private int _seenLosses;

    // How many conflict files the inode had when this was opened.
    private readonly int _earlierConflicts;

    internal OpenFile(OpenInode inode, Credentials opener, OpenMode mode)
    {
        (Inode, Opener, Mode) = (inode, opener, mode);
        (SeenErrors, _seenLosses) = (inode.Writes.ErrorCount, inode.Losses);
        _earlierConflicts = inode.ConflictFiles.Count;
    }

    public FileHandle Handle => Inode.Handle;

    /// <summary>As they were when it was opened.</summary>
    public FileAttributes Attributes
    {
        get;
        internal set
        {
            if (value.IsEncrypted)
            {
                Mark = value.Encryption;
            }
            field = value.AsPlaintext();
        }
    }

    /// <summary>The default for a plain file.</summary>
    internal EncryptionMark Mark { get; set; }

    /// <summary>
    /// It is open for reading and writing through the cache, so its program may read back what it has written.
    /// </summary>
    internal bool ReadsBack =>
        (Mode & (OpenMode.ReadWrite | OpenMode.WithContent)) == (OpenMode.ReadWrite | OpenMode.WithContent);

    /// <summary>If writes make the file larger than this, it is evicted from the data cache.</summary>
    internal int MaxCachedBytes => ReadsBack || Inode.Cached.Data?.Length > DataCache.MaxFileBytes
        ? DataCache.MaxReadWriteFileBytes : DataCache.MaxFileBytes;

    /// <summary>Of a directory: the keys for its listing; null if that shows the names as they are stored.</summary>
    internal KeyChain? NameKeys { get; set; }

    /// <summary>Its listing has left out a name that cannot be decrypted, and has not reported that yet.</summary>
    internal bool HasSkippedNames { get; set; }

    /// <summary>
    /// Of a directory: how many times a rewrite has started to list it, and its change time at the last start.
    /// </summary>
    internal (int Count, long CtimeNanos) RewritePass { get; set; }

    /// <summary>Another mount had removed it when it was opened here.</summary>
    public bool WasRemoved => Attributes.Nlink == 0 && !Inode.Orphaned;

    public bool IsOnlyOpen => Inode.OpenCount == 1;

    /// <summary>Its writes go to the end of the file.</summary>
    public bool Appends => (Mode & OpenMode.Append) != 0;

    /// <summary>
    /// The reply to its open told the kernel to invalidate the file's pages, and the kernel may not have done so yet.
    /// </summary>
    internal bool DropsPages { get; set; }

    /// <summary>Its reads and writes bypass the kernel's page cache (FOPEN_DIRECT_IO).</summary>
    internal bool BypassesPages { get; set; }

    internal OpenInode Inode { get; }

    /// <summary>
    /// Where its writes go, once earlier ones went to a conflict file: one save must not end up in two files. Zero if
    /// there was no conflict since it was opened, or since the file was last locked.
    /// </summary>
    internal FileHandle ConflictFile =>
        Math.Max(_earlierConflicts, Inode.ConflictsBeforeLock) is var next && next < Inode.ConflictFiles.Count
            ? Inode.ConflictFiles[next] : default;

    internal Credentials Opener { get; }

    internal OpenMode Mode { get; }

    /// <summary>It was opened for writing, so a close flushes and reports errors.</summary>
    internal bool IsWritable => (Mode & (OpenMode.Write | OpenMode.ReadWrite)) != 0;

    /// <summary>Programs can dirty the file through a shared mapping of it.</summary>
    internal bool IsMappable => (Mode & OpenMode.ReadWrite) != 0;

    internal bool Truncates => (Mode & OpenMode.Truncate) != 0;

    /// <summary>Another open has truncated the file, which the kernel notes only when that open returns.</summary>
    internal bool IsTruncatedByOthers => Inode.TruncatingCount > (Truncates ? 1 : 0);

    /// <summary>How many of the inode's write errors were reported through this file; like Linux's errseq.</summary>
    internal int SeenErrors { get; private set; }

    /// <summary>Its program believes that it holds a lock which another mount has taken.</summary>
    internal bool HasLostLocks => Inode.Locked?.HasLost(this) ?? false;

    /// <summary>The owners that have taken locks through this open file.</summary>
    internal HashSet<ulong> LockOwners => _lockOwners ??= [];

    internal bool HasLocks => _lockOwners is not null;

    internal DirectoryPage? Page { get; set; }

    /// <summary>A program has read its entries.</summary>
    internal bool IsListed { get; set; }

    /// <summary>Null until the first read that uses readahead.</summary>
    internal ReadaheadWindow? Readahead { get; private set; }

    /// <summary>Null until a read has met a chunk.</summary>
    internal ChunkCursor? Chunks { get; set; }

    /// <summary>
    /// A new open file whose writes go to the file itself, and not to a conflict file, until the next conflict.
    /// </summary>
    internal OpenFile Undiverted() => new(Inode, Opener, Mode) { Attributes = Attributes, Mark = Mark };

    /// <summary>Steps over the directory entry that was peeked.</summary>
    internal void NextEntry() => Page!.Step();

    internal ReadaheadWindow StartReadahead(long ttlMicros) =>
        Readahead ??= new ReadaheadWindow(ttlMicros, Inode.Encrypted is null ? 0 : EncryptedBlocks.StoredBytes);

    /// <summary>Frees its directory page, and ends its readahead.</summary>
    internal void DropBuffers() => (Page, Readahead) = (null, null);

    /// <summary>Takes the cached attributes if they are newer than those of the open.</summary>
    internal void RefreshAttributes() => Attributes = Inode.Cached.Newest(Attributes);

    /// <summary>The inode's last write error, unless it was reported through this file already.</summary>
    internal Errno TakeError()
    {
        WriteQueue queue = Inode.Writes;
        if (SeenErrors == queue.ErrorCount)
        {
            return Errno.Ok;
        }
        SeenErrors = queue.ErrorCount;
        return queue.ReportError();
    }

    /// <summary>Whether the inode has had a loss that no fsync of this file has reported.</summary>
    internal bool TakeLoss()
    {
        bool isNew = _seenLosses != Inode.Losses;
        _seenLosses = Inode.Losses;
        return isNew;
    }
}
