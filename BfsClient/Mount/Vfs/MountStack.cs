using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileEncryption;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The layers of one mount below its front end, constructed bottom up: a component is given only earlier ones. They get
/// time only from here, so that the simulator runs the same code as a relay.
/// </summary>
internal sealed class MountStack
{
    private readonly BackgroundWork _work = new();
    private readonly RecallingInvoker _recalls;
    private readonly WriteBuffer _writes;
    private readonly OpenInodeTable _open;
    private readonly MountSession _session;
    private readonly LossLog _log;
    private readonly LossGuard _guard;
    private readonly Credentials _self;

    /// <param name="nowMicros">A monotonic clock.</param>
    /// <param name="after">Runs an action on the loop's thread after a delay.</param>
    /// <param name="warn">Takes lines for the relay's log.</param>
    public MountStack(IRpcInvoker invoker, MountStackOptions options, Func<long> nowMicros,
        Action<TimeSpan, Action> after, Action<string> warn)
    {
        if (options.Snapshot is not null)
        {
            // It changes nothing, so it has nothing to predict or to lose.
            SnapshotLease lease = new(invoker, nowMicros);
            invoker = lease;
            options = options with { Lease = options.Strict ? null : lease, UsesDelegation = false, Rollbacks = null };
        }
        Credentials self = _self = new(options.Self.Uid, options.Self.Gid, []);
        EvictionWatch eviction = new(invoker);
        RpcClient rpc = new(_recalls = new RecallingInvoker(eviction, self, nowMicros, after));

        Validity validity = new(options.Lease, options.Strict ? 0 : options.AttributeMicros, nowMicros);
        ClientCache cache = Cache = new(validity, new FailureLog(warn), options.MaxInodes, options.MaxDataBytes);
        Updater = new CacheUpdater(cache);

        MutationQueue queue = new(rpc, self, after);
        _guard = queue.Guard;
        OrderedRpc ordered = Ordered = new(rpc, queue, cache.Inodes);
        Delegation? delegation =
            options.UsesDelegation ? new(rpc, options.Lease!, self, queue, cache.Inodes, nowMicros, after) : null;
        QuotaBudget budget = new(ordered, self, nowMicros, options.Rights);
        Syncer = new Syncer(rpc, queue, delegation?.Extent, self, options.Rollbacks is null ? null : new UnsyncedLog(),
            after);
        Mutator mutator = Mutator = new(rpc, cache, Updater, queue, budget, Syncer, delegation, options.Rights);
        LockLeases leases = new(ordered, cache.Data, mutator, Syncer, delegation, options.HasDelegation, nowMicros);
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
        KeyTable keys = new(options.Key, ordered, cache, Syncer, InodeReader, marks, nowMicros, warn);
        StoredNames storedNames = new(keys, mutator, DirectoryReader);
        BlockReader blocks = new(cache, keys, reader);
        cache.Inodes.DecryptName = keys.DecryptName;
        _writes = new WriteBuffer(Updater, leases, new LargeWrites(leases, options.CarriesBulk, chunks),
            new PatchWriter(Updater, leases, blocks, after), _work, after);
        _session = new MountSession(ordered, cache, Syncer, InodeReader, DirectoryReader, marks, storedNames, self,
            options, after);

        FrontEndEvents events = new(Updater.Updates);
        LossLog log = _log = new(warn);
        _open = new OpenInodeTable(cache.Inodes, mutator, events, self, _work);
        Losses = new LossTracker(cache.Inodes, _open, events, log);
        LockRenewer = new LockRenewer(leases, _writes, _open, events, _work, after);
        LockManager locks = new(ordered, cache.Data, leases, LockRenewer, _writes, events, log, _work, after);
        Heartbeat heartbeat = new(ordered, _open, leases, LockRenewer, self, _work, nowMicros, after);
        OpenFiles files = new(_writes, _open, Losses.Unreported, locks, LockRenewer, _work);
        RollbackRecovery recovery =
            new(mutator, Syncer, leases, _open, files, Losses, heartbeat, _session, events, log, self, _work);

        PendingRemovals removals = new();
        ListingOperations listings = new(cache, InodeReader, DirectoryReader, _open);
        AttributeOperations attributes = new(options, ordered, cache, mutator, leases, _writes, InodeReader,
            DirectoryReader, _open, listings, Losses.Unreported);
        OpenOperations opens = new(options, cache, mutator, leases, _writes, InodeReader, _open, files, removals,
            heartbeat, listings, attributes);
        SeekOperations seeks = new(ordered, _writes, attributes, nowMicros);
        XattrOperations xattrs = new(ordered, cache, mutator, leases, _writes, _open, attributes);
        NameOperations names = new(options, cache, mutator, _open, removals, attributes);
        DataOperations contents = new(options, cache, Updater, _writes, leases, reader, _guard);
        RangeOperations ranges = new(_writes, _open, attributes, seeks);

        BufferedEntropy nonces = new(options.Entropy);
        EncryptedNames encryptedNames = new(nonces, marks, keys, storedNames, InodeReader, attributes, names);
        EncryptedOpens encryptedOpens = new(nonces, keys, storedNames, encryptedNames, files, opens);
        EncryptedXattrs encryptedXattrs = new(nonces, marks, keys, xattrs);
        EncryptionLayer encrypted = new(marks, encryptedNames, new EncryptedListings(marks, keys, listings),
            encryptedOpens, new EncryptedData(cache, keys, _writes, reader, blocks, contents, _work),
            new EncryptedRanges(marks, _writes, _open, files, encryptedOpens, blocks, attributes, ranges, seeks),
            encryptedXattrs, new KeyringOperations(options, marks, keys, mutator, storedNames),
            new KeyRewriter(options, keys, leases, _writes, InodeReader, DirectoryReader, reader, blocks, storedNames,
                encryptedNames, names, attributes, encryptedXattrs, seeks, events));
        Files = new FileOperations(rpc, cache, leases, new CredentialSource(nowMicros), InodeReader, Statfs, removals,
            heartbeat, locks, attributes, xattrs, files, opens, contents, seeks, ranges,
            new QuotaOperations(ordered, mutator, files, opens, listings, attributes),
            new RewriteOperations(options, rpc, ordered, leases, _writes, chunks, InodeReader, reader, events),
            new SyncOperations(options, cache.Inodes, Syncer, _writes, Losses.Unreported, locks, recovery, _session,
                self), encrypted, events);
        Snapshots = new SnapshotOperations(rpc, ordered, _writes, options.Chunks);

        EventPump.Drain(_writes.Completions, _open.OnWriteCompleted);
        EventPump.Drain(mutator.UnpredictedOrphans, file => _open.NoteOrphan(file, self));
        EventPump.Drain(mutator.Mispredictions, Losses.OnMisprediction);
        EventPump.Drain(leases.Losses, locks.OnLocksLost);
        EventPump.Drain(eviction.Evictions, _ =>
        {
            _guard.NoteEviction();
            log.NoteEviction();
        });
        if (chunks is not null)
        {
            EventPump.Drain(chunks.Reservations, _ => _writes.OnReserved());
        }
        if (delegation is not null)
        {
            EventPump.Serve(delegation.Returns, _ => LockRenewer.PrepareDelegationReturnAsync());
            EventPump.Drain(delegation.Revocations, _ => log.NoteRevocation());
            EventPump.Drain(queue.Guard.Stops, _ => log.NoteStop());
        }
        if (options.Rollbacks is { } rollbacks)
        {
            EventPump.Drain(rollbacks, _ => recovery.OnRollback());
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

    public long LostMutations => _log.LostMutations;

    /// <summary>It has lost a change, and was not resumed since.</summary>
    public bool IsStopped => _guard.IsReadOnly;

    /// <summary>How many inodes are open or dirty.</summary>
    public int OpenInodes => _open.Count;

    /// <summary>Operations wait for another mount to return the delegation.</summary>
    public bool IsRecalling => _recalls.IsRecalling;

    public bool IsThrottled => _writes.IsThrottled;

    /// <summary>The lock of another program on this mount that conflicts with a wanted one.</summary>
    public FileLock? FindLocalConflict(FileHandle file, FileLock wanted) =>
        _open.Find(file)?.Locked?.Locks.FindConflict(wanted);

    public ValueTask<Errno> StartAsync() => _session.StartAsync();

    /// <summary>Ends the read-only state that follows a lost change.</summary>
    /// <param name="call">Once it is interrupted, the mount stays as it is.</param>
    public async ValueTask<Errno> ResumeAsync(CallToken call)
    {
        if (!IsStopped)
        {
            return Errno.Ok;
        }
        // Buffered data may rely on the lost change. Its errors go to its writers.
        _ = await _writes.FlushAllAsync(own: null);
        Errno status = await Syncer.SyncAsync(_self, FileHandle.Root);
        if (status == Errno.Ok && !call.Interrupted)
        {
            _guard.Accept();
            _log.NoteResumption();
        }
        return status;
    }

    public ValueTask CloseAsync() => Mutator.CloseAsync();
}
