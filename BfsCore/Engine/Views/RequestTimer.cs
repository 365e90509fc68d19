using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;

namespace BfsCore.Engine.Views;

/// <summary>
/// A backup bounds the age of every signed request (§2.3.5, pitfall 10). A request is overdue when it has waited for a
/// timeout without an excuse, or for <see cref="ExcusedTimeouts"/> more and the turns of those ahead of it, whatever
/// the excuses. Only a new view resets an age. A signed request is valid at every replica, so a correct primary can
/// order it whatever MACs its client wrote (pitfalls 1 and 5).
/// </summary>
internal sealed class RequestTimer(ReplicaCore core, StateMachine machine, PendingRequests pending,
    RequestAuthenticator authenticator, RequestRelay relay, Excuses excuses)
{
    /// <summary>The total of all excuses for one request, in configured timeouts.</summary>
    private const int ExcusedTimeouts = 6;

    /// <summary>Ages are updated at intervals, because that takes a pass over all waiting requests.</summary>
    private const int ReviewsPerTimeout = 8;

    private View _view;
    private long _reviewedMicros;

    // The last review that found room in the log, or a log that had advanced, and the high water mark then.
    private long _logMovedMicros;
    private SeqNum _high;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    private long IntervalMicros => core.Timeouts.TimeoutMicros / ReviewsPerTimeout;

    /// <returns>Whether the primary is to blame for an overdue request.</returns>
    public bool Tick()
    {
        if (!core.Mode.IsVoting || !core.View.IsActive || core.View.IsPrimary || !machine.IsWhole || !pending.AnySigned)
        {
            DeadlineMicros = long.MaxValue;
            return false;
        }
        if (_view != core.View.Current || DeadlineMicros == long.MaxValue)
        {
            Start();
        }
        if (core.Timeouts.IsPartitioned)
        {
            ExcusePartition();
        }
        if (core.NowMicros < DeadlineMicros)
        {
            return false;
        }
        bool isOverdue = Review();
        (_reviewedMicros, DeadlineMicros) = (core.NowMicros, core.NowMicros + IntervalMicros);
        // The most advanced correct backup never lags.
        return isOverdue && !excuses.IsLagging && core.Timeouts.TryBlamePrimary(core.NowMicros);
    }

    private void Start()
    {
        if (_view != core.View.Current)
        {
            _view = core.View.Current;
            ResetAges();
        }
        core.Timeouts.BeginWait();
        _reviewedMicros = _logMovedMicros = core.NowMicros;
        DeadlineMicros = core.NowMicros + IntervalMicros;
    }

    private void ResetAges()
    {
        for (StoredRequest? request = pending.FirstSigned; request is not null; request = pending.NextSigned(request))
        {
            request.Age = new RequestAge(core.NowMicros);
        }
    }

    /// <summary>Adds the time since the last review to each age, and relays what is getting old.</summary>
    /// <returns>Whether a request is overdue.</returns>
    private bool Review()
    {
        if (core.Timeouts.IsPartitioned || HaveDisksStalled())
        {
            return false;
        }
        Excuses.Set excused = excuses.Find();
        // After a longer gap this process was stalled, and has not yet read what the primary sent meanwhile.
        long from = Math.Max(_reviewedMicros, core.NowMicros - (2 * IntervalMicros));
        long patience = core.Timeouts.ExtendedMicros(core.NowMicros);
        long limit = core.Timeouts.TimeoutMicros + (ExcusedTimeouts * core.Timeouts.ConfiguredMicros);
        StoredRequest? first = pending.FirstSigned;
        bool isOverdue = false;
        for (StoredRequest? request = first; request is not null; request = pending.NextSigned(request))
        {
            ref RequestAge age = ref request.Age;
            long elapsed = core.NowMicros - Math.Max(from, age.SinceMicros);
            age.TotalMicros += elapsed;
            if (!excused.Covers(request, isFirst: request == first))
            {
                age.UnexcusedMicros += elapsed;
            }
            relay.Remind(request);
            if (!isOverdue && (age.UnexcusedMicros >= patience || age.TotalMicros >= limit + request.TurnMicros))
            {
                // The primary is not blamed for a client's forgery.
                isOverdue = authenticator.IsProven(request);
            }
        }
        return isOverdue;
    }

    /// <summary>
    /// A primary can fill the log, but only the disks can keep it full: the correct replicas make a checkpoint stable
    /// without it. So each such wait counts for at most one configured timeout.
    /// </summary>
    private bool HaveDisksStalled()
    {
        if (!excuses.IsLogFull || core.Marks.High != _high)
        {
            (_logMovedMicros, _high) = (core.NowMicros, core.Marks.High);
        }
        return core.NowMicros - _logMovedMicros > core.Timeouts.ConfiguredMicros;
    }

    /// <summary>The peers get a full timeout to retransmit what this replica has missed.</summary>
    private void ExcusePartition()
    {
        for (StoredRequest? request = pending.FirstSigned; request is not null; request = pending.NextSigned(request))
        {
            request.Age.UnexcusedMicros = request.Age.RemindedMicros = 0;
        }
    }
}
