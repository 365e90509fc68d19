using BfsCore.FileProtocol;
using static BfsTests.Fuse.VolatileMount;
using FileAttributes = BfsCore.FileProtocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>A creation that is not predicted, such as that of a FIFO, in a directory that its mount holds.</summary>
public sealed class HolderCreationTests : IDisposable
{
    private readonly PartialHolders _holders = new();

    private VolatileDrive Drive => _holders.Drive;

    private VolatileMount Holder => _holders.Mounts[0];

    private FileHandle Home => _holders.Homes[0];

    public void Dispose() => _holders.Dispose();

    [Fact]
    public void The_new_file_is_held() => Assert.True(Holder.Files.IsDelegated(Drive.Wait(MakeFifo()).Value.Handle));

    [Fact]
    public void It_is_not_held_if_the_directory_s_return_overtakes_the_creation()
    {
        Assert.True(Holder.Files.IsDelegated(Home));
        Drive.CutOff(0);
        ValueTask<Outcome<FileAttributes>> creating = MakeFifo();
        ValueTask<Outcome<FileAttributes>> recalling =
            _holders.Mounts[1].Files.LookupAsync(FileSystemFixture.Root, Home, Bytes("missing"));
        Drive.Idle(0.05);
        Drive.Reconnect(0);
        FileHandle fifo = Drive.Wait(creating).Value.Handle;
        Assert.Equal(Errno.ENOENT, Drive.Wait(recalling).Error);
        Assert.Equal((true, false), (Holder.Mutator.HasDelegation, Holder.Files.IsDelegated(fifo)));

        // The replicas agree: another mount gets it without a recall.
        int operations = Drive.OperationsOf(0);
        Assert.Equal((fifo, operations), (_holders.Mounts[1].Stat(fifo).Handle, Drive.OperationsOf(0)));
    }

    private ValueTask<Outcome<FileAttributes>> MakeFifo() =>
        Holder.Files.MknodAsync(FileSystemFixture.Root, Home, Bytes("fifo"), ModeBits.Fifo | 0x1a4, rdev: 0);
}
