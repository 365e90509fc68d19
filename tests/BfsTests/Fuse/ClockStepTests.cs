using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>The replicas' clocks are set while drives are mounted.</summary>
public sealed class ClockStepTests : IDisposable
{
    private const long SecondNanos = 1_000_000_000;

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(-2)]
    [InlineData(2)]
    public void A_holder_of_the_delegation_goes_on_predicting_with_the_right_dates(int hours)
    {
        TimedMount mount = new(_drive, delegates: true);
        mount.WarmUp();
        OpenFile old = mount.Create("old");
        _drive.MoveClock(TimeSpan.FromHours(hours));
        mount.Write(old, 0, "across the step");
        // It has the delegation again within seconds.
        for (int i = 0; i < 3; i++)
        {
            Assert.Equal(Errno.Ok, mount.Fsync(old));
            _drive.Pass(TimeSpan.FromSeconds(6));
        }
        for (int i = 0; i < 8; i++)
        {
            mount.Write(old, 0, "after  the step");
        }
        FileHandle directory = mount.Mkdir("directory");
        (long predicted, long mispredicted) = (mount.Mutator.Predicted, mount.Mutator.Mispredicted);
        OpenFile file = mount.Create("new", directory);
        mount.Write(file, 0, "data");
        Caller root = LoopMount.Root;
        _drive.Wait(mount.Files.SetAttrAsync(root, file.Handle,
            new AttributeChange(SetAttrMask.AtimeNow | SetAttrMask.Size, 0, 0, 0, SizeBytes: 2, 0, 0)));
        _drive.Wait(mount.Files.LinkAsync(root, file.Handle, directory, "link"u8));
        _drive.Wait(mount.Files.RenameAsync(root, directory, "link"u8, directory, "moved"u8, RenameFlags.None));
        _drive.Wait(mount.Files.UnlinkAsync(root, directory, "moved"u8));
        Assert.Equal((Errno.Ok, Errno.Ok), (mount.Fsync(file), mount.Fsync(old)));
        Assert.Equal((predicted + 6, mispredicted), (mount.Mutator.Predicted, mount.Mutator.Mispredicted));
        FileAttributes made = mount.Stat(file.Handle);
        Assert.All([made.AtimeNanos, made.MtimeNanos, made.CtimeDateNanos, made.BtimeNanos], AssertIsNow);
        AssertIsNow(mount.Stat(directory).MtimeNanos);
    }

    [Fact]
    public void A_change_after_the_clock_was_set_back_is_seen_by_the_next_open()
    {
        TimedMount writer = new(_drive, delegates: false), reader = new(_drive, delegates: false);
        OpenFile file = writer.Create("file");
        writer.Write(file, 0, "old");
        Assert.Equal("old", reader.Read(reader.Open(file.Handle, OpenMode.Read | OpenMode.WithContent)));
        _drive.MoveClock(TimeSpan.FromHours(-2));
        writer.Write(file, 0, "newer");
        OpenFile again = reader.Open(file.Handle, OpenMode.Read | OpenMode.WithContent);
        Assert.Equal(("newer", 5UL), (reader.Read(again), again.Attributes.SizeBytes));
        AssertIsNow(again.Attributes.MtimeNanos);
    }

    private void AssertIsNow(long nanos) => Assert.InRange(nanos - _drive.ClockNanos, -SecondNanos, SecondNanos);
}
