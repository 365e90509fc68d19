using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Core;

/// <summary>
/// The lowest layer of a replica: its identity, time, view, water marks and mode, the message log, and the ways in and
/// out. It only connects these parts; each owns its state. A component that needs few of them takes those instead.
/// </summary>
internal sealed class ReplicaCore
{
    /// <param name="stable">The checkpoint that the state is at.</param>
    public ReplicaCore(ReplicaId id, ClusterConfig config, ReplicaPorts ports, SeqNum stable)
    {
        (Id, Config, Ports, N, Format, Quorums) = (id, config, ports, config.N, config.Format, config.Quorums);
        View = new ViewState(id, config);
        Marks = new WaterMarks(config, stable);
        Mode = new ReplicaMode(Quorums);
        Pool = new RequestPool(Format);
        Log = new MessageLog(config, Pool);
        DeferredReads = new DeferredReads(config.RequesterCount * config.SlotsPerClient, Pool);
        Links = LinkSurvey.Of(ports.Network, config);
        PeerMonitor = new PeerMonitor(id, N, Events);
        Turnout = new Turnout(id, N);
        SignatureBudget = new SignatureBudget(N, config.RequesterCount);
        Keys = new ReplicaKeys(config, id, ports.Network, ports.Exchange, ports.Entropy, ports.Store, SignatureBudget);
        Gate = new SyncGate(config, ports.Network, ports.Log);
        ReceiptKey = new ReceiptKey(config, ports.Store, ports.Entropy, Gate);
        Wal = new WriteAheadLog(ports.Log, View, Marks, Mode);
        ReceiptEra = new ReceiptEra(ReceiptKey, Wal);
        Outbox = new Outbox(id, config, Clock, Mode, Keys, ReceiptKey, ReceiptEra, Gate, ports.Network);
        Peers = new Peers(id, config, Keys, ports.Network, Outbox);
        Observations = new Observations(id, config, Clock, Mode, Log, Peers, Events);
        Timeouts = new ViewTimeouts(id, config, Peers, new RoundTrips(id, config, ports.Network), Links);
        Inbox = new Inbox(id, Clock, Keys, Timeouts, PeerMonitor, Observations, Counters, Events);
        Voter = new Voter(id, config, ports, Clock, View, Mode, Wal, Gate, Outbox, DeferredReads, Peers);
    }

    public ReplicaId Id { get; }

    /// <summary>As at the start: for fixed fields only.</summary>
    public ClusterConfig Config { get; }

    /// <summary>The tunable settings as of the last durable change: for timers, never for execution.</summary>
    public ClusterConfig Settings => Peers.Applied;

    public int N { get; }
    public MessageFormat Format { get; }
    public Quorums Quorums { get; }

    public ReplicaPorts Ports { get; }
    public IReplicaEvents Events => Ports.Events;
    public HostCallbacks Host { get; } = new();
    public ReplicaCounters Counters { get; } = new();

    public ReplicaClock Clock { get; } = new();
    public long NowMicros => Clock.Micros;
    public ViewState View { get; }
    public ViewTimeouts Timeouts { get; }
    public WaterMarks Marks { get; }
    public ReplicaMode Mode { get; }
    public Agenda Agenda { get; } = new();

    public RequestPool Pool { get; }
    public MessageLog Log { get; }
    public DeferredReads DeferredReads { get; }

    public Peers Peers { get; }
    public PeerMonitor PeerMonitor { get; }
    public Turnout Turnout { get; }
    public Observations Observations { get; }
    public LinkSurvey? Links { get; }
    public ReplicaKeys Keys { get; }
    public SignatureBudget SignatureBudget { get; }
    public Inbox Inbox { get; }
    public SyncGate Gate { get; }
    public ReceiptKey ReceiptKey { get; }
    public ReceiptEra ReceiptEra { get; }
    public Outbox Outbox { get; }
    public WriteAheadLog Wal { get; }
    public Voter Voter { get; }

    /// <summary>The log's entry for a number, if it is of the current view.</summary>
    public LogEntry? EntryInView(SeqNum seq) => Log.Find(seq) is { } entry && entry.View == View.Current ? entry : null;

    /// <summary>Whether a batch has the votes to commit, but this replica's own is not on disk yet.</summary>
    public bool AwaitsOwnVote(SeqNum seq) =>
        Log.Find(seq) is { Committed: true } entry && !Gate.HasOpened(entry.AwaitedClosing);

    /// <summary>Replicas make requests too; among requesters they follow the clients.</summary>
    public bool IsReplica(int requester) => requester >= Config.Clients.Count;

    public ReplicaId ReplicaAt(int requester) => new(requester - Config.Clients.Count);

    public int RequesterOf(ReplicaId replica) => Config.Clients.Count + replica.Value;

    /// <summary>The index of a requester's slot among all slots.</summary>
    public int PlaceOf(int requester, int slot) => (requester * Config.SlotsPerClient) + slot;
}
