using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// What a handle does with its file, and what it lets others do ([MS-FSA] section 2.1.5.1.2.2). The replicas store it
/// as locks of flock(2)'s kind, on bytes beyond any that Linux locks. Reading, writing and deleting each have a region.
/// A handle that uses an action locks its mount's byte of that region exclusively; one that denies the action takes a
/// shared lock on the whole region. So only using and denying conflict.
/// </summary>
internal readonly record struct ShareMode(FileShare Uses, FileShare Allows)
{
    public const FileShare All = FileShare.ReadWrite | FileShare.Delete;

    public const int RegionBytes = int.MaxValue;

    /// <summary>The first byte of the first region.</summary>
    private const ulong FirstByte = 1UL << 63;

    private static readonly FileShare[] s_regions = [FileShare.Read, FileShare.Write, FileShare.Delete];

    /// <summary>What the region with this byte stands for; null outside the regions.</summary>
    public static string? ActionAt(ulong position) => position < FirstByte ? null
        : ((position - FirstByte) / RegionBytes) switch { 0 => "reading", 1 => "writing", 2 => "deleting", _ => null };

    /// <summary>None for a handle that only uses attributes: it neither meets nor causes a conflict.</summary>
    /// <param name="ownByte">The mount's byte in each region.</param>
    public List<FileLock> ToLocks(ulong owner, int ownByte)
    {
        List<FileLock> locks = [];
        for (int region = 0; region < s_regions.Length && Uses != FileShare.None; region++)
        {
            ulong first = FirstByte + ((ulong)region * RegionBytes), own = first + (ulong)ownByte;
            if (Uses.HasFlag(s_regions[region]))
            {
                locks.Add(new FileLock(LockKind.Exclusive, OfWhole: true, owner, own, own));
            }
            if (!Allows.HasFlag(s_regions[region]))
            {
                locks.Add(new FileLock(LockKind.Shared, OfWhole: true, owner, first, first + RegionBytes - 1));
            }
        }
        return locks;
    }
}
