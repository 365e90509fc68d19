using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>Issues change times, which strictly increase for each inode, and converts them to dates.</summary>
internal sealed class Timestamps(Volume volume)
{
    public const long NanosPerSecond = 1_000_000_000;

    // Change times that the current operation has taken.
    private int _taken;

    /// <summary>Before each mutation: adjusts the <see cref="ChangeClock"/> if the wall clock has stepped.</summary>
    public void TrackClock(scoped in Caller caller)
    {
        _taken = 0;
        ref readonly Superblock super = ref volume.Super;
        long shift = super.Clock.ShiftFor(caller.ClockNanos, Math.Max(super.LastChangeNanos, super.DelegatedNanos));
        if (volume.Has(Feature.ClockSteps) && shift != super.Clock.ShiftNanos)
        {
            volume.ChangeSuper().Clock.BeginPeriod(super.LastChangeNanos + 1, shift);
        }
    }

    /// <summary>The agreed time on the scale of change times.</summary>
    public long NowNanos(scoped in Caller caller) => caller.ClockNanos + volume.Super.Clock.ShiftNanos;

    /// <summary>The wall-clock time at a change time.</summary>
    public long DateOf(long changeNanos) => changeNanos - volume.Super.Clock.ShiftAt(changeNanos);

    /// <summary>A change time that no inode exceeds, after which a holder dates its changes.</summary>
    public long LatestNanos(scoped in Caller caller) => Math.Max(NowNanos(caller), volume.Super.LastChangeNanos);

    /// <summary>
    /// The next change time: the predicted or the agreed one, but later than all before. The holder of a partial
    /// delegation cannot know the times of other clients' changes, so its own are taken as they are.
    /// </summary>
    public long Next(scoped in Caller caller)
    {
        ref Superblock super = ref volume.ChangeSuper();
        if (caller.ChangeNanos != 0 && volume.Own.Exists)
        {
            long predicted = caller.ChangeNanos + _taken++;
            super.LastChangeNanos = Math.Max(predicted, super.LastChangeNanos);
            return predicted;
        }
        long wanted = caller.ChangeNanos != 0 ? caller.ChangeNanos
            : Math.Max(NowNanos(caller), super.DelegatedNanos + 1);
        super.LastChangeNanos = Math.Max(wanted, super.LastChangeNanos + 1);
        return super.LastChangeNanos;
    }
}
