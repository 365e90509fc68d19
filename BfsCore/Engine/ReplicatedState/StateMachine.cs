using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>Nothing executes unless the state is whole. Both flags together are a repair.</summary>
[Flags]
internal enum StateCondition
{
    Whole = 0,

    /// <summary>The state is damaged, partial, or differs from a quorum's at the same number.</summary>
    Diverged = 1,

    /// <summary>A state transfer is replacing the state.</summary>
    Fetching = 2,
}

/// <summary>
/// The replicated state and its execution progress. Executes batches in order, at most one of them tentatively
/// (§5.1.2), and rolls back to a checkpoint if that batch or the underlying state turns out to be wrong.
/// </summary>
/// <param name="leases">Collects the parts that the service touches.</param>
/// <param name="supported">The latest version that can be executed here.</param>
internal sealed class StateMachine(ReplicaId id, ClusterConfig config, PagedState pages, IService service,
    LeaseTable leases, Members members, IReplicaObserver? observer, int supported)
{
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly ResultPages _resultPages = new(pages, ReplyTable.SizeFor(config));

    // For each slot, the batch in which its last request was executed here.
    private readonly long[] _executedIn = new long[config.RequesterCount * config.SlotsPerClient];

    /// <summary>The last checkpoint that this process did not execute itself: its image, or a fetched state.</summary>
    private SeqNum _inherited = pages.LastCheckpoint;

    // The latest committed batches, indexed by number modulo 2L, which is as far back as the log reaches.
    private readonly (SeqNum Seq, Digest Digest)[] _committed = new (SeqNum, Digest)[2 * config.LogSize];
    private StateCondition _condition = pages.IsTrusted ? StateCondition.Whole : StateCondition.Diverged;
    private bool _isOpen;
    private bool _allReadBulk = config.FirstVersion >= ProtocolFeatures.BulkRequests;

    /// <summary>The current batch's protocol version. An operation in the batch changes that of the next.</summary>
    private int _version;
    private BatchTime _time;
    private long _proposedNanos;

    /// <summary>The last reply of each slot, and agreed time: part of the state.</summary>
    public ReplyTable Replies { get; } = new(pages.Window(0, ReplyTable.SizeFor(config)), config);

    /// <summary>The region that the service has open; null while it has none.</summary>
    public StateRegion? Region { get; private set; }

    /// <summary>The tunable settings according to the state: the only ones that execution may use.</summary>
    public ClusterConfig Settings => members.InForce;

    /// <summary>The last batch executed, tentatively or not.</summary>
    public SeqNum LastExecuted { get; private set; } = pages.LastCheckpoint;

    /// <summary>The last batch executed and known to have committed.</summary>
    public SeqNum LastCommitted { get; private set; } = pages.LastCheckpoint;

    /// <summary>The last batch may still be rolled back.</summary>
    public bool IsTentative => LastExecuted > LastCommitted;

    /// <summary>
    /// The view of the last tentatively executed batch. Its replies carry that view even after a view change.
    /// </summary>
    public View TentativeView { get; private set; }

    /// <inheritdoc cref="StateCondition.Diverged"/>
    public bool Diverged => (_condition & StateCondition.Diverged) != 0;

    /// <summary>A state transfer is replacing the state.</summary>
    public bool IsBeingReplaced => (_condition & StateCondition.Fetching) != 0;

    /// <summary>Whether the state is valid for some sequence number: neither being replaced nor diverged.</summary>
    public bool IsWhole => _condition == StateCondition.Whole;

    /// <summary>The state is intact, but may be of a discarded history (<see cref="CheckpointDoubt"/>).</summary>
    public bool IsInDoubt { get; set; }

    /// <summary>The state is whole, and all of its member changes are known.</summary>
    public bool IsComplete => IsWhole && members.Missing.IsZero;

    /// <summary>Whether batches and reads can execute.</summary>
    public bool IsReady => IsComplete && !IsInDoubt;

    /// <summary>
    /// The highest number that prepared here. It may have committed elsewhere, and clients may have read its effects.
    /// If this replica answered from an earlier state, then with f faulty replicas and a lagging one, 2f+1 replies
    /// could contradict those reads. The bound survives rollbacks and restarts.
    /// </summary>
    public SeqNum ReadsFrom { get; private set; }

    /// <summary>The same bound, counting only batches that prepared since this replica started.</summary>
    private SeqNum _readsFromOwn;

    public void MarkDiverged() => _condition |= StateCondition.Diverged;

    public void BeginReplacement() => _condition |= StateCondition.Fetching;

    /// <summary>Reads the state; returns the default if it is not whole, or if the read hits a damaged page.</summary>
    public T? TryRead<T>(Func<StateMachine, T> read)
    {
        try
        {
            return IsWhole ? read(this) : default;
        }
        catch (DamagedStateException)
        {
            return default;
        }
    }

    /// <summary>No read may be answered from a state before this one.</summary>
    public void RaiseReadsFrom(SeqNum seq) => ReadsFrom = SeqNum.Max(ReadsFrom, seq);

    /// <summary>A batch has prepared here.</summary>
    public void NotePrepared(SeqNum seq)
    {
        _readsFromOwn = SeqNum.Max(_readsFromOwn, seq);
        RaiseReadsFrom(seq);
    }

    /// <summary>Caps the read bound: every committed batch is in the new view, or below its start (§3.2.4).</summary>
    public void ExpectNothingAbove(SeqNum last) =>
        (ReadsFrom, _readsFromOwn) = (SeqNum.Min(ReadsFrom, last), SeqNum.Min(_readsFromOwn, last));

    /// <summary>Drops the part of the read bound that dates from before this replica started.</summary>
    public void ResetReadBound() => ReadsFrom = _readsFromOwn;

    /// <summary>
    /// Marks the state whole and passes it to the service, for the first time if the initial image was damaged.
    /// </summary>
    public void BecomeWhole()
    {
        _condition = StateCondition.Whole;
        OpenService();
    }

    private long RecordedSizeBytes =>
        config.Founding.SizeProblem(Replies.GrownBytes) is null ? Replies.GrownBytes : config.ServiceStateBytes;

    /// <summary>
    /// Opens the service, or tells it that the state was replaced. A damaged page marks the state diverged.
    /// </summary>
    private void OpenService()
    {
        try
        {
            RequireKnownVersion();
            members.Follow(Replies.Members.Digest);
            members.UseRegistry(ClientRegistry.Of(Replies.Registry.Read()));
            // While a change is missing, those in force may be of another history: the state's own record has to do.
            OpenRegion(members.Missing.IsZero ? members.InForce.SizeBytes : RecordedSizeBytes);
            if (_isOpen)
            {
                service.StateReplaced();
                return;
            }
        }
        catch (DamagedStateException)
        {
            MarkDiverged();
            return;
        }
        _isOpen = true;
        if (pages.LastCheckpoint.Value == 0)
        {
            pages.AmendFirstCheckpoint();
        }
    }

    /// <summary>Passes the service a region of this size, unless it has one.</summary>
    private void OpenRegion(long size)
    {
        if (size != Region?.SizeBytes)
        {
            Region = null;
            StateRegion region = pages.ServiceWindow(ReplyTable.SizeFor(config), size, config.LayoutBytes);
            service.Open(region);
            Region = region;
        }
    }

    /// <summary>Makes room for a larger region, without any effect on the state.</summary>
    /// <exception cref="StateGrowthException">This replica cannot.</exception>
    public void Reserve(long sizeBytes) =>
        pages.Reserve((ReplyTable.SizeFor(config) + sizeBytes) / PagedState.PageBytes);

    /// <summary>Executes a change of the size: the service gets its new region, and a step to take it over.</summary>
    /// <exception cref="DamagedStateException">As for <see cref="Execute"/>.</exception>
    /// <exception cref="StateGrowthException">This replica cannot continue.</exception>
    public void Grow(long sizeBytes)
    {
        Replies.GrownBytes = sizeBytes;
        OpenRegion(sizeBytes);
        ExecuteOrdered(default, null, default);
    }

    /// <summary>
    /// Rolls back to a held checkpoint; later batches are re-executed, or their state is fetched. The service is
    /// notified now, or when the state is whole again.
    /// </summary>
    public void RollBack(SeqNum checkpoint)
    {
        leases.OnRolledBack();
        pages.RollbackTo(checkpoint);
        if (IsWhole)
        {
            OpenService();
        }
        RaiseReadsFrom(LastExecuted);
        LastExecuted = LastCommitted = checkpoint;
        observer?.OnRolledBack(id, checkpoint);
    }

    /// <summary>
    /// Handles a state that claims an impossible checkpoint: all of it is compared with the other replicas' state. Its
    /// execution history may be an attacker's, so it does not raise the read bound.
    /// </summary>
    public void Distrust()
    {
        SeqNum readsFrom = ReadsFrom;
        MarkDiverged();
        RollBack(pages.CheckpointAt(0));
        pages.RecomputeDigestsOfMemory();
        pages.Distrust();
        ReadsFrom = readsFrom;
        LastExecuted = LastCommitted = default;
        observer?.OnRolledBack(id, default);
    }

    /// <summary>Continues from a fetched checkpoint, whose pages are installed.</summary>
    public void ContinueFrom(SeqNum checkpoint) => _inherited = LastExecuted = LastCommitted = checkpoint;

    /// <summary>The last held checkpoint that is not above a number.</summary>
    public SeqNum LastCheckpointThrough(SeqNum seq, SeqNum stable)
    {
        SeqNum last = stable;
        for (int i = 0; i < pages.CheckpointCount; i++)
        {
            if (pages.CheckpointAt(i) <= seq)
            {
                last = pages.CheckpointAt(i);
            }
        }
        return last;
    }

    /// <exception cref="UnknownVersionException">This build cannot execute the state's protocol version.</exception>
    private void RequireKnownVersion()
    {
        if (Replies.Version > supported)
        {
            throw new UnknownVersionException(Replies.Version, supported);
        }
    }

    /// <summary>Begins the next batch, whether live, replayed from the log or learned from others.</summary>
    /// <returns>Its agreed wall-clock time.</returns>
    public long Begin(LogEntry entry, bool tentative)
    {
        BfsAssert.That(IsReady);
        RaiseVersionFor(entry);
        _version = (int)Replies.Version;
        LastExecuted = entry.Seq;
        if (tentative)
        {
            TentativeView = entry.View;
        }
        _time = entry.ItemCount == 0 ? default : Replies.AdvanceTime(entry.TimeNanos, Settings);
        _proposedNanos = entry.TimeNanos;
        return _time.Clock;
    }

    /// <summary>
    /// No request executes under a version below its generation, so clients need no code for earlier versions. This
    /// takes no replica's consent: a replica that can read the request supports that version.
    /// </summary>
    private void RaiseVersionFor(LogEntry entry)
    {
        for (int i = 0; i < entry.ItemCount && Replies.RecordedVersion < config.Generation; i++)
        {
            int generation = Request.Parse(entry.RequestOf(entry.Items[i]), config.Format).Generation;
            if (generation > Replies.RecordedVersion)
            {
                Replies.Version = generation;
            }
        }
    }

    /// <summary>
    /// Whether a replica's request in the current batch is from its current incarnation. A predecessor may have had a
    /// request ordered before its key was retired.
    /// </summary>
    public bool IsOfMember(ReplicaId replica, in Request request) => _version < ProtocolFeatures.Incarnations
        || request.Session == MemberChain.Incarnation(members.InForce, replica);

    /// <summary>Executes a request of the current batch, and stores its result for retransmissions.</summary>
    /// <returns>The result, valid until the next execution.</returns>
    /// <exception cref="DamagedStateException">
    /// The request read a page that is damaged on disk: the whole batch must be rolled back.
    /// </exception>
    public ReadOnlySpan<byte> Execute(int client, in Request request, out Digest digest)
    {
        ClientInfo rights = members.InForce.Clients[client];
        if (rights is { SilenceSeconds: > 0, Exists: true })
        {
            Replies.NoteHeard(client, _time.Clock);
        }
        int length = IsRefused(rights, request, _version) ? service.Refuse(request.Operation, _result)
            : ExecuteOrdered(request.Client, rights, request.Operation);
        ReadOnlySpan<byte> result = _result.AsSpan(0, length);
        digest = ContentDigest.Of(result);
        Replies.Store(client, request.Slot, request.Session, request.Timestamp, digest, result);
        if (_version >= ProtocolFeatures.Verifiers)
        {
            Replies.AddToVerifier(client, request.Slot, request.Session, request.Timestamp);
        }
        _executedIn[(client * config.SlotsPerClient) + request.Slot] = LastExecuted.Value;
        return result;
    }

    /// <summary>Whether the service has background work. Earlier protocol versions have none.</summary>
    /// <param name="wallNanos">This replica's clock. It only prompts a request: execution uses the agreed one.</param>
    public bool HasBackgroundWorkAt(long wallNanos) => HasBackgroundWorkIn((int)Replies.Version, ClockAt(wallNanos));

    /// <summary>The agreed wall-clock time of the next batch, if this time is proposed for it.</summary>
    public long ClockAt(long proposedNanos) => Replies.Time.Next(proposedNanos, (int)Replies.Version, Settings).Clock;

    public ServiceUsage? Usage =>
        service.UsageIn(new ExecutionContext { Version = (int)Replies.Version, SpaceLimit = Replies.SpaceLimit });

    private bool HasBackgroundWorkIn(int version, long clockNanos) => version >= ProtocolFeatures.BackgroundWork
        && service.HasChoresIn(
            new ExecutionContext { Version = version, Clients = members.InForce.Clients, ClockNanos = clockNanos });

    /// <summary>Whether the current batch executes under a version with one of the engine's features.</summary>
    public bool BatchHas(int feature) => _version >= feature;

    /// <summary>Runs a step of background work, if the current batch's version supports it.</summary>
    /// <returns>Whether it did any.</returns>
    /// <exception cref="DamagedStateException">As for <see cref="Execute"/>.</exception>
    public bool DoBackgroundWork(bool isLarge)
    {
        bool does = HasBackgroundWorkIn(_version, _time.Clock);
        if (does)
        {
            ExecuteOrdered(default, null, default, isLarge);
        }
        return does;
    }

    /// <summary>Executes the operation of a change that the administrators have signed.</summary>
    /// <exception cref="DamagedStateException">As for <see cref="Execute"/>.</exception>
    public void ExecuteCommand(ReadOnlySpan<byte> operation) => ExecuteOrdered(default, null, operation);

    /// <summary>Prepares the place of a client that the current batch has admitted.</summary>
    /// <returns>Whether another has had it before.</returns>
    /// <exception cref="DamagedStateException">As for <see cref="Execute"/>.</exception>
    public bool Admit(int client)
    {
        ClientInfo admitted = members.InForce.Clients[client];
        if (admitted.Generation > 0)
        {
            Replies.Reuse(client, admitted.Generation);
            service.Forget(ContextOf(admitted.Id, rights: null));
        }
        if (admitted.SilenceSeconds > 0)
        {
            Replies.NoteHeard(client, _time.Clock);
        }
        return admitted.Generation > 0;
    }

    /// <summary>
    /// The keys in use may be ahead of the state, or behind it. So a request may be of a client whose addition is not
    /// in the state, or of another holder of the place.
    /// </summary>
    private bool IsRefused(ClientInfo rights, in Request request, int version) => rights.IsRevoked
        || (!rights.Exists && config.HasAdministrators && version >= ProtocolFeatures.RefusesNonMembers)
        || (version >= ProtocolFeatures.ReusedPlaces && !ClientCounters.IsOf(request.Session, rights.Generation));

    private ExecutionContext ContextOf(ClientId client, ClientInfo? rights) =>
        new(client, _time.Logical, ReadOnly: false, Parts: leases.Parts)
        {
            ClockNanos = _time.Clock,
            StepBackNanos = _time.Clock - _proposedNanos,
            ElapsedNanos = _time.Elapsed,
            SpaceLimit = Replies.SpaceLimit,
            Rights = rights,
            Clients = members.InForce.Clients,
            Version = _version,
            DataFragments = Settings.DataFragments,
        };

    private int ExecuteOrdered(ClientId client, ClientInfo? rights, ReadOnlySpan<byte> operation,
        bool isLargeStep = false)
    {
        int length = service.Execute(ContextOf(client, rights) with { IsLargeStep = isLargeStep }, operation, _result);
        if (pages.IsDamaged)
        {
            throw new DamagedStateException("the service went on though it met a damaged page");
        }
        BfsAssert.That(length >= 0 && length <= _result.Length);
        return length;
    }

    /// <summary>
    /// The last batch on which a slot's last reply can depend: the one that executed it, or the checkpoint of the image
    /// or fetched state that contained it.
    /// </summary>
    public SeqNum ExecutedThrough(int place) => new(Math.Max(_executedIn[place], _inherited.Value));

    /// <summary>Whether a slot's last reply may still be rolled back.</summary>
    public bool IsTentativeReply(int client, int slot) =>
        _executedIn[(client * config.SlotsPerClient) + slot] > LastCommitted.Value;

    /// <summary>The bytes of state that the service uses, if it counts them.</summary>
    public long? SpaceUsed => service.SpaceUsed;

    /// <summary>
    /// Whether the service takes an operation of this size, and every replica's build can read it. The latter stays
    /// true while the state is being replaced.
    /// </summary>
    public bool TakesBulk(int operationBytes) => operationBytes <= service.MaxOperationBytes
        && (_allReadBulk = _allReadBulk || TryRead(static m => m.Replies.Version) >= ProtocolFeatures.BulkRequests);

    public bool IsReadOnly(in Request request) => service.IsReadOnly(request.Operation);

    /// <summary>Executes a read-only request; <see cref="CompleteRead"/> gives its result.</summary>
    /// <returns>The length of the result.</returns>
    /// <exception cref="ColdPageException">The loader's present attempt is given up.</exception>
    public int Read(in Request request)
    {
        pages.ReadOnlyGuard = true;
        _resultPages.Clear();
        ClientInfo rights = members.InForce.Clients[config.ClientIndex(request.Client)];
        (BatchTime time, int version) = (Replies.Time, (int)Replies.Version);
        try
        {
            pages.Loader?.MayInterrupt = service.ReadsAreRepeatable;
            if (IsRefused(rights, request, version))
            {
                return service.Refuse(request.Operation, _result);
            }
            return service.Execute(
                new ExecutionContext(request.Client, time.Logical, ReadOnly: true, _resultPages, leases.Parts)
                {
                    ClockNanos = time.Clock,
                    ElapsedNanos = time.Elapsed,
                    SpaceLimit = Replies.SpaceLimit,
                    Rights = rights,
                    Clients = members.InForce.Clients,
                    Version = version,
                }, request.Operation, _result);
        }
        finally
        {
            pages.ReadOnlyGuard = false;
            pages.Loader?.MayInterrupt = false;
        }
    }

    /// <inheritdoc cref="ResultPages.TryLoad"/>
    public bool TryLoadResult(int length, bool whole) => _resultPages.TryLoad(length, whole);

    /// <summary>Whether <see cref="Preload"/> does anything. It would only slow a state that is in memory.</summary>
    public bool Preloads => pages.Loader is { IsCold: true } && IsReady;

    /// <summary>Has the cold pages loaded that an ordered request is likely to need.</summary>
    public void Preload(in Request request)
    {
        if (!Preloads)
        {
            return;
        }
        PageLoader loader = pages.Loader!;
        loader.BeginAttempt(ColdPolicy.LoadAhead);
        try
        {
            (pages.ReadOnlyGuard, loader.MayInterrupt) = (true, true);
            service.Preload(request.Operation, (int)Replies.Version);
        }
        catch (Exception e) when (e is ColdPageException or DamagedStateException)
        {
            // The execution reads the rest.
        }
        finally
        {
            (pages.ReadOnlyGuard, loader.MayInterrupt) = (false, false);
        }
        _ = loader.HasWanted();
    }

    /// <param name="whole">The full result is sent, not just its digest, so its pages are copied.</param>
    public ReadOnlySpan<byte> CompleteRead(int length, bool whole, ReplicaCounters counters, out Digest digest)
    {
        Span<byte> result = _result.AsSpan(0, length);
        digest = _resultPages.Complete(result, whole);
        (counters.ReadBlocksKnown, counters.ReadBlocksHashed) = (_resultPages.BlocksKnown, _resultPages.BlocksHashed);
        return result;
    }

    /// <summary>The last executed batch has committed.</summary>
    /// <exception cref="UnknownVersionException">The batch upgraded to a version that this build lacks.</exception>
    public void Commit(SeqNum seq, in Digest digest)
    {
        LastCommitted = seq;
        _committed[seq.Value % _committed.Length] = (seq, digest);
        RequireKnownVersion();
    }

    /// <summary>The digest of a recently committed batch.</summary>
    public bool TryFindCommitted(SeqNum seq, out Digest digest)
    {
        (SeqNum found, digest) = _committed[seq.Value % _committed.Length];
        return found == seq && seq.Value > 0;
    }

    /// <summary>Stops reporting the batches at these numbers to other replicas as committed.</summary>
    public void DiscardCommitted(SeqNum from, SeqNum through)
    {
        foreach (ref (SeqNum Seq, Digest Digest) committed in _committed.AsSpan())
        {
            if (committed.Seq >= from && committed.Seq <= through)
            {
                committed = default;
            }
        }
    }
}
