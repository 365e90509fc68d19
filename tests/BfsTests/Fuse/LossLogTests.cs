using BfsCore.FileProtocol;

namespace BfsTests.Fuse;

public sealed class LossLogTests
{
    [Fact]
    public void A_lost_write_is_logged_by_its_path_although_the_directory_is_not_cached()
    {
        using var drive = new TestDrive(TestDrive.SmallBytes) { CanLosePower = true };
        TimedMount mount = new(drive, delegates: false), other = new(drive, delegates: false);
        OpenFile file = mount.Create("file");
        other.Create("theirs");
        mount.Create("second");
        Assert.Equal(Errno.Ok, mount.Fsync(file));
        mount.Write(file, 0, "lost");
        drive.LosePower();
        Assert.Equal(Errno.EIO, mount.Fsync(file));
        Assert.Equal(1, mount.Log.Count("/file: changes since the last sync may be lost"));
    }
}
