using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Relates change times to dates. Clients use a change time as the version of an inode, so it must increase also when
/// the wall clock is set back. It then runs ahead of the clock by a <em>shift</em>, and the date of a change is its
/// change time less the shift that applied then. Part of the superblock; all zero before version 8.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChangeClock
{
    /// <summary>Above this limit the oldest is evicted; its change times are then shown uncorrected.</summary>
    public const int MaxPeriods = 64;

    /// <summary>Smaller steps are ignored. Exceeds the lead that the holder of the delegation may have.</summary>
    private const long MinStepNanos = 2_000_000_000;

    private ulong _count;
    private Periods _periods;

    /// <summary>By how much change times are ahead of the clock now.</summary>
    public readonly long ShiftNanos => ShiftAt(long.MaxValue);

    /// <summary>By how much a change time is ahead of its date.</summary>
    public readonly long ShiftAt(long changeNanos)
    {
        for (int i = Count - 1; i >= 0; i--)
        {
            if (_periods[i].FromNanos <= changeNanos)
            {
                return _periods[i].ShiftNanos;
            }
        }
        return 0;
    }

    /// <summary>
    /// The shift for the next change: more if the clock has stepped back, none once it has passed all change times.
    /// </summary>
    public readonly long ShiftFor(long clockNanos, long lastChangeNanos)
    {
        if (clockNanos > lastChangeNanos)
        {
            return 0;
        }
        return clockNanos + ShiftNanos < lastChangeNanos - MinStepNanos ? lastChangeNanos + 1 - clockNanos : ShiftNanos;
    }

    /// <summary>Change times from this one on have another shift.</summary>
    public void BeginPeriod(long fromNanos, long shiftNanos)
    {
        Span<Period> periods = _periods;
        int index = Count;
        if (index == MaxPeriods)
        {
            periods[1..].CopyTo(periods);
            index--;
        }
        periods[index] = new Period(fromNanos, shiftNanos);
        _count = (ulong)index + 1;
    }

    private readonly int Count => (int)Math.Min(_count, MaxPeriods);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Period(long FromNanos, long ShiftNanos);

    [InlineArray(MaxPeriods)]
    private struct Periods
    {
        private Period _first;
    }
}
