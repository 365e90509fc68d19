using BfsCore;

namespace BfsClient.Commands.Status;

/// <summary>How full the drive is.</summary>
/// <param name="SizeBytes">What the drive can hold, however large the replicas' disks are.</param>
/// <param name="UsedBytes">Of <paramref name="SizeBytes"/>, including the reserve for directories.</param>
/// <param name="AvailableBytes">What can still be written, given the drive's size and the replicas' disks.</param>
/// <param name="Inodes">How many files and directories the drive can hold.</param>
/// <param name="UsedInodes">Of <paramref name="Inodes"/>.</param>
internal sealed record DriveUsage(long SizeBytes, long UsedBytes, long AvailableBytes, long Inodes, long UsedInodes)
{
    public long FreeBytes => SizeBytes - UsedBytes;

    /// <summary>
    /// Each figure is the lowest after ignoring as many as may lie: a correct replica claims at most that, and in a
    /// quorum one claims at least that.
    /// </summary>
    /// <returns>Null if all claims may be lies.</returns>
    public static DriveUsage? Of(IReadOnlyList<ServiceUsage> claims, int liars)
    {
        if (claims.Count <= liars)
        {
            return null;
        }
        long size = Agreed(u => u.SizeBytes, long.MaxValue), free = Agreed(u => u.FreeBytes, size);
        long inodes = Agreed(u => u.Inodes, long.MaxValue);
        return new DriveUsage(size, size - free, Agreed(u => u.AvailableBytes, free), inodes,
            inodes - Agreed(u => u.FreeInodes, inodes));

        long Agreed(Func<ServiceUsage, long> figure, long max) =>
            Math.Clamp(claims.Select(figure).Order().ElementAt(liars), 0, max);
    }
}
