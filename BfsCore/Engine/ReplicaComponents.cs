using BfsCore.Engine.Administration;
using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Clients;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Flow;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Recovery;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Restart;
using BfsCore.Engine.Retransmission;
using BfsCore.Engine.Status;
using BfsCore.Engine.Syncing;
using BfsCore.Engine.Views;
using BfsCore.State;

namespace BfsCore.Engine;

/// <summary>
/// Builds the components of one replica, lowest layer first: a component is given only what was built before it.
/// docs/internals/architecture.md describes the layers. This is also the one place where the algorithm is chosen: PBFT,
/// or Viewstamped Replication for a crash-only cluster.
/// </summary>
internal sealed class ReplicaComponents
{
    /// <param name="supported">The latest protocol version that it supports.</param>
    public ReplicaComponents(ReplicaId id, ClusterConfig config, PagedState pages, IService service, ReplicaPorts ports,
        int supported)
    {
        T Choose<T>(T byzantine, T crashOnly) => config.Tolerates == FaultModel.Crashes ? crashOnly : byzantine;

        ReplicaCore core = Core = new(id, config, ports, pages.LastCheckpoint);
        var sets = new ViewChangeSets(config.F);
        OldBatches oldBatches = OldBatches = new(config);
        var retained = new RetainedBatches();
        var checkpointVotes = new CheckpointVotes(config);
        var certificates = new StableCertificates(core.Format, core.Marks, keepsDigests: Choose(false, true));

        // StateMachine
        Members = new(config);
        var leases = new LeaseTable(config.Clients.Count, config.Clients.Count * config.SlotsPerClient, ports.Entropy,
            new GrantSender(id, config, core.Outbox).Send);
        StateMachine machine = Machine = new(id, config, pages, service, leases, Members, ports.Observer, supported);

        // Requests
        PendingRequests pending = Pending = new(core);
        var relay = new RequestRelay(core, machine, pending);
        var replies = new ReplySender(core, machine);
        Authenticator = new(core, pending, replies);

        // Flow
        var traffic = new PacedTraffic(config);
        Credits = new(core, machine, traffic);
        var pacer = new Pacer(core.Clock, core.Host, traffic, Credits);

        // Ordering
        var time = new AgreedTime(core.Peers);
        var batches = new BatchReader(core, pending, Authenticator, oldBatches);
        AwaitingKeys = new(core, Authenticator);
        Bodies = new(core, machine);
        ICommitRule commitRule = Choose<ICommitRule>(new ThreePhases(core, machine), new TwoPhases(core, machine));
        Reservations = new(core, machine, Members);
        Schedule = new(core.Clock, core.View, core.Links);
        Agreement = new(core, machine, Authenticator, batches, time, AwaitingKeys, Bodies, commitRule, Reservations,
            Schedule);
        Proposer = new(core, machine, pending, Authenticator, time, Agreement, pacer);
        var reproposals = new Reproposals(core, machine, pending, Authenticator, sets, oldBatches, Proposer,
            commitRule);
        Decided = new(core, oldBatches, batches, Agreement);

        // Status
        Backlog = new(core.View, core.Marks, core.Mode, core.Log, pages, machine, pending, Proposer, Decided,
            checkpointVotes);
        Status = new(core, machine, certificates, checkpointVotes, Bodies, Agreement);

        // Durability
        var disk = new DiskProgress(id, config, ports.Log, core.Mode);
        var bound = new BoundPrefix(core.View, core.Marks);
        Mark = new(core.Quorums, core.Clock, core.View, core.Wal, machine, disk);
        var histories = new HistoryDigests(config, core.Marks, core.ReceiptKey, pages, machine);
        var diskReports = new DiskReports(core, histories, disk);
        Durable = new(config, core.Clock, core.ReceiptKey, core.Voter, machine, leases, replies, disk, bound, Mark,
            diskReports, new NextRequests(core, machine, pending));
        var diskClaims = new DiskClaims(core.N, machine, histories, disk);
        Sync = new(core, machine, disk, bound, Mark, diskReports, diskClaims, Durable);
        var writeback = new Writeback(config, core.Clock, core.Host, machine, disk, traffic, ports.Log);
        CreditSender = new(core, machine, traffic, Credits, writeback);

        // SystemOperations
        var systemRequests = new SystemRequests(core, pending, relay);
        Recoveries = new(core, machine, systemRequests, Proposer);
        Space = new(id, core.Quorums, core.Clock, core.Inbox, core.Host, machine, leases, systemRequests, Proposer);
        Versions = new(core, machine, Members, systemRequests, supported);
        var statements = new ReservationStatements(core.N, id, core.Quorums, core.Outbox, Reservations, systemRequests);
        MemberChanges = new(core, machine, Members, leases, pending, systemRequests, Recoveries, Reservations,
            statements);
        Registrations = new(core, machine, Members, leases, pending, systemRequests, MemberChanges);
        var rollCall = new RollCall(id, core.N);
        Confirmation = new(core, machine, Members, pending, disk, Durable, Versions, rollCall);
        var system = new SystemOperations(core, machine, pending, systemRequests,
            [Recoveries, Space, MemberChanges, Registrations, statements, Versions]);

        // Clients
        var ordered = new OrderedRequests(core, machine, leases, pending, Authenticator, relay, replies, Durable);
        ReadOnlyRequests reads = Reads = new(core, machine, leases, replies, new ColdReads(core, pages));
        Router = new(core, machine, Authenticator, Agreement, ordered, reads, system);
        Leases = new(core, leases, Durable);
        Testifier = new(core, machine);

        // Checkpoints
        var pins = new CheckpointPins(config, core.Clock, pages);
        FetchAnswers = new(core, pages, machine, pins);
        var durableCheckpoints = new DurableCheckpoints(core, pages, machine, checkpointVotes, disk, diskReports);
        ICheckpointRule checkpointRule =
            Choose<ICheckpointRule>(new VotedCheckpoints(core, checkpointVotes), durableCheckpoints);
        Fetch = new(core, pages, machine, new FetchRequests(core, checkpointVotes),
            new TransferSaves(core, pages, machine, checkpointRule));
        var provisional = new ProvisionalCheckpoint(core.Quorums, core.Marks, core.Mode, core.Wal, machine, Sync,
            checkpointRule);
        var stable = new StableCheckpoints(core, pages, machine, checkpointVotes, certificates, sets, oldBatches,
            reproposals, Decided, Status, provisional, pins);
        Checkpoints = new(core, pages, machine, checkpointVotes, certificates, Sync, stable, checkpointRule);
        Scrubber = new(core, pages, machine, Schedule, Status);
        var installer = new StateInstaller(core.N, core.Host, core.Events, machine, pending, Proposer, Agreement,
            Durable, Sync, Recoveries, Leases, provisional, stable);
        var doubt = new CheckpointDoubt(core, pages, machine, checkpointVotes, checkpointRule);
        Transfers = new(core, pages, machine, checkpointVotes, Fetch, provisional, Scrubber, installer, checkpointRule,
            doubt);

        // Execution
        var complaints = new Complaints(core, pending, Proposer, Credits);
        var requests = new RequestExecutor(core, machine, leases, pending, replies, Durable, system, complaints);
        Executor = new(core, pages, machine, retained, batches, disk, bound, Mark, reads, requests, Checkpoints,
            Scrubber, Credits, complaints);
        IClaimRule claimRule = Choose<IClaimRule>(new MatchingClaims(core.Quorums, core.View, core.Mode, retained),
            new ClaimsOfView(core.View, core.Mode));
        CatchUp = new(core, machine, oldBatches, batches, Proposer, Status, Executor, claimRule);
        RetainedCheckpoints = new(machine, retained, durableCheckpoints, Sync, CatchUp);

        // ViewChange
        var proofs = new ViewChangeProofs(core.Format, core.View, core.Keys);
        ViewChangeStore store = ViewChanges = new(core, proofs);
        IVoteHistory history = Choose<IVoteHistory>(
            new VoteHistory(core, pages, machine, sets, oldBatches, retained, batches, reproposals, Mark),
            new AcceptedHistory(core, pages, machine, sets, oldBatches, retained, certificates, batches));
        OwnViewChange = new(core, pages, machine, sets, retained, certificates, Sync, store, history);
        ViewChangeReport = new(core.Clock, core.View, core.Events);
        var pendingStatus = new ViewChangeStatus(core, Decided, Status, store);
        ViewExit = new(core, certificates, Agreement, Decided, Schedule, Sync, proofs, store, history, OwnViewChange,
            pendingStatus, ViewChangeReport);
        var rollback = new HistoryRollback(core, pages, machine, leases, sets, checkpointVotes, Mark, Sync, provisional,
            Executor, CatchUp.Claims);
        IViewStart start = Choose<IViewStart>(
            new ViewStart(core, pages, machine, retained, checkpointVotes, Sync, provisional, Transfers, CatchUp, store,
                rollback, doubt),
            new StableViewStart(id, core.Marks, core.Wal, core.Events, pages, machine, retained, durableCheckpoints,
                Sync, Transfers, RetainedCheckpoints, rollback));
        var entry = new ViewEntry(core, machine, sets, pending, relay, Agreement, Proposer, Decided, Schedule, Sync,
            store, pendingStatus, ViewChangeReport, rollback, OwnViewChange, start);
        NewViews = new(core, oldBatches, Decided, proofs, store, pendingStatus, start, entry, commitRule,
            Choose<INewViewRule>(core.Format.Signed ? new CertificatesRule() : new ClaimsRule(config.F),
                new LatestLogRule()));
        var requestTimer = new RequestTimer(core, machine, pending, Authenticator, relay,
            new Excuses(core, machine, Proposer, Bodies, CatchUp, Credits));
        ViewTimer = new(core, machine, requestTimer, Proposer, CatchUp, store);

        // Recovery
        Keys = new(core, checkpointVotes, Authenticator, Agreement, Backlog, Schedule, Status, CatchUp.Claims, store);
        IRejoinRule rejoinRule = Choose<IRejoinRule>(new ByzantineRejoin(core, Fetch), new CrashRejoin(core));
        Queries = new(core, machine, sets, retained, Proposer, Confirmation, rejoinRule);
        var request = new OwnRecoveryRequest(id, machine, systemRequests, Router);
        Recovery = new(core, machine, sets, Agreement, Schedule, OwnViewChange, ViewExit, Queries, request, rejoinRule);
        LostVotes = new(core, sets, oldBatches, batches, Schedule, Executor, store);
        var forced = new ForcedRejoin(core.Clock, core.Mode, machine, retained, CatchUp, rollCall);
        Rejoin = new(core, machine, Agreement, Durable, OwnViewChange, Queries, request, Recovery, forced, rejoinRule);

        // Restart
        Rotation = new(core, pages, machine, Members, oldBatches, retained, certificates, batches, reproposals, Mark,
            Sync, OwnViewChange, entry, doubt);
        var votes = new VoteReplay(core, machine, sets, oldBatches, certificates, batches, Proposer, reproposals, store,
            history, ViewExit, commitRule);
        Replay = new(core, pages, machine, retained, certificates, Decided, Mark, MemberChanges, stable, Executor,
            CatchUp, votes, doubt);

        // Retransmission
        var bulk = new BulkRetransmissions(core.N, config, core.Clock, core.View);
        var sender = new BatchSender(core.Format, core.Outbox, bulk);
        var missedView = new MissedView(core);
        ActiveStatus = new(core, reproposals, diskReports, provisional, Checkpoints, OwnViewChange, ViewExit,
            missedView, forced, new BatchRetransmitter(core, machine, oldBatches, Proposer, CatchUp, sender, bulk));
        PendingStatus = new(core, oldBatches, batches, Checkpoints, store, OwnViewChange, ViewExit, NewViews,
            missedView, sender, new ReceiptSender(core, sets, oldBatches, store, sender));
        StatusTimer = new(core, machine, relay, Decided, Backlog, Schedule, Status, Transfers, OwnViewChange,
            pendingStatus, Bodies);
    }

    // The components that inputs reach, or that the facade reports on.
    public ReplicaCore Core { get; }
    public OldBatches OldBatches { get; }
    public Members Members { get; }
    public StateMachine Machine { get; }
    public PendingRequests Pending { get; }
    public RequestAuthenticator Authenticator { get; }
    public RequestsAwaitingKeys AwaitingKeys { get; }
    public Credits Credits { get; }
    public CreditSender CreditSender { get; }
    public MissingBodies Bodies { get; }
    public Reservations Reservations { get; }
    public Agreement Agreement { get; }
    public Proposer Proposer { get; }
    public DecidedBatches Decided { get; }
    public Backlog Backlog { get; }
    public StatusSchedule Schedule { get; }
    public StatusSender Status { get; }
    public DurabilityMark Mark { get; }
    public DurableReplies Durable { get; }
    public LogSync Sync { get; }
    public RecoveryOperation Recoveries { get; }
    public SpaceOperation Space { get; }
    public VersionOperation Versions { get; }
    public MemberOperation MemberChanges { get; }
    public RegistrationOperation Registrations { get; }
    public MemberConfirmation Confirmation { get; }
    public RequestRouter Router { get; }
    public ClientLeases Leases { get; }
    public ReadOnlyRequests Reads { get; }
    public Testifier Testifier { get; }
    public FetchAnswers FetchAnswers { get; }
    public StateFetch Fetch { get; }
    public CheckpointAgreement Checkpoints { get; }
    public Scrubber Scrubber { get; }
    public StateTransfers Transfers { get; }
    public BatchExecutor Executor { get; }
    public CatchUp CatchUp { get; }
    public RetainedCheckpoints RetainedCheckpoints { get; }
    public ViewChangeStore ViewChanges { get; }
    public OwnViewChange OwnViewChange { get; }
    public ViewChangeReport ViewChangeReport { get; }
    public ViewExit ViewExit { get; }
    public NewViews NewViews { get; }
    public ViewTimer ViewTimer { get; }
    public SessionKeys Keys { get; }
    public StableQueries Queries { get; }
    public ProactiveRecovery Recovery { get; }
    public LostVotes LostVotes { get; }
    public Rejoin Rejoin { get; }
    public WalRotation Rotation { get; }
    public LogReplay Replay { get; }
    public ActiveStatusHandler ActiveStatus { get; }
    public PendingStatusHandler PendingStatus { get; }
    public StatusTimer StatusTimer { get; }
}
