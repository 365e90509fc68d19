using BfsCore;
using BfsCore.Model;
using BfsCore.State;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Sessions;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService;

/// <summary>
/// snfsd (§6.3): the file service. Executes the operations of <c>docs/internals/file-protocol.md</c> deterministically
/// on a <see cref="StateRegion"/>. Any bytes are a valid operation: malformed ones get EINVAL, unknown ones ENOSYS.
/// </summary>
internal sealed class DriveService(ClusterConfig config) : IService, ISessionState, IChunkTable
{
    private readonly WorkBudget _budget = new();
    private readonly ClientFingerprints _fingerprints = new();
    private QuotaUsage _usage = null!;
    private RequestExecutor _requests = null!;
    private BackgroundWork _background = null!;
    private Preloader _preloader = null!;
    private Action<uint>? _slotChanged;
    private Action? _replaced;

    internal Volume Volume { get; private set; } = null!;
    internal Directory Directories { get; private set; } = null!;
    internal QuotaTable Quotas { get; private set; } = null!;

    /// <inheritdoc cref="VolumeLayout.ZoneBlocks"/>
    internal long ZoneBlocks { get; init; } = Zone.DefaultBlocks;

    /// <summary>The free blocks that each partial delegation relies on. Tests with tiny drives lower it.</summary>
    internal long HolderBlocks { get; init; } = DelegationWire.SpareBlocks;

    /// <summary>The work in one step of a restore. Tests with tiny drives lower it.</summary>
    internal int RestoreStep { get; init; } = RestoreClient.MaxPerStep;

    public long? SpaceUsed => Volume.Space.UsedBytes;

    int IService.MaxOperationBytes => BulkLimits.MaxOperationBytes;

    bool IService.ReadsAreRepeatable => true;

    /// <summary>Whether there is background work: deferred blocks to free, or files to charge to a new quota.</summary>
    public bool HasChores => _background.IsPending;

    /// <summary>Also whether an ended session may hold something, locks age, or limited clients need a scan.</summary>
    public bool HasChoresIn(in ExecutionContext context) => _background.IsPendingIn(context);

    ServiceUsage? IService.UsageIn(in ExecutionContext context)
    {
        // A query must leave no trace that execution could depend on.
        (long? limit, int version) = (Volume.Space.LimitBytes, Volume.Version);
        try
        {
            (Volume.Space.LimitBytes, Volume.Version) = (null, context.Version);
            (long size, long free) = (Volume.Space.BlockCount, Volume.Space.BlocksAvailable);
            Volume.Space.LimitBytes = context.SpaceLimit;
            return new ServiceUsage
            {
                SizeBytes = size * Volume.BlockBytes,
                FreeBytes = free * Volume.BlockBytes,
                AvailableBytes = Volume.Space.BlocksAvailable * Volume.BlockBytes,
                Inodes = Volume.Super.InodeCount,
                FreeInodes = Volume.Super.InodesFree + Volume.Super.Unclaimed.Inodes,
            };
        }
        finally
        {
            (Volume.Space.LimitBytes, Volume.Version) = (limit, version);
        }
    }

    uint IChunkTable.EndSlot => ChunkRoots.Of(Volume).LastSlot is > 0 and var last ? last + 1 : 0;

    long IChunkTable.FragmentBytes => Volume.Super.FragmentBytes;

    Action<uint>? IChunkTable.SlotChanged { set => _slotChanged = value; }

    Action? IChunkTable.Replaced { set => _replaced = value; }

    SlotState IChunkTable.StateOf(uint slot) => Volume.Chunks.StateOf(slot);

    /// <summary>Formats the region if it is blank.</summary>
    public void Open(StateRegion state)
    {
        BfsAssert.That(config.Clients.Count <= Volume.MaxClients);
        Volume = new Volume(state, config.OwnerUid, config.OwnerGid, ZoneBlocks, config.SharedRoot);
        Volume.Chunks.SlotChanged = slot => _slotChanged?.Invoke(slot);
        Directories = new Directory(Volume);
        Quotas = new QuotaTable(Volume);
        _usage = new QuotaUsage(Volume, Quotas);
        (_requests, _background) = Assemble(Volume, Directories);
        var handles = new HandleResolver(Volume, new Reachability(Volume));
        _preloader = new Preloader(Volume, new Footprint(Volume, Directories, handles));
    }

    /// <summary>Nothing is cached outside the region but its layout, which changes only with its size.</summary>
    public void StateReplaced() => _replaced?.Invoke();

    public bool IsReadOnly(ReadOnlySpan<byte> operation) =>
        ReadRouter.IsReadOnly((FileOp)new WireReader(operation).U16() & ~DelegationWire.Counted);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        Begin(context);
        int length = 0;
        if (operation.IsEmpty && context.Client == default)
        {
            _background.Step(context);
        }
        else if (context.Client == default)
        {
            _background.Execute(operation, context);
        }
        else
        {
            var reader = new WireReader(operation);
            var body = new WireWriter(result[Results.StatusBytes..]);
            Errno status = _requests.Execute(context, ref reader, ref body);
            length = WriteStatus(status, result) + (status is Errno.Ok or Errno.ECHANGED ? body.Length : 0);
        }
        Volume.Touched = null;
        return length;
    }

    void IService.Forget(in ExecutionContext context) => Forget(config.ClientIndex(context.Client), context);

    /// <summary>Clears a place for another client, in bounded work.</summary>
    internal void Forget(int client, in ExecutionContext context)
    {
        Begin(context);
        _background.Forget(client, context);
        Volume.Touched = null;
    }

    void IService.Preload(ReadOnlySpan<byte> operation, int version)
    {
        int before = Volume.Version;
        try
        {
            (Volume.Version, Volume.Touched) = (version, null);
            _preloader.Preload(operation);
        }
        finally
        {
            Volume.Version = before;
        }
    }

    public int Refuse(ReadOnlySpan<byte> operation, Span<byte> result) => WriteStatus(Errno.EACCES, result);

    SessionReport ISessionState.ReadSessions(bool withLocks, ClientInfo? asker) =>
        new SessionReader(config, Volume, Directories).Read(withLocks, asker);

    SnapshotList? ISessionState.ReadSnapshots(int version, long clockNanos) => !Feature.Snapshots.IsIn(version) ? null
        : SnapshotListing.Of(Volume, Directories, first: 0, SnapshotCatalog.MaxCount,
            Volume.Super.Snapshots.Age.NanosAt(clockNanos));

    DriveFacts ISessionState.ReadFacts(IReadOnlyList<ClientInfo> clients) =>
        FactReader.Read(Volume, Quotas, _fingerprints.Of(clients));

    private void Begin(in ExecutionContext context)
    {
        (Volume.Space.LimitBytes, Volume.Version) = (context.SpaceLimit, context.Version);
        (Volume.TimeNanos, Volume.DataFragments) = (context.TimeNanos, context.DataFragments);
        (Volume.Touched, Volume.Own) = (context.Parts, default);
        Volume.Freeing = context.IsLargeStep && Volume.Has(Feature.LargeSteps) ? new FreeingBudget(config.N) : null;
        _usage.BeginRequest();
        _budget.BeginRequest(context.Version);
    }

    private static int WriteStatus(Errno status, Span<byte> result)
    {
        var head = new WireWriter(result);
        head.I32((int)status);
        return Results.StatusBytes;
    }

    /// <summary>Creates the components, lowest first: each uses only those before it.</summary>
    private (RequestExecutor, BackgroundWork) Assemble(Volume volume, Directory directories)
    {
        var reachability = new Reachability(volume);
        var parents = new FileParents(volume, directories, reachability);
        var handles = new HandleResolver(volume, reachability);

        var uncounted = new DirectoryQueue(volume);
        var trees = new QuotaTrees(volume, Quotas, uncounted);
        var quota = new QuotaCheck(volume, directories, Quotas, _usage, trees);
        var quotaScan = new QuotaScan(volume, directories, Quotas, _usage, trees, uncounted);

        var times = new Timestamps(volume);
        var blocks = new BlockReclaimer(volume);
        var space = new SpaceCheck(volume, _budget, blocks);
        var content = new FileContent(volume, blocks);
        var xattrs = new XattrStore(volume, space, quota);
        var acls = new AclStore(volume, xattrs, space);
        var orphans = new OrphanLists(volume);
        var inodes = new InodeFactory(volume, handles, orphans, quota);
        var reclaimer = new InodeReclaimer(volume, directories, orphans, blocks, xattrs, space, _budget);

        var creates = new CreateOperations(volume, directories, handles, space, quota, trees, inodes, content, times,
            acls, parents, orphans);
        var removes = new RemoveOperations(volume, directories, handles, trees, times, parents, reachability, orphans,
            reclaimer);
        var locks = new LockOperations(volume, handles, space);
        var partial = new PartialDelegations(volume, times, space, handles, HolderBlocks);
        var footprint = new Footprint(volume, directories, handles);
        var conflicts = new DelegationConflicts(volume, partial, footprint, reclaimer);
        var delegation = new DelegationOperations(volume, Quotas, times, inodes, reclaimer, partial, conflicts);
        var sessions = new SessionOperations(volume, handles, reclaimer, delegation, locks, space);
        var census = new ClientCensus();
        var ended = new EndedSessions(config, volume, blocks, sessions, census);
        var quotas = new QuotaOperations(volume, handles, space, Quotas, _usage, trees, times);
        var taker = new SnapshotTaker(volume, space, delegation);
        var scope = new WriteScope(volume, space, quota, content, times, xattrs, orphans);
        var reservations = new ChunkReservations(volume, volume.Chunks);
        var attributes = new AttributeOperations(volume, handles, space, quota, content, times, xattrs, acls, orphans);
        var router = new OperationRouter(volume, ReadRouter.For(volume, handles),
            new WriteOperations(volume, handles, content, scope),
            attributes,
            creates, removes,
            new RenameOperation(volume, directories, handles, space, quota, trees, _budget, times, parents, creates,
                removes),
            new XattrOperations(volume, handles, xattrs, acls, times), locks, delegation, sessions, quotas,
            new SnapshotOperations(volume, directories, volume.NewView(), taker, config.HasAdministrators),
            new ChunkOperations(volume, handles, space, content, scope, reservations, conflicts, HolderBlocks),
            new CloneOperation(volume, handles, content, scope, conflicts),
            new BlockOperation(volume, handles, content, scope, attributes, new BlockTurns(volume, space)),
            new KeyOperations(volume, handles, space, xattrs, times, _fingerprints),
            new GrantReads(volume, directories, handles, _fingerprints));

        var mutation = new MutationScope(volume, parents, _usage, times, reclaimer, blocks, _budget);
        var requests = new RequestExecutor(config, volume, handles, delegation, conflicts, mutation, router,
            SnapshotReads.For(volume, quotas), new CopyAdmission(volume, directories, volume.NewView(), space), ended,
            times, _budget);
        var deleter = new SnapshotDeleter(volume);
        return (requests, new BackgroundWork(volume, mutation, blocks, reclaimer, ended, locks, _usage, quotaScan,
            parents, taker, deleter, new SnapshotScheduler(volume, taker, deleter),
            Restorer.For(volume, directories, space, new RestoreClient(volume, requests.Run, RestoreStep)),
            reservations, census));
    }
}
