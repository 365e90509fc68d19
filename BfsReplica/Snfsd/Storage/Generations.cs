using System.Runtime.InteropServices;

namespace BfsReplica.Snfsd;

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

    private long _lastTick;
    private long _lastClockNanos;

    /// <returns>Never 0, which is the root's.</returns>
    public uint Next(long clockNanos)
    {
        // A counter that stayed hours ahead of a corrected clock would be a mere counter for that long.
        long tick = Math.Max(clockNanos / NanosPerTick, clockNanos < _lastClockNanos ? 0 : _lastTick + 1);
        (_lastTick, _lastClockNanos) = ((uint)tick == 0 ? tick + 1 : tick, clockNanos);
        return (uint)_lastTick;
    }
}
