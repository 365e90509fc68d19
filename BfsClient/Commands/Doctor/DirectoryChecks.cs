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

    /// <summary>The permissions of the group and of others.</summary>
    private const int OfOthers = 0b111_111;

    /// <summary>File systems that are volatile or lack sparse files.</summary>
    private static readonly string[] s_unsuitable = ["tmpfs", "ramfs", "vfat", "msdos", "exfat"];

    public static Finding Rights(ClusterDirectory directory)
    {
        const string check = "rights";
        uint uid = SystemFiles.OwnerOf(directory.Path), user = Native.EffectiveUser();
        string owner = SystemFiles.UserName(uid);
        if (user != 0 && uid != user)
        {
            return Finding.Broken(check, $"{directory.Path} belongs to {owner}",
                $"run bfs as that user: sudo -u {owner} bfs ...");
        }
        if (Find(directory.Path, file => file.Owner != uid) is { } foreign)
        {
            return Finding.Attention(check, $"{foreign} does not belong to {owner}, who owns the directory",
                $"sudo chown -R {owner}: {directory.Path}");
        }
        if (Directory.Exists(directory.Keys) && Find(directory.Keys, file => (file.Mode & OfOthers) != 0) is { } open)
        {
            return Finding.Attention(check, $"others may use the private key {open}",
                $"chmod 600 {directory.Keys}/*.key; if somebody may have read it, make a new cluster");
        }
        return Finding.Well(check, $"{directory.Path} belongs to {owner}");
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

    /// <summary>The first that matches among a directory and the two levels below it.</summary>
    private static string? Find(string directory, Func<Native.FileStatus, bool> matches)
    {
        EnumerationOptions below = new() { RecurseSubdirectories = true, MaxRecursionDepth = 1, AttributesToSkip = 0 };
        return Directory.EnumerateFileSystemEntries(directory, "*", below).Prepend(directory).FirstOrDefault(path =>
            SystemFiles.StatusOf(path, followsLink: path == directory) is { } status && matches(status));
    }
}
