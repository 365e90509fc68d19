using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Core;

/// <summary>When a replica next checks its progress: soon after a change, with backoff while it is stuck.</summary>
internal sealed class StatusSchedule(ReplicaClock clock, ViewState view, LinkSurvey? links)
{
    /// <summary>An idle replica still sends its status this often, in case it has missed something.</summary>
    public const long IdleStatusMicros = 1_000_000;

    private const long MinIntervalMicros = 20_000;
    private const long MaxIntervalMicros = 320_000;

    /// <summary>An idle replica checks seldom: waking up costs more than checking.</summary>
    private const long IdleIntervalMicros = 100_000;

    private long _intervalMicros = MinIntervalMicros;
    private bool _idle;

    public long DeadlineMicros { get; private set; }

    public bool HasBackedOff => _intervalMicros > MinIntervalMicros;
    public bool HasBackedOffFully => _intervalMicros == MaxIntervalMicros;

    public void Reset() => (_intervalMicros, DeadlineMicros) = (MinIntervalMicros, clock.Micros + MinIntervalMicros);

    /// <summary>Makes the next check due now.</summary>
    public void Hasten() => (_intervalMicros, DeadlineMicros) = (MinIntervalMicros, clock.Micros);

    public void NoteProgress() => _intervalMicros = MinIntervalMicros;

    public void BackOff() => _intervalMicros = Math.Min(_intervalMicros * 2, MaxIntervalMicros);

    /// <summary>On a congested link what is missing is queued, and asking for it would take its bandwidth.</summary>
    public void ScheduleNext(bool idle)
    {
        _idle = idle;
        bool isCongested = !idle && view.IsActive && links is { AreQueueing: true };
        long busyMicros = isCongested ? MaxIntervalMicros : _intervalMicros;
        DeadlineMicros = clock.Micros + (idle ? Math.Max(IdleIntervalMicros, _intervalMicros) : busyMicros);
    }

    /// <summary>A message that may bring work ends idleness.</summary>
    public void NoteMessage(MessageTag tag)
    {
        if (_idle && tag is not (MessageTag.StatusActive or MessageTag.Lease or MessageTag.NewKey
            or MessageTag.KeyRequest or MessageTag.MemberQuery))
        {
            _idle = false;
            DeadlineMicros = Math.Min(DeadlineMicros, clock.Micros + _intervalMicros);
        }
    }
}
