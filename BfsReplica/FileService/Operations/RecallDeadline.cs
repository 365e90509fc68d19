using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Decides when a recalled delegation is revoked. The holder has confirmed changes to its programs, so the recall waits
/// as long as the holder keeps sending, up to a total. Only time in which another client keeps asking counts.
/// </summary>
internal static class RecallDeadline
{
    /// <summary>The total before <see cref="Feature.PatientRecalls"/>.</summary>
    public const long FixedNanos = 2 * Timestamps.NanosPerSecond;

    /// <summary>A longer gap between refusals counts as this much: the replicas may have been unavailable.</summary>
    public const long MaxPollGapNanos = Timestamps.NanosPerSecond / 2;

    private const long SilenceNanos = DelegationWire.SilenceSeconds * Timestamps.NanosPerSecond;

    public static long TotalNanos(Volume volume) =>
        volume.Has(Feature.PatientRecalls) ? DelegationWire.RecallSeconds * Timestamps.NanosPerSecond : FixedNanos;

    /// <summary>Notes that the recall is repeated now, and moves its times past a gap.</summary>
    /// <param name="recalled">When it began.</param>
    /// <param name="polled">When it was last repeated.</param>
    /// <param name="heard">When the holder last sent a request; may precede the recall.</param>
    /// <returns>Whether the holder's answer is overdue.</returns>
    public static bool Poll(Volume volume, long now, ref long recalled, ref long polled, ref long heard)
    {
        long gap = Math.Max(0, now - polled - MaxPollGapNanos);
        recalled += gap;
        polled = now;
        if (volume.Has(Feature.PatientRecalls))
        {
            heard = Math.Max(recalled, Math.Min(heard + gap, now));
            if (now - heard >= SilenceNanos)
            {
                return true;
            }
        }
        return now - recalled >= TotalNanos(volume);
    }
}
