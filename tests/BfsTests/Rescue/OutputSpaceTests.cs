using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsReplica.Commands;
using BfsReplica.Offline;
using BfsTests.Chain;

namespace BfsTests.Rescue;

/// <summary>An archive reaches the disk that it is written to, and does not fill it.</summary>
public sealed class OutputSpaceTests : IDisposable
{
    private readonly StoredDrive _drive = new();

    private string Disk => Path.Combine(_drive.Root, "disk");

    public void Dispose() => _drive.Dispose();

    [LoopDisksFact]
    [Trait("Category", "Slow")]
    public void The_replicas_disk_keeps_its_margin_also_if_the_shell_opens_the_file()
    {
        _drive.SaveAndStop();
        using LoopDisks disk = NewDisk();
        Assert.Equal("1\n1\n2\n0 redirected.tar\n", Shell.Run(Disk, $"""
            mkdir replica; cp --sparse=always ../replica/state.[imd]* replica
            set +e
            '{ClusterFixture.Program}' rescue replica -o named.tar 2>>report; echo $?
            '{ClusterFixture.Program}' rescue replica -o - >redirected.tar 2>>report; echo $?
            grep -c "the replica's disk has .* 512 MB must remain" report
            stat -c '%s %n' *.tar
            """));
    }

    [LoopDisksFact]
    public void An_archive_that_does_not_fit_is_not_begun()
    {
        using LoopDisks disk = NewDisk();
        using var archive = new ArchiveFile(Path.Combine(Disk, "drive.tar"), _drive.Root);
        long free = new DriveInfo(Disk).AvailableFreeSpace;
        Assert.Contains("another disk", Assert.Throws<OfflineException>(() => archive.Begin(free - (1 << 20))).Message);
        Assert.Empty(Directory.GetFiles(Disk));
    }

    /// <param name="leftBytes">With none, a write fails before the margin is checked.</param>
    [LoopDisksTheory]
    [InlineData(12 << 20, "less than 16 MB left")]
    [InlineData(0, "No space left")]
    public void An_archive_is_removed_if_another_program_takes_its_space(int leftBytes, string reason)
    {
        using LoopDisks disk = NewDisk();
        string path = Path.Combine(Disk, "drive.tar");
        var part = new byte[Math.Max(leftBytes / 2, 500_000)];
        using var archive = new ArchiveFile(path, _drive.Root);
        archive.Begin(part.Length);
        Shell.Run(Disk, $"fallocate -l {leftBytes + 1} kept");
        LoopDisks.Fill(Disk);
        File.Delete(Path.Combine(Disk, "kept"));

        Assert.Contains(reason, Assert.Throws<OfflineException>(() =>
        {
            archive.Write(part);
            archive.End();
        }).Message);
        Assert.Equal((false, false), (File.Exists(path), archive.IsBegun));
    }

    [LoopDisksFact]
    public void A_failed_sync_fails_the_rescue()
    {
        using LoopDisks disk = NewDisk();
        using var archive = new ArchiveFile(Path.Combine(Disk, "drive.tar"), _drive.Root);
        // Larger than the stream's buffer, so that only the sync is left.
        var content = new byte[2 << 20];
        archive.Begin(content.Length);
        archive.Write(content);
        disk.LosePower();

        Assert.Contains("does not reach the disk", Assert.Throws<OfflineException>(archive.End).Message);
    }

    [BtrfsFact]
    public void Another_subvolume_is_the_replicas_disk_but_another_btrfs_is_not()
    {
        string other = Path.Combine(_drive.Root, "other");
        using LoopDisks disks = new(Path.Combine(_drive.Root, "images"), [Disk, other], megabytes: 128, "btrfs");
        Shell.Run(Disk, "for name in replica-0 replica-1 home; do btrfs subvolume create $name; done");
        string replica = Path.Combine(Disk, "replica-0");
        using var beside = new ArchiveFile(Path.Combine(Disk, "home", "drive.tar"), replica);
        using var apart = new ArchiveFile(Path.Combine(other, "drive.tar"), replica);

        Assert.Contains("512 MB must remain", Assert.Throws<OfflineException>(() => beside.Begin(1)).Message);
        apart.Begin(1);
        var space = new HostSpace(new ClusterDirectory(Disk), TestChain.Found(Administrators.None), new ReplicaId(0));
        Assert.InRange(space.FreeBytes, 1, new DriveInfo(Disk).TotalSize / 2);
    }

    [Fact]
    public void Datasets_of_one_ZFS_pool_share_their_space()
    {
        string[] mounts =
        [
            "4 1 0:41 / /var rw shared:2 - zfs tank/var rw,xattr",
            "40 1 0:42 / /home rw - zfs tank/users/home rw,xattr",
            "41 1 0:43 / /backup rw - zfs spare rw,xattr",
            "42 1 0:44 /@home /mnt rw shared:3 - btrfs /dev/sda rw,subvol=/@home",
        ];
        Assert.Equal(["tank", "tank", "spare", "0:44", null],
            new ulong[] { 4, 40, 41, 42, 43 }.Select(mount => HostDisks.PoolOf(mounts, mount)));
    }

    private LoopDisks NewDisk() => new(Path.Combine(_drive.Root, "images"), [Disk], megabytes: 40, "ext4");
}
