using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// What this mount knows of the drive, until when that counts, and what it has changed (docs/client-cache.md). It
/// decides whether a question is answered here or by the replicas, and whether a change waits for them.
/// </summary>
internal sealed partial class KnownDrive
{
    /// <summary>Rights to a file, as in its mode: read it, or list a directory; search a directory.</summary>
    private const uint ToRead = 4;
    private const uint ToList = 4;
    private const uint ToSearch = 1;

    private readonly IInvoker _replicas;
    private readonly IResultLease? _lease;
    private readonly Validity _validity;
    private int _mostFiles;
    private readonly Dictionary<ulong, CachedInode> _files = new(HandleComparer.Instance);
    private readonly DataCache _contents;
    private readonly Stack<OpBuffer> _buffers = new();

    // Users that the replicas let this mount act as: an operation of theirs succeeded.
    private readonly HashSet<uint> _users = [];

    // They do not take root for nobody: it did what nobody may not.
    private bool _rootIsItself;

    // Counts beginnings and ends of changes of ours.
    private long _changes;

    // What was forgotten for want of room may have been changed until then.
    private long _forgotten;

    /// <param name="replicas">Asks them.</param>
    /// <param name="lease">
    /// Of what they have promised to tell; null if nothing may rest on that. They must then never say that an operation
    /// has ended which may still be executed.
    /// </param>
    /// <param name="maxAgeMicros">How old may be what is given out without a promise; 0: nothing is.</param>
    /// <param name="nowMicros">A clock that never goes back.</param>
    /// <param name="mostFiles">Beyond so many inodes, at some 400 bytes each with a name, those that are gone are
    /// forgotten, or all.</param>
    /// <param name="mostContentBytes">Of all contents that are kept.</param>
    public KnownDrive(IInvoker replicas, IResultLease? lease, long maxAgeMicros, Func<long> nowMicros,
        int mostFiles = 1 << 17, long? mostContentBytes = null)
    {
        (_replicas, _lease, _mostFiles) = (replicas, lease, mostFiles);
        _validity = new Validity(lease, maxAgeMicros, nowMicros);
        _contents = new DataCache(mostContentBytes ?? DataCache.DefaultCapacityBytes);
        _fetching = new BackgroundWork((failure, _) => NoteFailure("a prefetch is dropped", failure));
    }

    /// <summary>Without one, no internal error is survived.</summary>
    public FailureLog? Failures { get; set; }

    /// <summary>A call or a prefetch has thrown. The cache may be half updated, so it is invalidated.</summary>
    public void NoteFailure(string what, Exception failure)
    {
        (Failures ?? throw new UntrustedStateException(failure)).Note(what, failure);
        ForgetAll();
    }

    /// <summary>Operations under way.</summary>
    public int Outstanding => _replicas.Outstanding;

    /// <summary>Questions that were answered here.</summary>
    public long Hits { get; private set; }

    /// <summary>The last change of ours that began or ended.</summary>
    public long LastChange => _changes;

    public void CancelQueued(CallToken call) => _replicas.CancelQueued(call);

    /// <summary>What is known of a file, to be added to.</summary>
    public CachedInode FileOf(FileHandle handle)
    {
        if (!_files.TryGetValue(handle.Packed, out CachedInode? file))
        {
            if (_files.Count >= _mostFiles)
            {
                MakeRoom();
            }
            file = new CachedInode(handle, _forgotten, _validity);
            _files.Add(handle.Packed, file);
        }
        return file;
    }

    /// <summary>What was asked for before this change of ours may be outdated.</summary>
    public long LastChangeOf(FileHandle handle) => Math.Max(_validity.InvalidatedAt,
        _files.TryGetValue(handle.Packed, out CachedInode? file) ? file.LastMutation : _forgotten);

    /// <summary>When something is asked for that is to be compared with later changes.</summary>
    public CacheStamp Ask() => _validity.Stamp(_changes);

    /// <summary>Whether an answer may still be given out.</summary>
    public bool IsRecent(in CacheStamp asked) => _validity.IsWithinTtl(asked);

    private bool TryGetAttributes(FileHandle handle, out FileAttributes attributes)
    {
        attributes = default;
        return _files.TryGetValue(handle.Packed, out CachedInode? file) && file.TryGetLeased(out attributes);
    }

    /// <summary>Whether the mode of a file says what this caller may do.</summary>
    private bool IsTakenForItself(uint user) => _users.Contains(user) && (user != 0 || _rootIsItself);

    private static bool IsRegular(in FileAttributes attributes) =>
        (attributes.Mode & ModeBits.TypeMask) == ModeBits.Regular;

    private static bool IsDirectory(in FileAttributes attributes) =>
        (attributes.Mode & ModeBits.TypeMask) == ModeBits.Directory;

    /// <summary>A buffer for an operation, to be given back.</summary>
    public OpBuffer Rent() => _buffers.TryPop(out OpBuffer? buffer) ? buffer : new OpBuffer();

    public void Return(OpBuffer buffer) => _buffers.Push(buffer);

    private bool IsNearlyFull => _files.Count >= _mostFiles - (_mostFiles / 8);

    /// <summary>Names take less room than all that is known of a file.</summary>
    private int MostNames => 4 * _mostFiles;

    /// <summary>
    /// Inodes that are gone, or of which nothing is known any more, go first: most are, where many files are made and
    /// removed. The names in large directories go last, as it takes many questions to know all of them.
    /// </summary>
    private void MakeRoom()
    {
        _forgotten = ++_changes;
        Forget(file => file.IsEmpty);
        if (IsNearlyFull)
        {
            int few = Math.Max(DentryCache.SmallDirectory, _mostFiles / 32);
            long kept = 0;
            Forget(file => file.LastDentries is not { } names || names.Count <= few || (kept += names.Count) > MostNames);
        }
        if (IsNearlyFull)
        {
            ForgetAll();
            Forget(_ => true);
            // If so many are open, there is no use in looking for others each time.
            _mostFiles = Math.Max(_mostFiles, 2 * _files.Count);
        }
    }

    private void Forget(Predicate<CachedInode> which)
    {
        foreach ((ulong key, CachedInode file) in _files)
        {
            if (file.IsEvictable && which(file))
            {
                _contents.Invalidate(file);
                _files.Remove(key);
            }
        }
    }

    /// <summary>
    /// Contents stay: each counts again when the replicas say that the file was changed last when it became that.
    /// </summary>
    public void ForgetAll() => _validity.InvalidatedAt = ++_changes;

    /// <summary>
    /// A power failure has undone operations. Contents go too: one with a lost write in it would get the change time
    /// of the next write.
    /// </summary>
    /// <returns>Where files were before, for the log.</returns>
    public PathSnapshot NoteRollback()
    {
        PathSnapshot paths = _paths = new PathSnapshot(_files.Values);
        ForgetAll();
        _contents.InvalidateAll();
        _orphans.Clear();
        _delegation?.NoteRollback();
        return paths;
    }
}
