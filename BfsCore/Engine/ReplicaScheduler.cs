using BfsCore.Engine.Core;
using BfsCore.Engine.Syncing;

namespace BfsCore.Engine;

/// <summary>Runs the components' timers in a fixed order, and lets each input take effect.</summary>
internal sealed class ReplicaScheduler
{
    private readonly ReplicaComponents _parts;
    private readonly ReplicaCore _core;
    private readonly Timer[] _timers;

    public ReplicaScheduler(ReplicaComponents parts)
    {
        (_parts, _core) = (parts, parts.Core);
        _timers =
        [
            new(parts.Keys.Tick, () => parts.Keys.DeadlineMicros),
            new(parts.Leases.Tick, () => parts.Leases.DeadlineMicros, Polls: true),
            new(parts.Reads.Tick, () => parts.Reads.DeadlineMicros),
            new(parts.Recovery.Tick, () => parts.Recovery.DeadlineMicros),
            new(() => parts.Router.Submit(parts.Space.Tick()), () => parts.Space.DeadlineMicros),
            new(TickMembers, () => parts.MemberChanges.DeadlineMicros),
            new(() => parts.Router.Submit(parts.Registrations.Tick()), () => parts.Registrations.DeadlineMicros),
            new(() => parts.Router.Submit(parts.Versions.Tick()), () => parts.Versions.DeadlineMicros),
            new(parts.CreditSender.Tick, () => parts.CreditSender.DeadlineMicros),
            new(parts.Proposer.Tick, () => parts.Proposer.DeadlineMicros, Polls: true),
            new(_core.Voter.Tick, () => _core.Voter.DeadlineMicros),
            new(parts.Durable.Tick, () => parts.Durable.DeadlineMicros),
            new(parts.AwaitingKeys.Tick, () => parts.AwaitingKeys.DeadlineMicros),
            new(TickViews, () => parts.ViewTimer.DeadlineMicros, Polls: true),
            new(parts.Status.AskPrimaryForOverdueBodies, () => parts.Bodies.DeadlineMicros),
            new(parts.StatusTimer.Tick, () => parts.Schedule.DeadlineMicros),
            new(parts.Rejoin.Tick, () => parts.Queries.DeadlineMicros, Polls: true),
            new(parts.Transfers.Tick, () => parts.Fetch.DeadlineMicros, Polls: true),
            new(parts.FetchAnswers.Tick, () => parts.FetchAnswers.DeadlineMicros),
            new(parts.Scrubber.Tick, () => parts.Scrubber.DeadlineMicros),
        ];
    }

    /// <param name="Polls">It may have an effect at any tick, not only at its deadline.</param>
    private readonly record struct Timer(Action Tick, Func<long> DeadlineMicros, bool Polls = false);

    public long NextDeadlineMicros
    {
        get
        {
            long next = long.MaxValue;
            foreach (Timer timer in _timers)
            {
                next = Math.Min(next, timer.DeadlineMicros());
            }
            return next;
        }
    }

    public void Start(Instant now)
    {
        _core.Clock.Advance(now);
        _parts.Keys.Start();
        _core.ReceiptKey.Start();
        _parts.Schedule.Reset();
        _parts.Scrubber.Start();
        _core.Timeouts.Enter(_core.View.Current, now.MonotonicMicros);
        _parts.Leases.Start();
        _parts.Sync.Start();
        _parts.Rejoin.Start();
        _parts.Recovery.Start();
        _parts.Decided.PrePrepareAll();
    }

    public void Tick(Instant now)
    {
        _core.Clock.Advance(now);
        _core.PeerMonitor.Tick(now.MonotonicMicros);
        _parts.Pending.ReclaimBulk();
        foreach (Timer timer in _timers)
        {
            bool due = timer.Polls || timer.DeadlineMicros() <= now.MonotonicMicros;
            timer.Tick();
            if (due)
            {
                Settle();
            }
        }
        _core.Gate.Advance();
    }

    /// <summary>
    /// Handlers record what they learn. Here it takes effect, the most urgent first, until nothing changes any more.
    /// </summary>
    public void Settle()
    {
        Agenda agenda = _core.Agenda;
        do
        {
            if (agenda.TakeLeave() is var (view, reason))
            {
                _parts.ViewExit.LeaveFor(view, reason);
            }
            if (agenda.TakeViewChangeInput())
            {
                _parts.NewViews.Advance();
            }
        }
        while (agenda.HasViewWork || _parts.Executor.TryAdvance() || FollowDisks() || _core.Gate.Advance());
    }

    /// <summary>Lets what has reached the disks take effect, and syncs what is waited for.</summary>
    /// <returns>Whether a sync has ended.</returns>
    private bool FollowDisks()
    {
        _parts.Executor.NoteVersion();
        _parts.MemberChanges.ScheduleFetch();
        _parts.Confirmation.FollowState();
        _parts.CreditSender.Tick();
        LogSync sync = _parts.Sync;
        sync.CheckReports();
        bool ended = false;
        for (bool began = true; began && !sync.ImageNeeded; began = sync.TryBegin())
        {
            ended |= sync.TryEnd();
            _parts.Checkpoints.AnnounceSynced();
        }
        _parts.Checkpoints.Poll();
        return ended;
    }

    private void TickMembers()
    {
        _parts.Confirmation.Tick();
        _parts.Router.Submit(_parts.MemberChanges.Tick());
    }

    private void TickViews()
    {
        if (_core.Agenda.TakeMarksMoved())
        {
            // A decision may have waited for that.
            _core.Agenda.PostViewChangeInput();
            Settle();
        }
        _parts.ViewTimer.Tick();
    }
}
