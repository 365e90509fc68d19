using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Engine.Views;
using BfsCore.Model;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// Ends the non-voting mode of a replica that may have lost votes (pitfall 33). It resumes when a checkpoint is stable
/// above everything that it can have voted for, H_M = c_M + L (§4.3.2); or in a cold restart, when no quorum is left.
/// </summary>
internal sealed class Rejoin(ReplicaCore core, StateMachine machine, Agreement agreement, DurableReplies durable,
    OwnViewChange ownViewChange, StableQueries queries, OwnRecoveryRequest request, ProactiveRecovery recovery,
    ForcedRejoin forced, IRejoinRule rule)
{
    /// <summary>The cluster starts for the first time, and this replica is about to vote.</summary>
    private bool _isFounding;

    /// <summary>True if a batch has prepared here, as far as this replica remembers.</summary>
    public bool HasHistory => queries.OwnProgress().Prepared > core.Config.FirstCheckpoint;

    /// <summary>
    /// The bound for a replica that has replaced another. Until the others have executed the replacement, they may
    /// count the predecessor's votes. None of those is above this number, and the successor votes only above it.
    /// </summary>
    private SeqNum ReplacedThrough =>
        machine.Replies.Members is { Number: > 0 } state ? core.Marks.RecoveryPoint(new SeqNum(state.Seq)) : default;

    public void Start()
    {
        core.Observations.OnVotingBegins();
        if (core.Mode.IsListening)
        {
            forced.Start();
        }
        else if (!core.Mode.IsVoting)
        {
            queries.Start();
        }
    }

    public void Tick()
    {
        if (core.Mode.IsListening)
        {
            if (forced.Tick())
            {
                RestartCold();
            }
            return;
        }
        if (_isFounding)
        {
            BeginFirstView();
        }
        if (!core.Mode.IsEstimating)
        {
            ResumeIfSafe();
        }
        if (!queries.TryBeginRound())
        {
            return;
        }
        if (!core.Mode.IsVoting && !core.Mode.IsEstimating && !queries.HasBound && queries.HasBackedOffFully
            && rule.ExpectsLies)
        {
            FindBoundByRequest();
        }
        queries.Send();
    }

    public void OnReplyStable(ReadOnlySpan<byte> message)
    {
        if (queries.OnReply(message) is not { } others)
        {
            return;
        }
        if (!core.Mode.IsVoting && IsQuorumLost(others))
        {
            OnQuorumLost(others);
        }
        else if (!queries.HasBound && rule.TryFindCheckpoint(others, out SeqNum checkpoint))
        {
            queries.Pause();
            if (core.Mode.IsEstimating)
            {
                recovery.OnEstimated(checkpoint);
            }
            if (!core.Mode.IsVoting)
            {
                rule.OnBoundFound(others);
                OnBoundFound(SeqNum.Max(checkpoint, core.Marks.Low) + core.Config.LogSize);
            }
        }
        else if (core.Mode.IsVoting)
        {
            recovery.PauseIfStalled(others);
        }
    }

    /// <summary>
    /// Replicas that lost the end of their logs still have all that was durable. Blank ones do not: they take part only
    /// in the first start of a cluster.
    /// </summary>
    private bool IsQuorumLost(StableEstimate others) =>
        IsColdRestart(others) || (others.NoneHasHistory && !(HasHistory && others.AnyIsBlank));

    /// <summary>
    /// Replicas with disks restart cold even if no history is left, because they may have voted in this view.
    /// </summary>
    private bool IsColdRestart(StableEstimate others) => !core.Mode.IsBlank && rule.IsColdRestart(others);

    private void OnQuorumLost(StableEstimate others)
    {
        bool firstStart = rule.IsFirstStart(others, HasHistory) && !IsColdRestart(others);
        if (core.Mode.IsEstimating)
        {
            recovery.OnEstimated(queries.OwnProgress().Checkpoint);
        }
        if (!firstStart)
        {
            RestartCold();
        }
        else if (rule.TryAgreeOnFirstView(others))
        {
            queries.Stop();
            BeginFirstView();
        }
    }

    private void BeginFirstView()
    {
        _isFounding = !rule.TryBeginFirstView();
        if (!_isFounding)
        {
            core.Mode.Enter(ColdRestart.AwaitingCommit);
            Resume();
        }
    }

    /// <summary>
    /// Resumes voting in a new view. In the current one, a batch may have prepared that even its primary has lost.
    /// </summary>
    private void RestartCold()
    {
        core.Mode.Enter(ColdRestart.LeavingView);
        core.Mode.ResumeVoting();
        queries.Stop();
        View latest = forced.LatestView > core.View.Current ? forced.LatestView : core.View.Current;
        core.Agenda.PostLeave(latest.Next, ViewChangeReason.Forgotten);
    }

    private void OnBoundFound(SeqNum bound)
    {
        queries.NoteBound();
        core.Mode.StopVoting(bound);
        core.Wal.Mark(VoteRecordKind.NonVotingThrough, bound);
        ResumeIfSafe();
    }

    /// <summary>
    /// A faulty replica that names a far checkpoint can keep the answers from ever giving a bound. A recovery request
    /// then gives one: it was made after this start, so all earlier votes are at most L above the last checkpoint
    /// before it.
    /// </summary>
    private void FindBoundByRequest()
    {
        if (request.Executed is { } own && own.Seq <= machine.LastCommitted.Value)
        {
            OnBoundFound(new SeqNum(own.Point));
            return;
        }
        if (request.Counter == 0)
        {
            request.Write(bound: default);
        }
        request.Send();
    }

    /// <summary>
    /// Runs on a tick, and not when the checkpoint becomes stable: a replica that votes again may enter a view and
    /// fetch another state before its host has begun to save this one.
    /// </summary>
    private void ResumeIfSafe()
    {
        SeqNum bound = core.Mode.NonVotingThrough, stable = core.Marks.Stable;
        if (!core.Mode.IsVoting && bound.Value > 0 && stable >= bound && machine.IsWhole && stable >= ReplacedThrough)
        {
            Resume();
        }
    }

    private void Resume()
    {
        bool wasBlank = core.Mode.IsBlank;
        core.Mode.ResumeVoting();
        core.Observations.OnVotingBegins();
        queries.Stop();
        // It may have followed others into this view without a VIEW-CHANGE.
        core.Ports.Store.SaveView(core.View.Current);
        core.Wal.Mark(core.Mode.IsAfterColdRestart ? VoteRecordKind.ColdRestart : VoteRecordKind.Voting,
            core.Marks.Stable);
        if (wasBlank)
        {
            // Sync the record: after a power failure, a replica that is still blank on disk could not join a cold
            // restart.
            core.Ports.Log.RequestSync();
        }
        durable.Report(urgent: true);
        agreement.VoteForFollowedBatches();
        ownViewChange.AnnounceIfHeldBack();
    }
}
