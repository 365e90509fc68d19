using BfsCore.Engine;
using BfsCore.Engine.Administration;
using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Clients;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Views;
using BfsCore.Messages.Authentication;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// A replica as a deterministic state machine (chapters 2, 3 and 5). One thread owns it. It is entered through
/// <see cref="Step"/> for every message, and through <see cref="Tick"/> after each group of messages and at
/// <see cref="NextDeadlineMicros"/>. Its effects leave through the ports and the host's callbacks.
/// </summary>
public sealed class Replica : IServerEngine
{
    /// <summary>
    /// The shortest time between two recoveries of a replica: each makes all refresh their keys and fill the log. The
    /// thesis proposes half of T_w, but operators recover replicas by hand too.
    /// </summary>
    public const long RecoveryIntervalNanos = RecoveryOperation.IntervalNanos;

    private readonly PagedState _pages;
    private readonly ReplicaComponents _parts;
    private readonly ReplicaCore _core;
    private readonly MessageDispatcher _dispatcher;
    private readonly ReplicaScheduler _scheduler;
    private readonly ReplicaInvariants _invariants;

    /// <param name="pages">All replicated memory; <see cref="StateBytes"/> says how much is needed.</param>
    /// <param name="observer">Told what is executed, for checkers; may be null.</param>
    /// <exception cref="UnknownVersionException">The state is of a later protocol version. <see cref="Step"/> and
    /// <see cref="Tick"/> throw it too, when the others switch to one.</exception>
    public Replica(ReplicaId id, ClusterConfig config, PagedState pages, IService service, INetwork network,
        IEntropy entropy, IKeyExchange exchange, IStableStore store, IVoteLog votes, IReplicaObserver? observer = null)
        : this(id, config, pages, service, network, entropy, exchange, store, votes, observer, ProtocolVersion.Latest)
    {
    }

    /// <param name="speaks">The latest protocol version that it supports, as if it were another build.</param>
    internal Replica(ReplicaId id, ClusterConfig config, PagedState pages, IService service, INetwork network,
        IEntropy entropy, IKeyExchange exchange, IStableStore store, IVoteLog votes, IReplicaObserver? observer,
        int speaks, IReplicaEvents? events = null)
    {
        var ports = new ReplicaPorts(network, entropy, exchange, store, votes, events ?? IReplicaEvents.None, observer);
        _parts = new ReplicaComponents(id, config, pages, service, ports, speaks);
        (_pages, _core) = (pages, _parts.Core);
        _dispatcher = new MessageDispatcher(_parts);
        _scheduler = new ReplicaScheduler(_parts);
        _invariants = new ReplicaInvariants(_parts, pages);
        if (pages.IsTrusted)
        {
            // Any key refresh that this posts is the one of the start.
            _parts.Machine.BecomeWhole();
            _parts.Recoveries.FollowState();
        }
    }

    public ReplicaId Id => _core.Id;
    internal ReplicaCounters Counters => _core.Counters;

    /// <summary>When <see cref="Tick"/> is needed at the latest, on the monotonic clock.</summary>
    public long NextDeadlineMicros => _scheduler.NextDeadlineMicros;

    /// <summary>A batch is in flight: votes for it are due.</summary>
    public bool ExpectsMessages => _parts.Backlog.ExpectsVotes;

    /// <summary>Bytes held for requests that wait or are in the log.</summary>
    public long RequestBytesHeld => _core.Pool.InUseBytes;

    public View View => _core.View.Current;
    public bool IsPrimary => _core.View.IsPrimary;

    /// <summary>False during a view change.</summary>
    public bool ViewActive => _core.View.IsActive;

    /// <summary>The view change in progress, or the last one; all zero if there was none since the start.</summary>
    internal ViewChangeSummary LastViewChange => _parts.ViewChangeReport.Last;

    internal ViewChangeReason LastViewChangeReason => LastViewChange.Reason;

    /// <summary>Batches of the view that have not arrived; without them it is not ready for new ones.</summary>
    public int BatchesMissing => _parts.Decided.Missing.Count;

    /// <summary>The last batch executed, tentatively or not.</summary>
    public SeqNum LastExecuted => _parts.Machine.LastExecuted;

    /// <summary>The last batch executed and known to have committed.</summary>
    public SeqNum LastCommitted => _parts.Machine.LastCommitted;

    public SeqNum StableCheckpoint => _core.Marks.Stable;
    public Digest StableDigest => _pages.CheckpointDigest(StableCheckpoint);

    /// <summary>Whether the state is that of some sequence number: neither being fetched nor diverged.</summary>
    public bool StateIsWhole => _parts.Machine.IsWhole;

    /// <summary>
    /// The state is damaged, or a quorum has another one at the same number. The replica votes for no checkpoint until
    /// it has fetched the state.
    /// </summary>
    public bool Diverged => _parts.Machine.Diverged;

    /// <summary>The checkpoint that is being fetched; zero if none is.</summary>
    public SeqNum TransferTarget => _parts.Fetch.Checkpoint;

    /// <summary>Pages of the running transfer that were fetched so far.</summary>
    public long TransferPages => _parts.Fetch.Pages;

    /// <summary>Pages of the running transfer that are known to differ and have not arrived.</summary>
    public long TransferPagesMissing => _parts.Fetch.PagesMissing;

    /// <summary>Partitions that the running transfer has not examined yet; pages may be missing there too.</summary>
    public long TransferPartsUnknown => _parts.Fetch.PartitionsUnknown;

    /// <summary>An estimate of the pages that the running transfer has yet to fetch.</summary>
    internal long TransferPagesLeft => _parts.Fetch.PagesLeft;

    /// <inheritdoc cref="StateFetch.Work"/>
    internal long TransferWork => _parts.Fetch.Work;

    /// <summary>
    /// The state was fetched, and the log does not lead to it: the host must save the image of the stable checkpoint.
    /// Until then the replica votes for what follows, but announces no checkpoint.
    /// </summary>
    public bool ImageNeeded => _parts.Sync.ImageNeeded;

    /// <summary>It executes but does not vote, because it may have lost votes.</summary>
    public bool IsSilent => !_core.Mode.IsVoting;

    /// <summary>The recovery that this replica was started for.</summary>
    internal RecoveryReport Recovery => _parts.Recovery.Report;

    /// <summary>The replicas whose recovery takes longer than it may, one bit each (§4.3.3, pitfall 42).</summary>
    public ulong SlowRecoveries => _parts.Recoveries.Slow;

    /// <summary>Keys and addresses of the members that the replicated state names.</summary>
    public ClusterConfig MembersInForce => _parts.Members.InForce;

    /// <summary>Another machine has taken this replica's place: nobody listens to it any more.</summary>
    public bool IsReplaced => _core.Peers.IsReplaced;

    /// <summary>The protocol version that the replicas use; null while this one has no whole state.</summary>
    public int? VersionInForce => _parts.Versions.InForce;

    public long? SpaceUsed => _parts.Space.Used;

    /// <summary>How many bytes the service may use, as the replicas agree; null until one has reported.</summary>
    public long? SpaceLimit => _parts.Space.Limit;

    /// <summary>
    /// The agreed limit is above this host's own. That can be so at no more than f replicas at a time.
    /// </summary>
    public bool HasLeastSpace => _parts.Space.HasLeast;

    /// <summary>Called when a checkpoint has become stable: the host may save its pages.</summary>
    public Action<SeqNum>? CheckpointBecameStable
    {
        get => _core.Host.CheckpointBecameStable;
        set => _core.Host.CheckpointBecameStable = value;
    }

    /// <summary>Called when a state transfer has ended.</summary>
    internal Action<StateTransferReport>? StateTransferred
    {
        get => _core.Host.StateTransferred;
        set => _core.Host.StateTransferred = value;
    }

    /// <summary>Called with the number of a page that was found damaged, on disk or in memory.</summary>
    public Action<long>? DamagedPageFound
    {
        get => _core.Host.DamagedPageFound;
        set => _core.Host.DamagedPageFound = value;
    }

    /// <summary>
    /// Called when the state turns out to be of no checkpoint: the saved image must not be relied on.
    /// </summary>
    public Action? StateDistrusted
    {
        get => _core.Host.StateDistrusted;
        set => _core.Host.StateDistrusted = value;
    }

    /// <summary>Called when a change of the members is durable: the host stores it for the next start.</summary>
    public Action<MemberChange>? MembersChanged
    {
        get => _core.Host.MembersChanged;
        init => _core.Host.MembersChanged = value;
    }

    /// <summary>
    /// Backpressure: while the host cannot save as fast as batches execute, no checkpoint is announced. If more than f
    /// replicas hold back, ordering stops at the high water mark, and nobody is taken for faulty.
    /// </summary>
    public Func<bool> HoldsCheckpointsBack
    {
        get => _core.Host.HoldsCheckpointsBack;
        set => _core.Host.HoldsCheckpointsBack = value;
    }

    /// <summary>How much more the host can leave unsaved; paced requests wait before it holds back.</summary>
    internal Func<long> UnsavedRoomBytes
    {
        get => _core.Host.UnsavedRoomBytes;
        set => _core.Host.UnsavedRoomBytes = value;
    }

    /// <summary>Whether the host's saves keep up with the pages that background work clears.</summary>
    internal Func<bool> HasRoomForLargeStep
    {
        get => _core.Host.HasRoomForLargeStep;
        set => _core.Host.HasRoomForLargeStep = value;
    }

    /// <summary>Takes a large transfer to the disk in steps; without it, a transfer stays in memory.</summary>
    internal IPartialSaves? PartialSaves
    {
        get => _core.Host.PartialSaves;
        set => _core.Host.PartialSaves = value;
    }

    /// <summary>The scale of backpressure. Simulations lower it, to reach its limits with little data.</summary>
    internal int CreditUnitBytes
    {
        get => _core.Host.CreditUnitBytes;
        set => _core.Host.CreditUnitBytes = value;
    }

    /// <summary>Whether the service can use a larger region; if not, no change of size is proposed.</summary>
    internal bool ServiceGrows
    {
        get => _core.Host.ServiceGrows;
        set => _core.Host.ServiceGrows = value;
    }

    /// <summary>The host scrubs the state, and calls <see cref="NoteScrubbed"/>; the engine then does not.</summary>
    internal bool HostScrubs
    {
        get => _core.Host.Scrubs;
        set => _core.Host.Scrubs = value;
    }

    /// <inheritdoc cref="StateMachine.Region"/>
    internal StateRegion? Region => _parts.Machine.Region;

    /// <summary>For the simulator's faulty replicas, which lie under their own keys.</summary>
    internal ReplicaKeys Keys => _core.Keys;

    internal Testifier Testifier => _parts.Testifier;

    /// <summary>The members, addresses and settings as of the last durable change.</summary>
    internal ClusterConfig Applied => _core.Peers.Applied;

    internal SeqNum LowWaterMark => _core.Marks.Low;
    internal bool IsBlank => _core.Mode.IsBlank;
    internal bool MayHaveLostVotes => _core.Mode.MayHaveLostVotes;
    internal bool IsProvisional => _core.Mode.IsProvisional;
    internal bool HasHistory => _parts.Rejoin.HasHistory;
    internal ReplicaHealth Health => new(_parts);

    /// <summary>Agreed wall-clock time of the last batch; 0 while there is no whole state.</summary>
    internal long AgreedClockNanos => _parts.Machine.TryRead(static machine => machine.Replies.Time.Clock);

    /// <summary>The strictly increasing time of the last batch; 0 while there is no whole state.</summary>
    internal long AgreedNanos => _parts.Machine.TryRead(static machine => machine.Replies.LastTimeNanos);

    /// <inheritdoc cref="StateMachine.TryRead"/>
    internal T? TryRead<T>(Func<T> read) => _parts.Machine.TryRead(_ => read());

    /// <summary>Bytes of replicated memory that a new cluster needs: the library's pages and the service's.</summary>
    public static long StateBytes(ClusterConfig config) => ReplyTable.SizeFor(config) + config.ServiceStateBytes;

    /// <summary>Before <see cref="RestoreLog"/>: the recovery monitor has restarted this replica.</summary>
    public void BeginRecovery() => _core.Mode.Enter(RecoveryPhase.Estimation);

    /// <summary>Before <see cref="RestoreLog"/> or <see cref="RestartLog"/>: the log may have lost votes.</summary>
    public void RejoinSilently() => _core.Mode.StopVoting();

    /// <summary>
    /// Before <see cref="Start"/>: an operator vouches that more than f replicas have lost votes, so that no quorum is
    /// left. A non-voting replica then resumes as soon as the others have no more to tell. Until a quorum commits a
    /// batch it believes any single replica that has gone further, which may be the only one with the last seconds.
    /// </summary>
    public void VoteAnyway() => _core.Mode.Force();

    /// <summary>
    /// Before <see cref="Start"/>: replays the log. The state is the image of a checkpoint, or blank.
    /// </summary>
    /// <returns>What is wrong with the log, or null. Damaged records are skipped and counted.</returns>
    public string? RestoreLog() => _parts.Replay.Run();

    /// <summary>Agrees on session keys with the others. Call once, before the first message.</summary>
    public void Start(Instant now) => _scheduler.Start(now);

    /// <summary>One message from the network. Any bytes are allowed.</summary>
    public void Step(ReadOnlySpan<byte> message, SourceAddress source) => StepHashed(message, source, default);

    /// <param name="blocks">What <see cref="Messages.Request.HashBlocks"/> has given for these very bytes.</param>
    internal void StepHashed(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks)
    {
        if (_dispatcher.Dispatch(message, source, blocks))
        {
            _scheduler.Settle();
        }
    }

    /// <summary>Time passes. It also ends a group of messages, whose requests are ordered together (§5.1.4).</summary>
    public void Tick(Instant now) => _scheduler.Tick(now);

    /// <summary>Leaves the current view, as any replica may at any time; nothing during a view change.</summary>
    public void LeaveView()
    {
        if (ViewActive && !_core.Mode.IsReplaying)
        {
            _core.Agenda.PostLeave(View.Next, ViewChangeReason.Regular);
            _scheduler.Settle();
        }
    }

    /// <summary>
    /// Before a restart: a primary leaves its view, so that the others get a new one at once (§4.3.2).
    /// </summary>
    /// <returns>Whether it was the primary.</returns>
    public bool HandOver()
    {
        bool wasPrimary = IsPrimary && ViewActive;
        if (wasPrimary)
        {
            LeaveView();
        }
        return wasPrimary;
    }

    /// <summary>The host has saved the image of the stable checkpoint: the log is rotated.</summary>
    /// <exception cref="IOException">The disk is full; the log goes on as it was.</exception>
    public void RestartLog()
    {
        BeginLog();
        EndLog(saved: true);
    }

    /// <summary>
    /// The host begins to save the image of the stable checkpoint. Until <see cref="EndLog"/>, a log that starts there
    /// is written beside the present one.
    /// </summary>
    /// <exception cref="IOException">The disk is full; the log goes on as it was, and there is nothing to
    /// end.</exception>
    public void BeginLog() => _parts.Rotation.Begin();

    /// <summary>The save that <see cref="BeginLog"/> was for has ended.</summary>
    /// <exception cref="IOException">The disk was full; the log goes on as it was before.</exception>
    public void EndLog(bool saved) => _parts.Rotation.End(saved);

    /// <summary>
    /// This host's disk is full and the others' are not: the log is rotated although no image was saved. If the process
    /// ends before there is one, it fetches the state; until then it counts among the f faulty replicas.
    /// </summary>
    /// <exception cref="IOException">There is not even room for that.</exception>
    public void GoOnWithoutImage()
    {
        BfsAssert.That(HasLeastSpace);
        RestartLog();
    }

    /// <summary>The host's present limit; the others are told if it has changed much.</summary>
    public void TellSpace(long limitBytes) => _parts.Space.SetOwnLimit(limitBytes);

    /// <summary>
    /// Call about once a second. The others are told which protocol version this replica supports: once after its
    /// start, and as long as they use an earlier one.
    /// </summary>
    public void TellVersion() => _parts.Versions.ScheduleStatement();

    /// <summary>Whether this replica accepts only signed requests from the client.</summary>
    public bool Suspects(ClientId client) => _parts.Authenticator.PenaltyOf(_core.Config.ClientIndex(client)).Suspected;

    /// <summary>Agreed time of a replica's last recovery request; 0 if there was none (pitfall 42).</summary>
    public long LastRecoveryNanos(ReplicaId replica) =>
        StateIsWhole ? _parts.Machine.Replies.LastRecovery(replica).TimeNanos : 0;

    /// <summary>As <see cref="RejoinSilently"/>, with a log that may lack any amount of what was durable.</summary>
    internal void RejoinAsBlank() => _core.Mode.BecomeBlank();

    /// <summary>The host has checked so many pages, and marked the damaged ones. Their repair begins.</summary>
    internal void NoteScrubbed(int pages)
    {
        Counters.PagesScrubbed += pages;
        if (_pages.IsDamaged)
        {
            _scheduler.Settle();
        }
    }

    /// <summary>An idle primary fills the log to the next checkpoint, whose image leaves nothing to replay.</summary>
    internal void ReachCheckpoint() => _parts.Proposer.OfferBatchesToCheckpoint();

    /// <summary>For a simulated faulty primary: proposes more null batches than the log holds.</summary>
    internal void FillLog() => _parts.Proposer.OfferBatchesForRejoin();

    internal string? FirstBrokenInvariant() => _invariants.FirstBroken();
}
