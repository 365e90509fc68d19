namespace BfsCore.Replication;

/// <summary>
/// Where a view change starts: tells <see cref="ViewTimeouts"/> what is overdue, and acts on its verdict.
/// </summary>
internal sealed class ViewTimer(ReplicaCore core, StateMachine machine, PendingRequests pending,
    RequestAuthenticator authenticator, RequestRelay relay, Proposer proposer, CatchUp catchUp, ViewChangeStore store,
    Credits credits)
{
    private readonly Func<bool> _firstIsProven = () => authenticator.IsProven(pending.FirstSigned!);

    /// <summary>No primary can order more until a checkpoint is stable, which waits for disks.</summary>
    private bool IsLogFull => machine.LastCommitted >= core.Marks.High;

    public void Tick()
    {
        if (!core.Mode.IsVoting)
        {
            // It follows f+1 others.
            return;
        }
        var progress = new ViewProgress(core.View.IsActive, core.View.IsPrimary, machine.IsWhole, BatchInFlight(),
            IsLogFull ? 0 : pending.FirstSigned?.Arrival ?? 0, store.FurthestNearby > core.View.Current,
            catchUp.IsBehind, PausedUntilMicros());
        ViewChangeReason reason = core.Timeouts.Tick(progress, core.NowMicros, _firstIsProven, out bool anotherFirst);
        if (anotherFirst)
        {
            relay.SendFirst();
        }
        if (reason != ViewChangeReason.None)
        {
            core.Agenda.PostLeave(
                reason == ViewChangeReason.AnotherLeft ? store.ViewBehindLeavers() : core.View.Current.Next, reason);
        }
    }

    private long PausedUntilMicros() => pending.FirstSigned is { } first && PacedTraffic.IsPaced(first)
        ? credits.ExecutedMicros + FlowLimits.MaxPauseMicros(core.Settings.ViewChangeTimeoutMillis) : long.MinValue;

    /// <summary>
    /// The number that must commit next; zero if there is none. A primary times its own batches too: when it has lost
    /// its quorum, nobody else may notice.
    /// </summary>
    private long BatchInFlight()
    {
        SeqNum next = machine.LastCommitted.Next;
        bool inFlight =
            machine.IsTentative || core.EntryInView(next) is { HasPrePrepare: true } || next <= proposer.NullRequired;
        return inFlight && machine.IsWhole ? next.Value : 0;
    }
}
