using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>The end of a client's time in its place, and of a drive's in its cluster.</summary>
public sealed class EndingTests : IDisposable
{
    private readonly TestVolume _volume = new();

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    [Fact]
    public void The_next_holder_of_a_place_inherits_no_lock_and_no_removed_file()
    {
        FileHandle file = _volume.NewFile(FileHandle.Root, "file");
        _volume.Client = 1;
        FileHandle removed = _volume.CreateUnnamed(FileHandle.Root).Handle;
        Assert.Equal(Errno.Ok, _volume.LockBytes(file, 1).Status);

        _volume.Forget(client: 1);

        Assert.Equal(Errno.ESTALE, _volume.GetAttr(removed).Status);
        Assert.Equal(Errno.Ok, _volume.AsRoot().LockBytes(file, 1).Status);
    }

    [Fact]
    public void An_evicted_client_can_recall_the_drive_in_order_to_mount_again()
    {
        _volume.Evict(client: 1);
        Assert.Equal(Errno.Ok, _volume.Delegate().Status);
        _volume.Client = 1;
        Assert.Equal((Errno.EDELEGATED, Errno.EDELEGATED), (_volume.ReclaimOrphans().Status, _volume.Recall().Status));
        _volume.AsRoot().Return();
        _volume.Client = 1;
        Assert.Equal(Errno.EEVICTED, _volume.GetAttr(FileHandle.Root).Status);
        Assert.Equal(Errno.Ok, _volume.ReclaimOrphans().Status);
    }

    [Fact]
    public void A_sealed_drive_can_be_mounted_and_read_but_not_changed()
    {
        FileHandle file = _volume.NewFile(FileHandle.Root, "file");
        byte[] write = _volume.Encode(() => _volume.Write(file, 0, [1]));
        _volume.Seal(true);

        Assert.Equal((Errno.Ok, Errno.Ok), (_volume.ReclaimOrphans().Status, _volume.Read(file, 0, 1).Status));
        Assert.All([_volume.Execute(write), _volume.Delegate(), _volume.CreateSnapshot("late")],
            reply => Assert.Equal(Errno.EROFS, reply.Status));
        Assert.Equal([Errno.EROFS], _volume.Batch(new Change(0, default, write)));

        _volume.Seal(false);
        Assert.Equal(Errno.Ok, _volume.Execute(write).Status);
    }
}
