using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TimedMount;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>A creation that is not predicted, such as that of a FIFO, in a directory that its mount holds.</summary>
public sealed class HolderCreationTests : IDisposable
{
    private readonly PartialHolders _holders = new();

    private TestDrive Drive => _holders.Drive;

    private TimedMount Holder => _holders.Mounts[0];

    private FileHandle Home => _holders.Homes[0];

    public void Dispose() => _holders.Dispose();

    [Fact]
    public void The_new_file_is_held() => Assert.True(Holder.Files.IsDelegated(Drive.Wait(MakeFifo()).Value.Handle));

    [Fact]
    public void The_new_file_is_not_held_if_the_directory_s_return_overtakes_the_creation()
    {
        Assert.True(Holder.Files.IsDelegated(Home));
        Drive[0].IsCutOff = true;
        ValueTask<Outcome<FileAttributes>> creating = MakeFifo();
        ValueTask<Outcome<FileAttributes>> recalling =
            _holders.Mounts[1].Files.LookupAsync(LoopMount.Root, Home, Bytes("missing"));
        Drive.Idle(0.05);
        Drive[0].Reconnect();
        FileHandle fifo = Drive.Wait(creating).Value.Handle;
        Assert.Equal(Errno.ENOENT, Drive.Wait(recalling).Error);
        Assert.Equal((true, false), (Holder.Mutator.HasDelegation, Holder.Files.IsDelegated(fifo)));

        // The replicas agree: another mount gets it without a recall.
        int operations = Drive[0].Log.Count;
        Assert.Equal((fifo, operations), (_holders.Mounts[1].Stat(fifo).Handle, Drive[0].Log.Count));
    }

    private ValueTask<Outcome<FileAttributes>> MakeFifo() =>
        Holder.Files.MknodAsync(LoopMount.Root, Home, Bytes("fifo"), ModeBits.Fifo | 0x1a4, rdev: 0);
}
