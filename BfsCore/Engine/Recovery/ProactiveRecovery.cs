using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// This replica's own proactive recovery (§4.3.2). Its monitor has restarted it with correct code, but its state, log
/// and view may be an attacker's. It estimates how far the others can be, has a recovery request ordered, and has
/// recovered when the checkpoint at the recovery point is stable. Meanwhile it takes part: it may be correct, and
/// needed.
/// </summary>
internal sealed class ProactiveRecovery(ReplicaCore core, StateMachine machine, ViewChangeSets sets,
    Agreement agreement, StatusSchedule schedule, OwnViewChange ownViewChange, ViewExit exit, StableQueries queries,
    OwnRecoveryRequest request, IRejoinRule rule)
{
    private const long RetryMicros = 100_000;

    /// <summary>How long an estimation is tried, and how long the replica then takes part without one.</summary>
    private const long EstimationMicros = 4_000_000, PauseMicros = 10_000_000;

    private readonly RecoveryReplies _replies = new(core.N);
    private RecoveryReport _report;
    private long _phaseStartMicros;
    private long _estimatingSinceMicros;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    public RecoveryReport Report => _report with
    {
        Phase = Phase,
        ViewAfter = Phase == RecoveryPhase.Recovered ? _report.ViewAfter : core.View.Current,
    };

    private RecoveryPhase Phase => core.Mode.Recovery;

    /// <summary>The messages that a recovering replica handles before it knows how far the others can be.</summary>
    public static bool ServesEstimation(MessageTag tag) =>
        tag is MessageTag.NewKey or MessageTag.KeyRequest or MessageTag.QueryStable or MessageTag.ReplyStable
            or MessageTag.StatusActive or MessageTag.StatusPending or MessageTag.Member or MessageTag.MemberQuery;

    public void Start()
    {
        if (core.Mode.IsEstimating)
        {
            _report = _report with { ViewBefore = core.View.Current };
            _phaseStartMicros = core.NowMicros;
            core.Keys.DistrustClientKeys();
            Estimate();
        }
    }

    /// <summary>
    /// After a power failure the answers may give no estimate until the replicas have converged, for which the others
    /// may need this one. So it takes part for a while, as if its recovery began later.
    /// </summary>
    public void PauseIfStalled(StableEstimate others)
    {
        if (others.WithDisks >= core.Quorums.RestOfQuorum
            && core.NowMicros - _estimatingSinceMicros >= EstimationMicros)
        {
            queries.Stop();
            core.Mode.PauseEstimation();
            DeadlineMicros = core.NowMicros + PauseMicros;
        }
    }

    /// <summary>c_M is known: nothing above H_M = c_M + L can be right.</summary>
    public void OnEstimated(SeqNum checkpoint)
    {
        BfsAssert.That(core.Mode.IsEstimating);
        SeqNum bound = checkpoint + core.Config.LogSize;
        DiscardAbove(bound);
        core.Marks.Bound(bound);
        request.Write(bound);
        _report = _report with { Bound = bound, EstimationMicros = Enter(RecoveryPhase.Request) };
        _replies.Clear();
        DeadlineMicros = core.NowMicros;
    }

    public void OnReply(ReadOnlySpan<byte> message)
    {
        if (!Reply.TryParse(message, core.Format, out Reply reply) || reply.Replica.Value >= core.N
            || reply.Client.Value != core.Id.Value)
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (Phase != RecoveryPhase.Request || reply.Replica == core.Id || reply.Timestamp != request.Counter
            || !reply.HasResult || reply.Result.Length != sizeof(long))
        {
            core.Inbox.Drop(DropReason.Stale, reply.Replica);
            return;
        }
        // The digest under the MAC covers the result.
        if (core.Inbox.VerifyDirect(reply.Replica, reply.Header, reply.Proof)
            && ContentDigest.Of(reply.Result) == reply.Digest)
        {
            Collect(reply.Replica, new SeqNum(BitConverter.ToInt64(reply.Result)), reply.View);
        }
    }

    public void Tick()
    {
        if (core.Mode.IsEstimationPaused && core.NowMicros >= DeadlineMicros)
        {
            Estimate();
        }
        if (Phase == RecoveryPhase.Request && request.Executed is { } own)
        {
            Collect(core.Id, new SeqNum(own.Seq), core.View.Current);
        }
        if (core.NowMicros >= DeadlineMicros)
        {
            DeadlineMicros = core.NowMicros + RetryMicros;
            request.Send();
        }
        if (Phase == RecoveryPhase.CheckAndFetch && machine.IsWhole && core.Marks.Stable >= _report.Point)
        {
            Complete();
        }
    }

    /// <summary>Earlier answers are void: this replica may have voted since.</summary>
    private void Estimate()
    {
        core.Mode.ResumeEstimation();
        _estimatingSinceMicros = core.NowMicros;
        DeadlineMicros = long.MaxValue;
        queries.Start();
    }

    /// <returns>How long the previous phase took.</returns>
    private long Enter(RecoveryPhase phase)
    {
        long took = core.NowMicros - _phaseStartMicros;
        _phaseStartMicros = core.NowMicros;
        core.Mode.Enter(phase);
        return took;
    }

    /// <summary>A correct replica has nothing there, but this one may have been an attacker's.</summary>
    private void DiscardAbove(SeqNum bound)
    {
        if (core.Marks.Low > bound || machine.LastExecuted > bound)
        {
            // The state claims a checkpoint that nobody can have: all of it is compared with the others'.
            machine.Distrust();
            core.Marks.Reset();
            core.Host.StateDistrusted?.Invoke();
            schedule.Reset();
        }
        core.Log.ForgetAbove(bound);
        machine.DiscardCommitted(bound.Next, new SeqNum(Limits.MaxNumber));
        agreement.Recount();
        if (sets.DiscardAbove(bound) && !core.View.IsActive)
        {
            ownViewChange.Announce();
        }
    }

    private void Collect(ReplicaId replica, SeqNum executedAt, View view)
    {
        _replies.Add(replica, executedAt, view);
        if (!_replies.TryFind(core.Quorums.Quorum, out SeqNum seq))
        {
            return;
        }
        // The border counts as both near and far, because correct replicas may stay one view apart.
        var border = new View(core.View.Current.Value - core.N);
        int near = _replies.CountFrom(border, except: core.Id, seq);
        int farBehind =
            _replies.CountFrom(default, except: core.Id, seq) - _replies.CountFrom(border.Next, except: core.Id, seq);
        bool doubtsView = DoubtsView(near);
        if (doubtsView && farBehind < core.Quorums.Quorum)
        {
            // Liars and replicas that only learned the request must not make a correct replica stop voting.
            return;
        }
        _report = _report with
        {
            RequestSeq = seq,
            Point = SeqNum.Max(_report.Bound, core.Marks.RecoveryPoint(seq)),
            RequestMicros = Enter(RecoveryPhase.CheckAndFetch),
        };
        DeadlineMicros = long.MaxValue;
        if (doubtsView)
        {
            exit.Retreat(_replies.Median(seq), _report.Point);
        }
        schedule.Reset();
    }

    /// <summary>
    /// A view that too few others have reached may be an attacker's doing, and is left for one that a correct replica
    /// has reached. A nearby one is not: the others follow there if they need this replica, which then can still vote.
    /// </summary>
    /// <param name="near">
    /// The others that are at most n views behind. If this replica was faulty, one of f others is correct.
    /// </param>
    private bool DoubtsView(int near) =>
        rule.ExpectsLies && core.View.Current == _report.ViewBefore && near < core.Quorums.RestOfWeak;

    /// <summary>
    /// This replica no longer counts as faulty, and another one may. So nothing that an attacker may have left is
    /// repeated to replicas that lag behind.
    /// </summary>
    private void Complete()
    {
        core.Marks.LiftBound();
        core.ReceiptKey.Replace();
        machine.ResetReadBound();
        core.Log.ForgetThrough(core.Marks.Stable);
        machine.DiscardCommitted(default, core.Marks.Stable);
        _report = _report with { CheckAndFetchMicros = Enter(RecoveryPhase.Recovered), ViewAfter = core.View.Current };
    }
}
