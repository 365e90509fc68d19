namespace BfsReplica.Snfsd;

/// <summary>Issues change times, which strictly increase, and converts them to dates.</summary>
internal sealed class Timestamps(Volume volume)
{
    public const long NanosPerSecond = 1_000_000_000;

    /// <summary>Before each mutation: adjusts the <see cref="ChangeClock"/> if the wall clock has stepped.</summary>
    public void TrackClock(scoped in Caller caller)
    {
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

    /// <summary>The next change time: the predicted or the agreed one, but later than all before.</summary>
    public long Next(scoped in Caller caller)
    {
        ref Superblock super = ref volume.ChangeSuper();
        long wanted = caller.ChangeNanos != 0 ? caller.ChangeNanos
            : Math.Max(NowNanos(caller), super.DelegatedNanos + 1);
        super.LastChangeNanos = Math.Max(wanted, super.LastChangeNanos + 1);
        return super.LastChangeNanos;
    }
}
