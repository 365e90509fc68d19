using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Flow;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;

namespace BfsCore.Engine.Views;

/// <summary>
/// The reasons for which a correct primary may keep a request waiting, as a backup sees them. A faulty primary can
/// bring about each of them, so <see cref="RequestTimer"/> accepts them only for a bounded time.
/// </summary>
internal sealed class Excuses(ReplicaCore core, StateMachine machine, Proposer proposer, MissingBodies bodies,
    CatchUp catchUp, Credits credits)
{
    private long _laggedMicros = long.MinValue / 2;

    /// <summary>The excuses that hold at one time.</summary>
    /// <param name="ForAll">The log or the batches are full, this replica lags, or there is backpressure.</param>
    /// <param name="ForLater">Batches are executing, and requests take their turns.</param>
    /// <param name="ForPaced">The primary may be pausing for a replica that only it knows to lack credit.</param>
    public readonly record struct Set(bool ForAll, bool ForLater, bool ForPaced)
    {
        /// <param name="isFirst">No signed request is ahead of it.</param>
        public bool Covers(StoredRequest request, bool isFirst) =>
            ForAll || (ForLater && !isFirst) || (ForPaced && PacedTraffic.IsPaced(request));
    }

    /// <summary>No primary can order more until a checkpoint is stable, which waits for disks.</summary>
    public bool IsLogFull => machine.LastCommitted >= core.Marks.High;

    /// <summary>Others may have executed more than this replica, also the requests that wait here.</summary>
    public bool IsLagging =>
        catchUp.IsBehind || bodies.IsNextOnItsWay || core.AwaitsOwnVote(machine.LastCommitted.Next);

    public Set Find()
    {
        long now = core.NowMicros, gap = core.Timeouts.ShortestMicros;
        if (IsLagging)
        {
            _laggedMicros = now;
        }
        // The others get a timeout to send the rest of what this replica has missed.
        bool lagged = now < Math.Max(_laggedMicros, catchUp.LearnedMicros) + core.Timeouts.TimeoutMicros;
        LogEntry? last = core.EntryInView(machine.LastExecuted);
        bool isBusy = now < last?.ExecutedMicros + gap
            || core.EntryInView(machine.LastExecuted.Next) is { HasPrePrepare: true };
        bool hasBacklog = isBusy && last is not null && proposer.IsFull(last);
        bool mayPause = now < credits.PauseEndsMicros + gap;
        // A small request may wait too: a faulty client can give the primary a paced one for the same slot.
        bool isHeld = mayPause && (credits.WasQuorumShort || credits.IsAnyShort);
        return new Set(IsLogFull || lagged || hasBacklog || isHeld, isBusy, mayPause);
    }
}
