namespace BfsCore.Platform;

/// <summary>Tells which paths of this machine draw on the same free space.</summary>
[UnsupportedOSPlatform("windows")]
internal static class HostDisks
{
    private const string MountTable = "/proc/self/mountinfo";

    /// <summary>Each btrfs subvolume and each ZFS dataset has its own device number, but not its own space.</summary>
    public static bool ShareSpace(string path, string other)
    {
        if (LibC.DeviceOf(path) == LibC.DeviceOf(other))
        {
            return true;
        }
        if (!IsPooled(path) || !IsPooled(other))
        {
            return false;
        }
        string[] mounts = File.Exists(MountTable) ? File.ReadAllLines(MountTable) : [];
        (string? one, string? two) = (PoolOf(mounts, LibC.MountOf(path)), PoolOf(mounts, LibC.MountOf(other)));
        // In doubt they do: callers then leave more space free.
        return one is null || two is null || one == two;
    }

    /// <summary>The name of a mount's ZFS pool, or the device number of its whole file system.</summary>
    /// <param name="mounts">Lines in the format of mountinfo (proc(5)).</param>
    /// <returns>Null if the mount is not listed, as in another mount namespace.</returns>
    internal static string? PoolOf(IEnumerable<string> mounts, ulong mount) =>
        mounts.FirstOrDefault(line => line.StartsWith($"{mount} ", StringComparison.Ordinal))?.Split(' ') switch
        {
            [.., "-", "zfs", var dataset, _] => dataset.Split('/')[0],
            [_, _, var device, ..] => device,
            _ => null,
        };

    private static bool IsPooled(string path) => LibC.IsOnBtrfs(path) || LibC.IsOnZfs(path);
}
