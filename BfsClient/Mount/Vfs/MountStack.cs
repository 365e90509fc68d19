using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The layers of one mount below its front end, constructed bottom up: a component is given only earlier ones. They get
/// their clock and timers only from here, so that the simulator runs the same code as a relay.
/// </summary>
internal sealed class MountStack
{
    private readonly BackgroundWork _work = new();
    private readonly RecallingInvoker _recalls;
    private readonly WriteBuffer _writes;
    private readonly OpenInodeTable _open;
    private readonly MountSession _session;
    private readonly MutationQueue _queue;
    private readonly bool _isLive;
    private readonly bool _keepsPins;
    private readonly Credentials _self;

    /// <param name="nowMicros">A monotonic clock.</param>
    /// <param name="after">Runs an action on the loop's thread after a delay.</param>
    /// <param name="warn">Takes lines for the relay's log.</param>
    public MountStack(IRpcInvoker invoker, MountStackOptions options, Func<long> nowMicros,
        Action<TimeSpan, Action> after, Action<string> warn)
    {
        if (options.Snapshot is not null)
        {
            // A snapshot's mount changes nothing, so it needs no delegation.
            SnapshotLease lease = new(invoker, nowMicros);
            invoker = lease;
            options = options with { Lease = options.Strict ? null : lease, UsesDelegation = false };
        }
        Credentials self = _self = new(options.Self.Uid, options.Self.Gid, []);
        EvictionWatch eviction = new(invoker);
        _recalls = new RecallingInvoker(eviction, self, nowMicros, after);
        KeptChanges kept = new();
        RpcClient rpc = new(new DurableInvoker(_recalls, kept));
        _isLive = options.Snapshot is null;
        _keepsPins = _isLive && options.Pins is not null;

        Validity validity = new(options.Lease, options.Strict ? 0 : options.AttributeMicros, nowMicros);
        ClientCache cache = Cache = new(validity, new FailureLog(warn), options.MaxInodes, options.MaxDataBytes);
        Updater = new CacheUpdater(cache);

        ConflictResolver conflicts = new(
            new ConflictFiles(_recalls, self, (keyring, root) => options.Key?.Unlock(keyring, root), options.Host));
        LateDelivery late = new(_recalls, self, () => cache.Inodes.SnapshotPaths(Root), conflicts, options.ChangeStore);
        MutationQueue queue = _queue = new(_recalls, self, kept, late, nowMicros, after);
        OrderedRpc ordered = Ordered = new(rpc, queue, cache.Inodes);
        Delegation? delegation =
            options.UsesDelegation ? new(rpc, options.Lease!, self, queue, cache.Inodes, nowMicros, after) : null;
        QuotaBudget budget = new(ordered, self, nowMicros, options.Rights);
        Syncer = new Syncer(rpc, queue, kept, delegation?.Extent, self, after);
        Mutator mutator = Mutator = new(rpc, cache, Updater, queue, budget, delegation, options.Rights);
        LockLeases leases = new(ordered, cache.Data, mutator, delegation, options.HasDelegation, nowMicros);
        ChunkWriter? chunks = options.Chunks is null ? null
            : new(options.Chunks, rpc, self, _work, options.SoftTimeoutMicros, nowMicros, after);
        Prefetcher prefetcher = new(cache);
        InodeReader = new InodeReader(rpc, ordered, cache, prefetcher);
        DirectoryReader = new DirectoryReader(rpc, ordered, cache, InodeReader, prefetcher);
        Statfs = new StatfsCache(rpc, ordered, cache, queue, budget, mutator, nowMicros);
        ChunkedFileReader reader = new(options, ordered, cache,
            new FileReader(options, rpc, cache, InodeReader, _work, nowMicros, after),
            options.Chunks is null ? null : new ChunkCache(options.Chunks, options.SoftTimeoutMicros, after),
            nowMicros, after);
        EncryptionMarks marks = new(cache, InodeReader);
        FrontEndEvents events = new(Updater.Updates);
        PinnedRoots pins = new((_isLive ? options.Pins : null) ?? new MemoryPinStore(),
            options.Rights?.Subdirectory ?? "", DirectoryReader,
            new RootPaths(rpc, cache.Inodes, DirectoryReader, self), events, warn);
        KeyTable keys = new(options.Key, ordered, cache, Syncer, InodeReader, marks, pins, _work, nowMicros, warn);
        WriteKeys writeKeys = new(options, rpc, validity, keys, pins, mutator, self, warn);
        StoredNames storedNames = new(keys, writeKeys, pins, mutator, DirectoryReader);
        BlockReader blocks = new(cache, keys, reader);
        _writes = new WriteBuffer(Updater, leases, new LargeWrites(leases, options.CarriesBulk, chunks),
            new PatchWriter(Updater, leases, blocks, after), _work, after);
        _session = new MountSession(ordered, cache, Syncer, InodeReader, DirectoryReader, marks, keys, pins,
            storedNames, self, options, after);

        LossLog log = new(warn);
        _open = new OpenInodeTable(cache.Inodes, mutator, events, self, _work);
        Losses = new LossTracker(cache.Inodes, _open, events, _work);
        LockRenewer = new LockRenewer(leases, _writes, _open, events, _work, after);
        LockManager locks = new(ordered, cache.Data, leases, LockRenewer, _writes, events, log, _work, after);
        Heartbeat heartbeat = new(ordered, _open, leases, LockRenewer, self, _work, nowMicros, after);
        OpenFiles files = new(_writes, _open, Losses.Unreported, locks, LockRenewer, _work);

        PendingRemovals removals = new();
        ListingOperations listings = new(cache, InodeReader, DirectoryReader, _open);
        AttributeOperations attributes = new(options, ordered, cache, mutator, leases, _writes, InodeReader,
            DirectoryReader, _open, listings, Losses.Unreported);
        OpenOperations opens = new(options, cache, mutator, leases, _writes, InodeReader, _open, files, removals,
            heartbeat, listings, attributes);
        SeekOperations seeks = new(ordered, _writes, attributes);
        XattrOperations xattrs = new(ordered, cache, mutator, leases, _writes, _open, attributes);
        NameOperations names = new(cache, mutator, _open, removals, attributes);
        DataOperations contents = new(options, cache, Updater, _writes, leases, reader);
        RangeOperations ranges = new(_writes, _open, attributes, seeks);

        BufferedEntropy nonces = new(options.Entropy);
        TrashGuard trash = new(pins, DirectoryReader, options.Subdirectory, warn);
        EncryptedNames encryptedNames =
            new(nonces, marks, keys, storedNames, pins, trash, InodeReader, attributes, names, warn);
        EncryptedOpens encryptedOpens = new(nonces, keys, storedNames, encryptedNames, pins, trash, files, opens);
        EncryptedXattrs encryptedXattrs = new(nonces, marks, keys, writeKeys, pins, xattrs);
        EncryptionLayer encrypted = new(marks, encryptedNames, new EncryptedListings(marks, keys, pins, listings),
            encryptedOpens, new EncryptedData(cache, writeKeys, _writes, reader, blocks, contents),
            new EncryptedRanges(marks, _writes, _open, files, encryptedOpens, blocks, attributes, ranges, seeks,
                writeKeys),
            encryptedXattrs, new KeyringOperations(options, rpc, keys, writeKeys, pins, storedNames),
            new KeyRewriter(options, keys, writeKeys, leases, _writes, InodeReader, DirectoryReader, reader, blocks,
                storedNames, encryptedNames, names, attributes, encryptedXattrs, seeks, events));
        Files = new FileOperations(rpc, cache, leases, new CredentialSource(nowMicros), InodeReader, Statfs, removals,
            heartbeat, locks, attributes, xattrs, files, opens, contents, seeks, ranges,
            new QuotaOperations(ordered, mutator, files, opens, listings, attributes),
            new RewriteOperations(options, rpc, ordered, leases, _writes, chunks, InodeReader, reader, events),
            new SyncOperations(options, Syncer, _writes, Losses.Unreported, locks, _session, self), encrypted, events);
        Snapshots = new SnapshotOperations(rpc, ordered, _writes, options.Chunks);

        EventPump.Drain(_writes.Completions, _open.OnWriteCompleted);
        EventPump.Drain(mutator.Mispredictions, _ => Losses.NoteMisprediction(lost: null));
        EventPump.Drain(mutator.DivertedWrites, Losses.InvalidatePages);
        EventPump.Drain(conflicts.Conflicts, conflict =>
        {
            Losses.OnConflict(conflict);
            log.Note(conflict);
            Conflicts.Post(conflict);
        });
        EventPump.Drain(late.Replays, log.NoteReplay);
        EventPump.Drain(late.Resumptions, changes =>
        {
            cache.Inodes.InvalidateAll();
            log.NoteResumption(changes);
        });
        EventPump.Drain(late.StoreFailures, log.NoteStoreFailure);
        EventPump.Drain(leases.Losses, locks.OnLocksLost);
        EventPump.Drain(eviction.Evictions, _ => log.NoteEviction());
        if (chunks is not null)
        {
            EventPump.Drain(chunks.Reservations, _ => _writes.OnReserved());
        }
        if (delegation is not null)
        {
            EventPump.Serve(delegation.Returns, _ => LockRenewer.PrepareDelegationReturnAsync());
            EventPump.Drain(delegation.Revocations, _ => log.NoteRevocation());
        }
    }

    /// <summary>What a front end uses.</summary>
    public FileOperations Files { get; }

    public FileHandle Root => _session.Root;

    public MountRoot Mounted => _session.Mounted;

    public SnapshotOperations Snapshots { get; }

    // Components that can be driven without a front end.
    public ClientCache Cache { get; }
    public CacheUpdater Updater { get; }
    public OrderedRpc Ordered { get; }
    public Syncer Syncer { get; }
    public Mutator Mutator { get; }
    public InodeReader InodeReader { get; }
    public DirectoryReader DirectoryReader { get; }
    public StatfsCache Statfs { get; }
    public LossTracker Losses { get; }
    public LockRenewer LockRenewer { get; }

    /// <summary>Operations that no caller waits for, such as write-back and releases.</summary>
    public int BackgroundOperations => _work.Count;

    public long DirtyBytes => _writes.DirtyBytes;

    public long FailedWrites => _writes.Failures;

    /// <summary>Posts each late change that could not execute as it was acknowledged.</summary>
    public EventQueue<Conflict> Conflicts { get; } = new();

    /// <summary>How many inodes are open or dirty.</summary>
    public int OpenInodes => _open.Count;

    /// <summary>Operations wait for another mount to return the delegation.</summary>
    public bool IsRecalling => _recalls.IsRecalling;

    public bool IsThrottled => _writes.IsThrottled;

    /// <summary>The lock of another program on this mount that conflicts with a wanted one.</summary>
    public FileLock? FindLocalConflict(FileHandle file, FileLock wanted) =>
        _open.Find(file)?.Locked?.Locks.FindConflict(wanted);

    /// <summary>Starts the session, and delivers the changes that an earlier mount has saved.</summary>
    /// <returns>EAGAIN if saved changes are left, else the result of <see cref="MountSession.StartAsync"/>.</returns>
    public async ValueTask<Errno> StartAsync()
    {
        Errno status = await _session.StartAsync();
        // Saved changes must be delivered now. Later they would overwrite this mount's changes.
        if (status == Errno.Ok && _isLive && !await _queue.OpenAsync())
        {
            return Errno.EAGAIN;
        }
        if (status == Errno.Ok && _keepsPins)
        {
            // A directory that is missed here is pinned at its first use.
            _ = await Files.Keyrings.VisitGrantedAsync(_self, renews: false, call: null);
        }
        return status;
    }

    /// <inheritdoc cref="MutationQueue.SaveUndelivered"/>
    public int SaveUndelivered() => _queue.SaveUndelivered();

    public ValueTask CloseAsync() => Mutator.CloseAsync();
}
