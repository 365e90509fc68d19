using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Writes the engine's events to a replica's log. Faulty peers can cause events at will, so each kind gets a few lines
/// per period and a count of the rest; dropped messages go to <see cref="DropLog"/>.
/// </summary>
internal sealed class ReplicaEventLog(ClusterConfig config, ILogger logger) : IReplicaEvents
{
    public const int PeriodSeconds = 10;
    public const int LinesPerPeriod = 10;

    private readonly int[] _events = new int[Enum.GetValues<Kind>().Length];
    private readonly DropLog _drops = new(config, logger);
    private int _seconds;

    private enum Kind
    {
        View,
        Peer,
        Transfer,
        Client,
        Conflict,
        Size,
    }

    /// <summary>Replicas also follow each other in a planned change; only one that finds a fault warns.</summary>
    public void ViewLeft(View from, View to, ViewChangeReason reason) =>
        Write(Kind.View,
            reason is ViewChangeReason.Regular or ViewChangeReason.PrimaryLeft or ViewChangeReason.OthersLeft
                ? LogLevel.Information : LogLevel.Warning,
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

    public void GrowthRefused(string reason) =>
        Write(Kind.Size, LogLevel.Error, $"this replica cannot hold the new size, and does not vote for it: {reason}");

    public void ClientSuspected(ClientId client, bool asPrimary) =>
        Write(Kind.Client, asPrimary ? LogLevel.Warning : LogLevel.Information, asPrimary
            ? $"{client} is suspected: only some replicas can authenticate its requests, so it must sign them"
            : $"{client} must sign its requests or renew its keys: this replica could not authenticate one, "
                + "which is normal after a restart");

    public void ConflictingVote(ReplicaId voter, MessageTag tag, View view, SeqNum seq) =>
        Write(Kind.Conflict, LogLevel.Error, $"{voter} sent conflicting {Name(tag)} messages for {seq} in view "
            + $"{view.Value}: it is faulty; recover or replace it");

    public void MessageDropped(DropReason reason, int? sender) => _drops.Count(reason, sender);

    /// <summary>To be called once a second.</summary>
    public void OnSecond()
    {
        if (++_seconds % PeriodSeconds != 0)
        {
            return;
        }
        _drops.EndPeriod();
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

    private void Write(Kind kind, LogLevel level, string text)
    {
        if (logger.IsEnabled(level) && ++_events[(int)kind] <= LinesPerPeriod)
        {
            logger.Log(level, "{Text}", text);
        }
    }
}
