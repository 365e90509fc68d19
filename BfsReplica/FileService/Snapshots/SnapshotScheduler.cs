using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Takes and expires snapshots by the administrators' schedule. The agreed clock decides when one is taken, and the
/// <see cref="AgeClock"/> when one may go.
/// </summary>
internal sealed class SnapshotScheduler(Volume volume, SnapshotTaker taker, SnapshotDeleter deleter)
{
    private const long NanosPerMinute = 60 * Timestamps.NanosPerSecond;

    /// <summary>1970 began three days after a Monday, on which weeks begin.</summary>
    private const long MinutesSinceMonday = 3 * 24 * 60;

    /// <summary>In place of the minute of a snapshot or an attempt: it is in no period that can still come.</summary>
    private const long Never = -4 * MinutesSinceMonday;

    /// <summary>The lengths of the <see cref="SnapshotPeriods"/>, by the numbers of their bits.</summary>
    private static ReadOnlySpan<int> Minutes => [1, 60, 24 * 60, 7 * 24 * 60];

    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    public static long MinuteOf(long clockNanos) => Math.Max(0, clockNanos) / NanosPerMinute;

    /// <param name="clockNanos">0 if the time is not known.</param>
    public bool IsDue(long clockNanos) => clockNanos != 0
        && (MustTick(clockNanos) || DuePeriods(clockNanos) != SnapshotPeriods.None);

    /// <summary>Executes what the administrators have signed.</summary>
    public void Apply(DriveCommand command, long clockNanos)
    {
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        state.Age.Advance(clockNanos);
        foreach (uint id in command.Deleted)
        {
            if (volume.Catalog.FindReadable(id) is >= 0 and var place)
            {
                deleter.Delete(place, clockNanos);
            }
        }
        if (command.Schedule is { } schedule)
        {
            for (int i = 0; i < Minutes.Length; i++)
            {
                // A period that is switched on gets its first snapshot at once.
                if (state.Schedule.KeptOf(PeriodOf(i)) == 0)
                {
                    state.Taken[i] = Never;
                }
            }
            (state.Schedule, state.TriedMinute) = (schedule, Never);
        }
    }

    public void Step(scoped in Caller caller)
    {
        if (!IsDue(caller.ClockNanos))
        {
            return;
        }
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        state.Age.Advance(caller.ClockNanos);
        if (DuePeriods(caller.ClockNanos) is not SnapshotPeriods.None and var periods)
        {
            // On a full drive it tries again each minute, and drops nothing to make room.
            state.TriedMinute = MinuteOf(caller.ClockNanos);
            Errno status = taker.Request(taker.NameAt(SnapshotWire.ScheduledPrefix, caller.ClockNanos), periods, caller,
                out _);
            for (int i = 0; status == Errno.Ok && i < Minutes.Length; i++)
            {
                if ((periods & PeriodOf(i)) != 0)
                {
                    state.Taken[i] = state.TriedMinute;
                }
            }
        }
        Expire(caller.ClockNanos);
    }

    private static SnapshotPeriods PeriodOf(int index) => (SnapshotPeriods)(1 << index);

    private bool MustTick(long clockNanos) => State.Age.IsDue(clockNanos)
        && (State.Schedule with { KeepNanos = 0 } != default || State.Age.Nanos < State.ProtectedUntilNanos);

    /// <summary>An earlier period counts as new too, so the schedule goes on after a clock is set back.</summary>
    private SnapshotPeriods DuePeriods(long clockNanos)
    {
        long minute = MinuteOf(clockNanos);
        SnapshotPeriods due = SnapshotPeriods.None;
        for (int i = 0; i < Minutes.Length && minute != State.TriedMinute && !State.IsPending; i++)
        {
            bool isNew = (minute + MinutesSinceMonday) / Minutes[i]
                != (State.Taken[i] + MinutesSinceMonday) / Minutes[i];
            if (isNew && State.Schedule.KeptOf(PeriodOf(i)) > 0)
            {
                due |= PeriodOf(i);
            }
        }
        return due;
    }

    /// <summary>
    /// Both conditions must hold for each of a snapshot's periods: by count alone, a clock that jumps would push out
    /// old snapshots, and by age alone a drive that stays full would lose them all. A period that is switched off
    /// expires nothing.
    /// </summary>
    private void Expire(long clockNanos)
    {
        Span<int> newer = stackalloc int[Minutes.Length];
        for (int place = volume.Catalog.Before(State.Count); place >= 0; place = volume.Catalog.Before(place))
        {
            ref readonly Snapshot snapshot = ref volume.Catalog[place];
            bool hasExpired = snapshot.Periods != SnapshotPeriods.None
                && !(State.RestoreBlock != 0 && State.Restore.Source == snapshot.Id);
            for (int i = 0; i < Minutes.Length; i++)
            {
                if ((snapshot.Periods & PeriodOf(i)) != 0)
                {
                    int kept = State.Schedule.KeptOf(PeriodOf(i));
                    hasExpired &= newer[i]++ >= kept && kept > 0
                        && State.Age.Nanos - snapshot.AgeNanos >= kept * NanosPerMinute * Minutes[i];
                }
            }
            if (hasExpired)
            {
                deleter.Delete(place, clockNanos);
            }
        }
    }
}
