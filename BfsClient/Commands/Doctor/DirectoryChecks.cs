using BfsClient.Commands.Machine;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Doctor;

/// <summary>Checks the ownership and permissions of a cluster's directory, and its disk.</summary>
[SupportedOSPlatform("linux")]
internal static class DirectoryChecks
{
    private const long LowBytes = 1 << 30;
    private const long MinBytes = 16 << 20;

    /// <summary>File systems that are volatile or lack sparse files.</summary>
    private static readonly string[] s_unsuitable = ["tmpfs", "ramfs", "vfat", "msdos", "exfat"];

    public static Finding Rights(ClusterDirectory directory)
    {
        const string check = "rights";
        string[] owner = Programs.Output("stat", "--dereference", "-c", "%u %U", "--", directory.Path).Split(' ');
        uint user = Native.EffectiveUser();
        if (user != 0 && owner[0] != $"{user}")
        {
            return Finding.Broken(check, $"{directory.Path} belongs to {owner[1]}",
                $"run bfs as that user: sudo -u {owner[1]} bfs ...");
        }
        if (Files(directory.Path, "!", "-uid", owner[0]) is { Length: > 0 } foreign)
        {
            return Finding.Attention(check, $"{foreign} does not belong to {owner[1]}, who owns the directory",
                $"sudo chown -R {owner[1]}: {directory.Path}");
        }
        if (Directory.Exists(directory.Keys) && Files(directory.Keys, "-perm", "/077") is { Length: > 0 } open)
        {
            return Finding.Attention(check, $"others may use the private key {open}",
                $"chmod 600 {directory.Keys}/*.key; if somebody may have read it, make a new cluster");
        }
        return Finding.Well(check, $"{directory.Path} belongs to {owner[1]}");
    }

    public static Finding Disk(ClusterDirectory directory)
    {
        const string check = "disk";
        var disk = new DriveInfo(directory.Path);
        string found = $"{disk.AvailableFreeSpace >> 20} MB free, {disk.DriveFormat}";
        if (s_unsuitable.Contains(disk.DriveFormat))
        {
            return Finding.Attention(check, found, "replicas need a disk with ext4, xfs, btrfs or the like");
        }
        if (disk.AvailableFreeSpace < MinBytes)
        {
            return Finding.Broken(check, found, "make room");
        }
        return disk.AvailableFreeSpace < LowBytes
            ? Finding.Attention(check, found, "make room soon") : Finding.Well(check, found);
    }

    /// <summary>Only a note, since no setting makes preallocation work, and scripts that passed still do.</summary>
    /// <returns>Null unless a replica of this machine is on ZFS.</returns>
    public static Finding? Reserve(ClusterDirectory directory, ClusterConfig config, Func<string, bool> isOnZfs) =>
        config.Replicas.Select(replica => directory.Replica(replica.Id)).FirstOrDefault(isOnZfs) is { } path
            ? Finding.Well("disk reserve", $"{path} is on ZFS, where fallocate reserves nothing: a replica may be "
                + "unable to save on a full pool. Give it a dataset with a reservation (docs/operate/operating.md)")
            : null;

    /// <summary>The first file that matches a test of find(1), at most two levels deep.</summary>
    private static string Files(string directory, params string[] test) =>
        Programs.Output("find", ["-H", directory, "-maxdepth", "2", .. test, "-print", "-quit"]);
}
