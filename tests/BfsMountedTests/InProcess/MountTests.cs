using System.Diagnostics;
using BfsClient.Mount;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsTests.Mounted.InProcess;

/// <summary>Mounting and unmounting: what can go wrong, and how the relay ends.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class MountTests : IDisposable
{
    private readonly TestDrive _service = new() { FollowsWallClock = true };

    public void Dispose() => _service.Dispose();

    [MountedFact]
    public void A_drive_is_mounted_written_read_and_unmounted()
    {
        using MountedDrive drive = new(_service[0], turns: 1);
        drive.Run("echo hello > a; test $(cat a) = hello; mkdir d; cp /etc/passwd d/p; cmp /etc/passwd d/p; mv a d/b; "
            + "ls d | grep -q b");
        Assert.Equal("1024", drive.Run("cat /sys/class/bdi/$(mountpoint -d .)/read_ahead_kb").Trim());
        Assert.Equal("", drive.Unmount());
        Assert.Null(MountTable.Find(drive.Directory));
    }

    [MountedFact]
    public void A_drive_is_mounted_through_the_helper()
    {
        using MountedDrive drive = new(_service[0], viaHelper: true);
        drive.Run("echo hello > a; test $(cat a) = hello");
        Assert.Equal("fuse.bfs", MountTable.Find(drive.Directory)?.FileSystemType);
        Assert.Equal("", drive.Unmount());
    }

    [MountedFact]
    public void A_closed_file_is_at_the_replicas_when_the_relay_ends()
    {
        using MountedDrive drive = new(_service[0], turns: 3);
        drive.Run("dd if=/dev/zero of=big bs=1M count=20 status=none; echo end >> big");
        Assert.Equal("", drive.Unmount());
        Assert.Equal((20 << 20) + 4, _service[0].Writes.Sum(w => w.Length));
    }

    [MountedFact]
    public void Errors_of_writes_reach_the_writer()
    {
        using MountedDrive drive = new(_service[0], turns: 1);
        _service[0].FailNext(FileOp.Write, Errno.ENOSPC);
        Assert.Contains("No space left", drive.Run("dd if=/dev/zero of=f bs=4k count=1 conv=fsync || true"),
            StringComparison.Ordinal);
    }

    [MountedFact]
    public void Another_client_s_changes_are_seen_at_open()
    {
        using MountedDrive drive = new(_service[0], "attr_timeout=3600,entry_timeout=3600");
        drive.Run("echo first > a; cat a; stat a");
        _service.ChangeElsewhere(_service.Find("a"), "changed by another client\n"u8.ToArray());
        Assert.Equal("changed by another client\n", drive.Run("cat a"));
    }

    [MountedFact]
    public void Soft_mounts_give_up()
    {
        using MountedDrive drive = new(_service[0], "soft,timeo=3", turns: 0);
        drive.Run("echo x > a");
        drive.Hold();
        Assert.Contains("Input/output error", drive.Run("ls -l a b", mustSucceed: false), StringComparison.Ordinal);
    }

    [MountedFact]
    public void A_program_that_waits_for_absent_replicas_can_be_killed()
    {
        using MountedDrive drive = new(_service[0], "attr_timeout=0,entry_timeout=0");
        drive.Run("echo x > a");
        drive.Hold();
        Assert.Contains("Killed", MountedDrive.RunElsewhere($"timeout -s INT 1 stat {drive.Directory}/a || echo "
            + $"Killed"), StringComparison.Ordinal);
        Assert.Contains("Killed", MountedDrive.RunElsewhere($"timeout -s KILL 1 touch {drive.Directory}/b || echo "
            + $"Killed"), StringComparison.Ordinal);
        // It handles the signal, and is killed later.
        MountedDrive.RunElsewhere($"(trap : USR1; exec 3< {drive.Directory}/a) & p=$!; sleep 0.3; kill -USR1 $p; "
            + $"sleep 0.3; kill -KILL $p; wait $p || true");
    }

    [MountedFact]
    public void An_aborted_connection_ends_the_relay_with_an_error()
    {
        using MountedDrive drive = new(_service[0]);
        string connection = MountTable.Find(drive.Directory)!.Device.Split(':')[1];
        MountedDrive.RunElsewhere($"""
            control=$(mktemp -d); mount -t fusectl none $control; trap 'umount $control; rmdir $control' EXIT
            echo 1 > $control/{connection}/abort
            """);
        Assert.Contains("aborted", drive.AwaitEnd(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_mount_point_must_be_a_directory_that_is_there()
    {
        Assert.Contains("does not exist", Refused("/nowhere/at/all"), StringComparison.Ordinal);
        string file = Path.GetTempFileName();
        Assert.Contains("is not a directory", Refused(file), StringComparison.Ordinal);
        File.Delete(file);
        Assert.Contains("is busy", Refused("/proc"), StringComparison.Ordinal);
    }

    [MountedFact]
    public void A_live_mount_is_busy_and_a_stale_one_is_cleared()
    {
        using MountedDrive drive = new(_service[0]);
        Assert.Contains("is busy", Refused(drive.Directory), StringComparison.Ordinal);
        drive.Abandon();
        Assert.NotNull(MountTable.Find(drive.Directory));
        using MountedDrive again = new(_service[0], directory: drive.Directory);
        again.Run("echo works > a");
        Assert.Equal("", again.Unmount());
        Assert.Null(MountTable.Find(drive.Directory));
    }

    [Fact]
    public void A_mount_fails_if_the_replicas_do_not_answer()
    {
        using EventLoop loop = new();
        TestInvoker invoker = new(loop, _service[0]) { Held = true };
        SynchronizationContext? context = SynchronizationContext.Current;
        using Relay relay = new(invoker, loop, new RelayOptions("/nowhere", new MountOptions()) { ConnectMillis = 50 });
        Assert.Contains("did not answer", relay.Mount().Error, StringComparison.Ordinal);
        SynchronizationContext.SetSynchronizationContext(context);
    }

    [Fact]
    public void The_mount_table_is_read()
    {
        string[] lines =
        [
            "22 28 0:20 / /sys rw,nosuid shared:7 - sysfs sysfs rw",
            "99 28 0:51 / /mnt/with\\040blank\\134 rw,nosuid - fuse.bfs bfs:/data rw",
            "100 28 0:52 / /sys rw shared:9 master:1 - tmpfs tmpfs rw",
            "short line",
        ];
        Assert.Equal(new MountEntry("0:51", "/mnt/with blank\\", "rw,nosuid", "fuse.bfs", "bfs:/data"),
            MountTable.Find(lines, "/mnt/with blank\\"));
        Assert.Equal("tmpfs", MountTable.Find(lines, "/sys")?.FileSystemType);
        Assert.Null(MountTable.Find(lines, "/other"));
    }

    private static string Refused(string mountPoint)
    {
        Assert.Equal(-1, FuseMount.Mount(mountPoint, new MountOptions(), viaHelper: false, out string error));
        return error;
    }
}
