using BfsCore.Messages;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// Writes the engine's events to a replica's log. Faulty peers can cause events at will, so each kind gets a few lines
/// per period and a count of the rest; dropped messages are only counted, by reason and sender.
/// </summary>
internal sealed class ReplicaEventLog(ClusterConfig config, ILogger logger) : IReplicaEvents
{
    public const int PeriodSeconds = 10;
    public const int LinesPerPeriod = 10;

    /// <summary>
    /// Every key refresh invalidates the MACs in flight; more than this in a period have another cause.
    /// </summary>
    private const int UsualBadMacs = 1000;

    private readonly int[] _events = new int[Enum.GetValues<Kind>().Length];

    /// <summary>By reason, and by sender: replicas, then clients, then all others.</summary>
    private readonly long[,] _drops =
        new long[Enum.GetValues<DropReason>().Length, config.N + config.Clients.Count + 1];
    private int _seconds;

    private enum Kind
    {
        View,
        Peer,
        Transfer,
        Client,
        Conflict,
        Drop,
    }

    public void ViewLeft(View from, View to, ViewChangeReason reason) =>
        Write(Kind.View, reason == ViewChangeReason.Regular ? LogLevel.Information : LogLevel.Warning,
            $"view change: leaving view {from.Value} for view {to.Value}: {Explain(reason, from.Primary(config.N))}");

    public void ViewEntered(View view, ReplicaId primary, long tookMicros) => Write(Kind.View, LogLevel.Information,
        $"view change: entered view {view.Value} after {tookMicros / 1000} ms; the primary is {primary}");

    public void PeerLost(ReplicaId peer, long silentMicros) =>
        Write(Kind.Peer, LogLevel.Warning, $"{peer} is unreachable: no message for {silentMicros / 1_000_000} s");

    public void PeerBack(ReplicaId peer, long silentMicros) =>
        Write(Kind.Peer, LogLevel.Information, $"{peer} is back after {silentMicros / 1_000_000} s");

    public void StateTransferStarted(SeqNum checkpoint, bool repair) => Write(Kind.Transfer, LogLevel.Information,
        $"state transfer: fetching checkpoint {checkpoint}, as this replica {(repair ? "needs repair" : "is behind")}");

    /// <summary>Never suppressed: it takes a checkpoint that correct replicas vouch for.</summary>
    public void StateTransferEnded(in StateTransferReport report) => logger.LogInformation(
        "state transfer: checkpoint {Checkpoint} is here; {Fetched} pages differed and were fetched, "
        + "{Cleared} became zeros, in {Millis} ms; {State}", report.Checkpoint, report.Fetched, report.Cleared,
        report.Micros / 1000, report.Repaired ? "the state is repaired" : "the state is up to date");

    public void StateTransferAbandoned(SeqNum checkpoint) => Write(Kind.Transfer, LogLevel.Warning,
        $"state transfer: no replica supplies checkpoint {checkpoint}; continuing from the stable one");

    public void StateDiverged(SeqNum checkpoint) =>
        logger.LogError("the state at checkpoint {Checkpoint} differs from the other replicas'", checkpoint);

    public void ClientSuspected(ClientId client) => Write(Kind.Client, LogLevel.Warning,
        $"{client} is suspected: only some replicas can authenticate its requests, so it must sign them");

    public void ConflictingVote(ReplicaId voter, MessageTag tag, View view, SeqNum seq) =>
        Write(Kind.Conflict, LogLevel.Error, $"{voter} sent conflicting {Name(tag)} messages for {seq} in view "
            + $"{view.Value}: it is faulty; recover or replace it");

    public void MessageDropped(DropReason reason, int? sender) => _drops[(int)reason, IndexOf(sender)]++;

    /// <summary>To be called once a second.</summary>
    public void OnSecond()
    {
        if (++_seconds % PeriodSeconds != 0)
        {
            return;
        }
        WriteDrops(LogLevel.Warning);
        WriteDrops(LogLevel.Debug);
        Array.Clear(_drops);
        foreach (Kind kind in Enum.GetValues<Kind>().Where(kind => _events[(int)kind] > LinesPerPeriod))
        {
            logger.LogWarning("{Count} more lines of kind {Kind} were suppressed in the last {Seconds} s",
                _events[(int)kind] - LinesPerPeriod, kind.ToString().ToLowerInvariant(), PeriodSeconds);
        }
        Array.Clear(_events);
    }

    private static string Explain(ViewChangeReason reason, ReplicaId primary) => reason switch
    {
        ViewChangeReason.Timeout => $"timeout; the primary, {primary}, made no progress",
        ViewChangeReason.OthersLeft => "other replicas have left it",
        ViewChangeReason.BadNewView => $"its primary, {primary}, sent no valid NEW-VIEW in time",
        ViewChangeReason.SlowPrimary => $"the primary, {primary}, is too slow",
        ViewChangeReason.PrimaryLeft => $"the primary, {primary}, has stepped down",
        ViewChangeReason.Recovery => "this replica's recovery found that the others are in an earlier view",
        ViewChangeReason.AnotherLeft => "following a replica that left it alone",
        ViewChangeReason.Forgotten => "cold restart, as more than f replicas may have lost votes",
        _ => "a planned change of primary",
    };

    private static string Name(MessageTag tag) =>
        tag == MessageTag.PrePrepare ? "PRE-PREPARE" : tag.ToString().ToUpperInvariant();

    /// <summary>A warning if no correct sender causes it. Late and repeated messages are normal.</summary>
    private static (LogLevel Level, string Text) Describe(DropReason reason, bool named, long count) => reason switch
    {
        DropReason.Malformed => (LogLevel.Warning, "malformed"),
        DropReason.UnknownTag => (LogLevel.Warning, "unknown message type"),
        DropReason.UnknownClient => (LogLevel.Warning, "unknown client"),
        DropReason.NotFromPrimary => (LogLevel.Warning, "not from the primary"),
        DropReason.Conflicting => (LogLevel.Warning, "conflicts with an earlier message"),
        DropReason.BadTime => (LogLevel.Warning, "proposed time is too far from this clock; check the clocks"),
        DropReason.BadCertificate => (LogLevel.Warning, "invalid certificate"),
        DropReason.BadMac => (count > UsualBadMacs ? LogLevel.Warning : LogLevel.Debug, "wrong MAC"),
        // A batch that is no longer needed has no sender, and no expected digest.
        DropReason.BadDigest => (named ? LogLevel.Warning : LogLevel.Debug, "wrong digest"),
        DropReason.BadSignature => (LogLevel.Debug, "invalid signature"),
        DropReason.StaleKey => (LogLevel.Debug, "stale or invalid NEW-KEY"),
        DropReason.WrongView => (LogLevel.Debug, "of another view"),
        DropReason.OutsideWaterMarks => (LogLevel.Debug, "outside the water marks"),
        DropReason.NotReadOnly => (LogLevel.Debug, "not read-only"),
        DropReason.Unsigned => (LogLevel.Debug, "signature required"),
        DropReason.OverBudget => (LogLevel.Debug, "rate limit"),
        DropReason.NotKnown => (LogLevel.Debug, "read could not be answered yet"),
        _ => (LogLevel.Debug, reason.ToString().ToLowerInvariant()),
    };

    private int IndexOf(int? sender) => sender is not { } principal ? _drops.GetUpperBound(1)
        : principal >= 0 && principal < config.N ? principal
        : config.ClientIndex(new ClientId(principal)) is >= 0 and var client ? config.N + client
        : _drops.GetUpperBound(1);

    private void WriteDrops(LogLevel level)
    {
        int unknown = _drops.GetUpperBound(1);
        foreach (DropReason reason in Enum.GetValues<DropReason>())
        {
            for (int i = 0; i <= unknown; i++)
            {
                long count = _drops[(int)reason, i];
                if (count > 0 && Describe(reason, i != unknown, count) is var (usual, text) && usual == level)
                {
                    string sender = i == unknown ? "an unknown sender"
                        : i < config.N ? $"{new ReplicaId(i)}" : $"{config.Clients[i - config.N].Id}";
                    Write(Kind.Drop, level, $"dropped {count} messages in the name of {sender}: {text}");
                }
            }
        }
    }

    /// <summary>Debug lines have no limit but their period: an operator has asked for them.</summary>
    private void Write(Kind kind, LogLevel level, string text)
    {
        if (logger.IsEnabled(level) && (level == LogLevel.Debug || ++_events[(int)kind] <= LinesPerPeriod))
        {
            logger.Log(level, "{Text}", text);
        }
    }
}
