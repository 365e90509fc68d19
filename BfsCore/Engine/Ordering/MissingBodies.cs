using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Decides when a backup asks for a large request that a batch names and that has not arrived (§5.1.5). Clients send
/// those to all replicas, so the client's own copy may still be in flight.
/// </summary>
internal sealed class MissingBodies(ReplicaCore core, StateMachine machine)
{
    /// <summary>How long after the PRE-PREPARE a backup asks.</summary>
    public const long WaitMicros = 1_000;

    /// <summary>
    /// The same if the others do not wait for this backup, and are less than an eighth of the log ahead.
    /// </summary>
    private const long LongWaitMicros = 64_000;
    private const int LongWaitPartOfLog = 8;

    /// <summary>
    /// While missing paced requests keep arriving, those of later batches are queued behind them. One of an earlier
    /// batch may be in another client's queue, and gets this long.
    /// </summary>
    private const long OvertakenWaitMicros = 500_000;
    private const int OvertakenPartOfLog = 4;

    /// <summary>The longest gap between requests that keep arriving.</summary>
    private const long ArrivalGapMicros = 250_000;

    private SeqNum _lastSupplied;
    private long _arrivingUntilMicros;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>The next batch to execute lacks a request that is probably queued for this replica.</summary>
    public bool IsNextOnItsWay =>
        core.EntryInView(machine.LastExecuted.Next) is { HasPrePrepare: true, Complete: false } entry
        && IsPreparedByOthers(entry) && IsQueuedBehindOthers(entry);

    public void Watch(LogEntry entry)
    {
        if (entry.HasPrePrepare && !entry.Complete)
        {
            entry.NoteMissing(core.NowMicros);
            DeadlineMicros = Math.Min(DeadlineMicros, core.NowMicros + WaitMicros);
        }
    }

    /// <summary>A request has arrived that a batch lacked.</summary>
    public void NoteSupplied(SeqNum seq, in Request request)
    {
        if (request.OperationBytes >= FlowLimits.PacedBytes)
        {
            (_lastSupplied, _arrivingUntilMicros) = (seq, core.NowMicros + ArrivalGapMicros);
        }
    }

    public bool MayStillArrive(LogEntry entry) => OthersProceed(entry) || MayBeQueued(entry);

    /// <returns>Whether it is time to ask the primary.</returns>
    public bool Tick(bool hasIncompleteBatches)
    {
        if (core.NowMicros < DeadlineMicros)
        {
            return false;
        }
        DeadlineMicros = long.MaxValue;
        for (SeqNum seq = machine.LastCommitted.Next; seq <= core.Marks.High && hasIncompleteBatches; seq = seq.Next)
        {
            if (core.EntryInView(seq) is not { HasPrePrepare: true, Complete: false } entry || !core.View.IsActive)
            {
                continue;
            }
            if (!MayStillArrive(entry))
            {
                return true;
            }
            DeadlineMicros = core.NowMicros + WaitMicros;
        }
        return false;
    }

    /// <summary>
    /// This replica's link is congested: the client's copy is queued there, and a second would be too.
    /// </summary>
    private bool MayBeQueued(LogEntry entry) => core.Links is { AreQueueing: true }
        && core.NowMicros < entry.MissingSinceMicros + (core.Settings.ViewChangeTimeoutMillis * 1000L);

    /// <summary>The batch prepares without this replica, whose path from the client is slower.</summary>
    private bool OthersProceed(LogEntry entry) => IsPreparedByOthers(entry)
        && (IsRecent(entry, LongWaitMicros, LongWaitPartOfLog) || IsQueuedBehindOthers(entry));

    private bool IsPreparedByOthers(LogEntry entry) =>
        entry.Prepares.Count(entry.Digest, except: core.View.SelfAndPrimary)
            >= core.Quorums.Prepares(withPrimary: entry.IsRevocable || !entry.IsReproposal);

    private bool IsQueuedBehindOthers(LogEntry entry) => core.NowMicros < _arrivingUntilMicros
        && (entry.Seq >= _lastSupplied || IsRecent(entry, OvertakenWaitMicros, OvertakenPartOfLog));

    private bool IsRecent(LogEntry entry, long waitMicros, int partOfLog) =>
        core.NowMicros < entry.MissingSinceMicros + waitMicros
        && core.Log.Find(entry.Seq + (core.Config.LogSize / partOfLog)) is not { HasPrePrepare: true };
}
