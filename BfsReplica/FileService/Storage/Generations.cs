using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Issues the generations of handles from version 8 on. A counter alone would go back with the state when a power
/// failure undoes the last batches, and a mount's handle of a lost file would then name a new one. So the counter keeps
/// up with the wall clock, which does not go back with the state. Part of the superblock.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Generations
{
    /// <summary>
    /// 122 000 ticks a second are more than files are created, so the counter does not stay ahead of the clock. 32 bits
    /// of them wrap after 9.8 hours; an older handle matches a new file in its inode with a chance of one in 2^32.
    /// </summary>
    private const long NanosPerTick = 8192;

    /// <summary>A primary that proposes back and forth must not drive the counter round to old generations.</summary>
    private const long MaxLeadNanos = 3600 * 1_000_000_000L;

    private long _lastTick;
    private long _lastProposedNanos;

    /// <returns>Never 0, which is the root's.</returns>
    public static uint Next(Volume volume, long clockNanos, long stepBackNanos) => volume.Has(Feature.MovingGenerations)
        ? volume.ChangeSuper().Generations.Advance(clockNanos, clockNanos - stepBackNanos, MaxLeadNanos)
        : volume.ChangeSuper().Generations.Advance(clockNanos, clockNanos, maxLeadNanos: 0);

    private uint Advance(long clockNanos, long proposedNanos, long maxLeadNanos)
    {
        // A counter that stayed hours ahead of a corrected clock would be a mere counter for that long.
        if (clockNanos / NanosPerTick > _lastTick || clockNanos < _lastProposedNanos)
        {
            (_lastTick, _lastProposedNanos) = ((clockNanos / NanosPerTick) - 1, clockNanos);
        }
        // The proposed time moves even while the agreed clock stands still. At half its rate, the clock catches up.
        long moved = Math.Abs(proposedNanos - _lastProposedNanos) / (2 * NanosPerTick);
        long room = ((clockNanos + maxLeadNanos) / NanosPerTick) - _lastTick;
        long tick = _lastTick + Math.Max(1, Math.Min(moved, room));
        (_lastTick, _lastProposedNanos) = ((uint)tick == 0 ? tick + 1 : tick, proposedNanos);
        return (uint)_lastTick;
    }
}
