using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>Nothing executes unless the state is whole. Both flags together are a repair.</summary>
[Flags]
internal enum StateCondition
{
    Whole = 0,

    /// <summary>It is damaged, or not what a quorum has at the same number.</summary>
    Diverged = 1,

    /// <summary>Another state is being fetched in its place.</summary>
    Fetching = 2,
}

/// <summary>
/// The replicated state and how far it has come: executes batches in their order, one of them tentatively (§5.1.2), and
/// goes back to a checkpoint when that, or what it rests on, turns out to be wrong.
/// </summary>
internal sealed class StateMachine
{
    private readonly ReplicaId _id;
    private readonly ClusterConfig _config;
    private readonly PagedState _pages;
    private readonly IService _service;
    private readonly IReplicaObserver? _observer;
    private readonly LeaseTable _leases;
    private readonly Members _members;
    private readonly int _supported;
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly ResultPages _resultPages;

    // Per slot the batch in which its last request was executed here.
    private readonly long[] _executedIn;

    /// <summary>The last checkpoint that this process did not execute itself: its image, or a fetched state.</summary>
    private SeqNum _inherited;

    // The last batches that committed here, by number modulo 2L, which is how far back the log may still have them.
    private readonly (SeqNum Seq, Digest Digest)[] _committed;
    private StateCondition _condition;
    private bool _isOpen;

    /// <summary>What the present batch is executed by: the version that was in force before it.</summary>
    private int _version;
    private BatchTime _time;

    /// <param name="leases">Says where the service names what it touches.</param>
    /// <param name="supported">The latest version that can be executed here.</param>
    public StateMachine(ReplicaId id, ClusterConfig config, PagedState pages, IService service, LeaseTable leases,
        Members members, IReplicaObserver? observer, int supported)
    {
        (_id, _config, _pages, _service, _leases, _members, _observer, _supported) =
            (id, config, pages, service, leases, members, observer, supported);
        long tableBytes = ReplyTable.SizeFor(config);
        Replies = new ReplyTable(pages.Window(0, tableBytes), config);
        _resultPages = new ResultPages(pages, tableBytes);
        _executedIn = new long[config.RequesterCount * config.SlotsPerClient];
        _committed = new (SeqNum, Digest)[2 * config.LogSize];
        LastExecuted = LastCommitted = _inherited = pages.LastCheckpoint;
        _condition = pages.IsTrusted ? StateCondition.Whole : StateCondition.Diverged;
    }

    /// <summary>The last reply of each slot, and agreed time: part of the state.</summary>
    public ReplyTable Replies { get; }

    /// <summary>The last batch executed, tentatively or not.</summary>
    public SeqNum LastExecuted { get; private set; }

    /// <summary>The last batch executed and known to have committed.</summary>
    public SeqNum LastCommitted { get; private set; }

    /// <summary>The last batch may still be undone.</summary>
    public bool IsTentative => LastExecuted > LastCommitted;

    /// <summary>
    /// The view of the batch that was last executed tentatively: its replies are of that view, though the replica has
    /// left it.
    /// </summary>
    public View TentativeView { get; private set; }

    /// <summary>The state is damaged, or not what a quorum has at the same number.</summary>
    public bool Diverged => (_condition & StateCondition.Diverged) != 0;

    /// <summary>Another state is being fetched in its place.</summary>
    public bool IsBeingReplaced => (_condition & StateCondition.Fetching) != 0;

    /// <summary>Whether the state is that of some number: neither being replaced nor in doubt.</summary>
    public bool IsWhole => _condition == StateCondition.Whole;

    /// <summary>
    /// Whether batches and reads can be executed: the state is whole, and all member changes that it names are known.
    /// </summary>
    public bool IsReady => IsWhole && _members.Missing.IsZero;

    /// <summary>
    /// The highest number that prepared here: it may have committed elsewhere, and clients may have read what it left.
    /// With f liars and a replica that is behind, 2f+1 would contradict them if this one answered from a state before
    /// it. That holds over rollbacks and restarts.
    /// </summary>
    public SeqNum ReadsFrom { get; private set; }

    /// <summary>The same of what has prepared since this replica started.</summary>
    private SeqNum _readsFromOwn;

    public void MarkDiverged() => _condition |= StateCondition.Diverged;

    public void BeginReplacement() => _condition |= StateCondition.Fetching;

    /// <summary>What the state says; the default while it is not whole, or if a page that is read is damaged.</summary>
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
    public void RaiseReadsFrom(SeqNum seq) => ReadsFrom = seq > ReadsFrom ? seq : ReadsFrom;

    /// <summary>A batch has prepared here.</summary>
    public void NotePrepared(SeqNum seq)
    {
        _readsFromOwn = seq > _readsFromOwn ? seq : _readsFromOwn;
        RaiseReadsFrom(seq);
    }

    /// <summary>What committed anywhere is in the new view, or below where it starts (§3.2.4).</summary>
    public void ExpectNothingAbove(SeqNum last)
    {
        ReadsFrom = ReadsFrom > last ? last : ReadsFrom;
        _readsFromOwn = _readsFromOwn > last ? last : _readsFromOwn;
    }

    /// <summary>What was executed here before the replica started means nothing to anybody.</summary>
    public void ForgetReadsBeforeStart() => ReadsFrom = _readsFromOwn;

    /// <summary>
    /// The service may look at the state, for the first time if the image that the replica started from was damaged.
    /// </summary>
    public void BecomeWhole()
    {
        _condition = StateCondition.Whole;
        OpenService();
    }

    /// <summary>The service looks at a state that it does not know, if that is not damaged on disk.</summary>
    private void OpenService()
    {
        try
        {
            RequireKnownVersion();
            _members.Follow(Replies.Members.Digest);
            if (_isOpen)
            {
                _service.StateReplaced();
                return;
            }
            _service.Open(_pages.Window(ReplyTable.SizeFor(_config), _config.ServiceStateBytes));
        }
        catch (DamagedStateException)
        {
            MarkDiverged();
            return;
        }
        _isOpen = true;
        if (_pages.LastCheckpoint.Value == 0)
        {
            _pages.AmendFirstCheckpoint();
        }
    }

    /// <summary>
    /// Back to a checkpoint that is held: what follows it is executed again, or fetched. The service is told now, or
    /// when the state is whole again.
    /// </summary>
    public void RollBack(SeqNum checkpoint)
    {
        _pages.RollbackTo(checkpoint);
        if (IsWhole)
        {
            OpenService();
        }
        RaiseReadsFrom(LastExecuted);
        LastExecuted = LastCommitted = checkpoint;
        _observer?.OnRolledBack(_id, checkpoint);
    }

    /// <summary>
    /// The state claims to be of a checkpoint that nobody can have: whatever it is, all of it is compared with the
    /// others'. What it had executed may be an attacker's doing, and binds nobody.
    /// </summary>
    public void Distrust()
    {
        SeqNum readsFrom = ReadsFrom;
        MarkDiverged();
        RollBack(_pages.CheckpointAt(0));
        _pages.DistrustAll();
        ReadsFrom = readsFrom;
        LastExecuted = LastCommitted = default;
        _observer?.OnRolledBack(_id, default);
    }

    /// <summary>The pages are those of a checkpoint that was fetched.</summary>
    public void ContinueFrom(SeqNum checkpoint) => _inherited = LastExecuted = LastCommitted = checkpoint;

    /// <summary>The last checkpoint that is held and not above a number.</summary>
    public SeqNum LastCheckpointThrough(SeqNum seq, SeqNum stable)
    {
        SeqNum last = stable;
        for (int i = 0; i < _pages.CheckpointCount; i++)
        {
            last = _pages.CheckpointAt(i) <= seq ? _pages.CheckpointAt(i) : last;
        }
        return last;
    }

    /// <exception cref="UnknownVersionException">What follows this state is not executed here.</exception>
    private void RequireKnownVersion()
    {
        if (Replies.Version > _supported)
        {
            throw new UnknownVersionException(Replies.Version, _supported);
        }
    }

    /// <summary>Begins the next batch, be it live, replayed from the log or learned from others.</summary>
    /// <returns>Its agreed wall-clock time.</returns>
    public long Begin(LogEntry entry, bool tentative)
    {
        BfsAssert.That(IsReady);
        _version = (int)Replies.Version;
        LastExecuted = entry.Seq;
        TentativeView = tentative ? entry.View : TentativeView;
        _time = entry.ItemCount == 0 ? default : Replies.AdvanceTime(entry.TimeNanos, _config);
        return _time.Clock;
    }

    /// <summary>
    /// Whether a replica's request of the present batch is from the machine that has its place in this state. Its
    /// predecessor may have got one ordered before its key was retired.
    /// </summary>
    public bool IsOfMember(ReplicaId replica, in Request request) =>
        _version < ProtocolFeatures.Incarnations || request.Session == Peers.Incarnation(_members.InForce, replica);

    /// <summary>Executes a request of the present batch and keeps its result for whoever asks again.</summary>
    /// <returns>The result, until the next execution.</returns>
    /// <exception cref="DamagedStateException">
    /// It rests on pages that are damaged on disk: the whole batch is to be undone.
    /// </exception>
    public ReadOnlySpan<byte> Execute(int client, in Request request, out Digest digest)
    {
        ClientInfo rights = _members.InForce.Clients[client];
        int length = rights.IsRevoked ? _service.Refuse(request.Operation, _result)
            : ExecuteOrdered(request.Client, rights, request.Operation);
        ReadOnlySpan<byte> result = _result.AsSpan(0, length);
        digest = ContentDigest.Of(result);
        Replies.Store(client, request.Slot, request.Session, request.Timestamp, digest, result);
        if (_version >= ProtocolFeatures.Verifiers)
        {
            Replies.AddToVerifier(client, request.Slot, request.Session, request.Timestamp);
        }
        _executedIn[(client * _config.SlotsPerClient) + request.Slot] = LastExecuted.Value;
        return result;
    }

    /// <summary>
    /// Whether the service has something to do that nobody asked for. Earlier builds know nothing of it.
    /// </summary>
    public bool HasBackgroundWork => HasBackgroundWorkIn((int)Replies.Version);

    private bool HasBackgroundWorkIn(int version) => version >= ProtocolFeatures.BackgroundWork
        && _service.HasChoresIn(new ExecutionContext { Version = version, Clients = _members.InForce.Clients });

    /// <summary>Has the service do some of that, if the present batch is executed by a version that knows it.</summary>
    /// <returns>Whether it did any.</returns>
    /// <exception cref="DamagedStateException">As for <see cref="Execute"/>.</exception>
    public bool DoBackgroundWork()
    {
        bool does = HasBackgroundWorkIn(_version);
        if (does)
        {
            ExecuteOrdered(default, null, default);
        }
        return does;
    }

    private int ExecuteOrdered(ClientId client, ClientInfo? rights, ReadOnlySpan<byte> operation)
    {
        int length = _service.Execute(new ExecutionContext(client, _time.Logical, ReadOnly: false, Parts: _leases.Parts)
        {
            ClockNanos = _time.Clock,
            ElapsedNanos = _time.Elapsed,
            SpaceLimit = Replies.SpaceLimit,
            Rights = rights,
            Clients = rights is null ? _members.InForce.Clients : null,
            Version = _version,
        }, operation, _result);
        if (_pages.IsDamaged)
        {
            throw new DamagedStateException("the service went on though it met a damaged page");
        }
        BfsAssert.That(length >= 0 && length <= _result.Length);
        return length;
    }

    /// <summary>
    /// What the last reply of a slot rests on is of this number at the latest: it was executed there, or came with an
    /// image or a fetched state.
    /// </summary>
    public SeqNum ExecutedThrough(int place) => new(Math.Max(_executedIn[place], _inherited.Value));

    /// <summary>Whether the last reply of a slot may still be undone.</summary>
    public bool IsTentativeReply(int client, int slot) =>
        _executedIn[(client * _config.SlotsPerClient) + slot] > LastCommitted.Value;

    /// <summary>Bytes of its state that the service has in use, if it counts them.</summary>
    public long? SpaceUsed => _service.SpaceUsed;

    public bool IsReadOnly(in Request request) => _service.IsReadOnly(request.Operation);

    /// <summary>Executes a read-only request; <see cref="CompleteRead"/> gives its result.</summary>
    /// <returns>The length of the result.</returns>
    public int Read(in Request request)
    {
        _pages.ReadOnlyGuard = true;
        _resultPages.Clear();
        ClientInfo rights = _members.InForce.Clients[_config.ClientIndex(request.Client)];
        BatchTime time = Replies.Time;
        try
        {
            return rights.IsRevoked ? _service.Refuse(request.Operation, _result) : _service.Execute(
                new ExecutionContext(request.Client, time.Logical, ReadOnly: true, _resultPages, _leases.Parts)
                {
                    ClockNanos = time.Clock,
                    ElapsedNanos = time.Elapsed,
                    SpaceLimit = Replies.SpaceLimit,
                    Rights = rights,
                    Version = (int)Replies.Version,
                }, request.Operation, _result);
        }
        finally
        {
            _pages.ReadOnlyGuard = false;
        }
    }

    /// <param name="whole">The result is sent, not its digest alone: then the pages in it are copied.</param>
    public ReadOnlySpan<byte> CompleteRead(int length, bool whole, ReplicaCounters counters, out Digest digest)
    {
        Span<byte> result = _result.AsSpan(0, length);
        digest = _resultPages.Complete(result, whole);
        (counters.ReadBlocksKnown, counters.ReadBlocksHashed) = (_resultPages.BlocksKnown, _resultPages.BlocksHashed);
        return result;
    }

    /// <summary>The batch that was executed last has committed.</summary>
    /// <exception cref="UnknownVersionException">In it the others went over to a version that is not known
    /// here.</exception>
    public void Commit(SeqNum seq, in Digest digest)
    {
        LastCommitted = seq;
        _committed[seq.Value % _committed.Length] = (seq, digest);
        RequireKnownVersion();
    }

    /// <summary>What committed at a number, if that is not too long ago.</summary>
    public bool TryFindCommitted(SeqNum seq, out Digest digest)
    {
        (SeqNum found, digest) = _committed[seq.Value % _committed.Length];
        return found == seq && seq.Value > 0;
    }

    /// <summary>Others are not told any more what committed at these numbers.</summary>
    public void ForgetCommitted(SeqNum from, SeqNum through)
    {
        foreach (ref (SeqNum Seq, Digest Digest) committed in _committed.AsSpan())
        {
            committed = committed.Seq >= from && committed.Seq <= through ? default : committed;
        }
    }
}
