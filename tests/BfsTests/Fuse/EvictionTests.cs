using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.PartialHolders;

namespace BfsTests.Fuse;

public sealed class EvictionTests : IDisposable
{
    private readonly PartialHolders _holders = new();

    public void Dispose() => _holders.Dispose();

    [Fact]
    public void An_evicted_mount_loses_its_locks_saves_its_queued_changes_and_gives_EIO()
    {
        (TestDrive drive, FileHandle home) = (_holders.Drive, _holders.Homes[0]);
        (TimedMount evicted, TimedMount other) = (_holders.Mounts[0], _holders.Mounts[1]);
        OpenFile file = evicted.Create("locked", home);
        Assert.Equal(Errno.Ok, evicted.Lock(file));
        drive.Idle(1.5);
        drive[0].IsCutOff = true;
        _holders.Save(evicted, home, "warm7", "late");
        drive.Evict(0);
        Assert.Equal(Errno.Ok, other.Lock(other.Open(other.Find("locked", home).Value.Handle)));
        drive[0].Reconnect();
        drive.Idle(12);
        evicted.Write(file, 0, "fenced");
        Assert.Equal((Errno.EIO, Errno.EIO), (evicted.Flush(file), evicted.Find("warm6", home).Error));
        Assert.Equal(("x", ""), (Load(other, home, "warm7"), Load(other, home, "locked")));
        Assert.Equal((1, 1), (evicted.Log.Count("has evicted"), evicted.Store.Earlier.Count));
    }

    [Fact]
    public void An_evicted_mount_does_not_begin_a_new_session_by_itself()
    {
        TimedMount evicted = _holders.Mounts[0];
        _holders.Drive.Evict(0);
        Assert.Equal(Errno.EIO, evicted.Find("other").Error);
        Assert.Equal(Errno.EIO, _holders.Drive.Wait(evicted.Stack.StartAsync()));
    }
}
