using BfsDrive.Protocol;
using static BfsTests.Snfsd.SnapshotDrive;

namespace BfsTests.Snfsd;

/// <summary>The schedule, and the minimum age. The drive's clock starts on 2023-11-14 at 22:13.</summary>
public sealed class SnapshotScheduleTests : IDisposable
{
    private readonly SnapshotDrive _drive = new();

    public void Dispose() => _drive.Dispose();

    private void Schedule(ushort hourly = 0, ushort daily = 0, long keep = 0)
    {
        _drive.Sign(new DriveCommand([], new SnapshotSchedule(0, hourly, daily, 0, keep)));
        _drive.Jump(0);
    }

    [Fact]
    public void The_schedule_keeps_its_count_of_each_period_without_a_client()
    {
        _drive.Take("manual");
        Schedule(hourly: 2, daily: 2);
        _drive.Wait((52 * Hour) + (30 * Minute));
        Assert.Equal(["manual", "auto-2023-11-16-0000", "auto-2023-11-17-0000", "auto-2023-11-17-0100",
            "auto-2023-11-17-0200"], _drive.Names());
    }

    [Fact]
    public void A_clock_that_jumps_expires_no_snapshot_and_does_not_stop_the_schedule()
    {
        Schedule(hourly: 2);
        _drive.Wait(Hour);
        string[] before = _drive.Names();
        for (int i = 0; i < 5; i++)
        {
            _drive.Jump(1000 * Hour);
        }
        _drive.Jump(-5000 * Hour);
        Assert.Equal(before, _drive.Names()[..2]);
        _drive.Wait(4 * Hour);
        Assert.Equal(["auto-2023-11-15-0200", "auto-2023-11-15-0300"], _drive.Names());
    }

    [Fact]
    public void A_snapshot_cannot_be_deleted_before_its_minimum_age()
    {
        Schedule(keep: 3 * Hour);
        FileHandle snapshot = _drive.Take("a");
        Schedule(keep: 0);
        _drive.Wait(2 * Hour);
        _drive.Jump(100 * Hour);
        _drive.Delete(snapshot);
        Assert.InRange(Assert.Single(_drive.List().Snapshots).ProtectedNanos, 59 * Minute, 61 * Minute);
        _drive.Wait(62 * Minute);
        _drive.Delete(snapshot);
        Assert.Empty(_drive.Names());
    }

    [Fact]
    public void The_minimum_age_outranks_the_count()
    {
        Schedule(hourly: 1, keep: 4 * Hour);
        _drive.Wait((10 * Hour) + (30 * Minute));
        Assert.Equal(4, _drive.Names().Length);
    }

    [Fact]
    public void A_snapshot_survives_a_full_drive_and_the_end_of_the_schedule()
    {
        Schedule(hourly: 2);
        _drive.Wait(Hour);
        string[] before = _drive.Names();
        _drive.Fill(_drive.Files.NewFile(FileHandle.Root, "junk"), 32 << 20, 1);
        for (int i = 0; _drive.Files.Symlink(FileHandle.Root, $"{i}", new string('x', 999)).Status == Errno.Ok; i++)
        {
        }
        _drive.Wait(10 * Hour);
        Assert.Equal(before, _drive.Names());
        Schedule();
        _drive.Wait(10 * Hour);
        Assert.Equal(before, _drive.Names());
    }
}
