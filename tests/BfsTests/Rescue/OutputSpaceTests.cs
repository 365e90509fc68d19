using BfsReplica.Commands;
using BfsReplica.Offline;
using BfsTests.Mounted;

namespace BfsTests.Rescue;

/// <summary>An archive does not fill the disk that it is written to.</summary>
public sealed class OutputSpaceTests : IDisposable
{
    private readonly StoredDrive _drive = new();

    private string Disk => Path.Combine(_drive.Root, "disk");

    public void Dispose() => _drive.Dispose();

    [LoopDisksFact]
    [Trait("Category", "Long")]
    public void The_replicas_disk_keeps_its_margin_also_if_the_shell_opens_the_file()
    {
        _drive.SaveAndStop();
        using LoopDisks disk = NewDisk();
        Assert.Equal("1\n1\n2\n0 redirected.tar\n", Shell.Run(Disk, $"""
            mkdir replica; cp --sparse=always ../replica/state.[imd]* replica
            set +e
            dotnet '{ClusterFixture.Program}' rescue replica -o named.tar 2>>report; echo $?
            dotnet '{ClusterFixture.Program}' rescue replica -o - >redirected.tar 2>>report; echo $?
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

    private LoopDisks NewDisk() => new(Path.Combine(_drive.Root, "images"), [Disk], megabytes: 40, "ext4");
}
