using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>When a lack of space evicts a removed file that another client may have open.</summary>
public sealed class RetainedSpaceTests : IDisposable
{
    private const int Window = ChunkWire.WindowBytes;
    private static readonly FileHandle Root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();
    private readonly FileHandle _file;

    public RetainedSpaceTests() => _file = Files.NewFile(Root, "f");

    private TestVolume Files => _drive.Files;

    private Volume Volume => Files.Service.Volume;

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData("Write", false)]
    [InlineData("Write", true)]
    [InlineData("Allocate", false)]
    [InlineData("Allocate", true)]
    [InlineData("Copy", false)]
    [InlineData("Copy", true)]
    [InlineData("Clone", false)]
    [InlineData("Clone", true)]
    [InlineData("Attach", false)]
    [InlineData("Attach", true)]
    public void The_largest_operations_get_the_space_of_a_retained_file(string operation, bool areDisksFull)
    {
        FileHandle source = Files.NewFile(Root, "source");
        Assert.Equal(Errno.Ok, _drive.Fill(source, Window, 1));
        ChunkAttachment chunk = Files.Reserve().Reservations()[0].At(0, Window);
        RetainOnAFullDrive(freeBlocks: 100, areDisksFull);
        Reply reply = operation switch
        {
            "Write" => Files.Write(_file, 0, new byte[FileLimits.MaxBulkWriteBytes]),
            "Allocate" => Files.Allocate(_file, 0, FileLimits.MaxAllocateBytes, AllocateChange.KeepSize),
            "Copy" => Files.Copy(source, 0, _file, 0, FileLimits.MaxCopyBytes),
            "Clone" => Files.Clone(source, 0, _file, 0, Window),
            _ => Files.Attach(_file, chunk),
        };
        Assert.Equal(Errno.Ok, reply.Status);
    }

    [Theory]
    [InlineData(8, 100, false, Errno.Ok)]
    [InlineData(8, 64, true, Errno.Ok)]
    [InlineData(8, 63, true, Errno.ESTALE)]
    [InlineData(9, 340, false, Errno.Ok)]
    [InlineData(9, 319, false, Errno.ESTALE)]
    [InlineData(9, 320, true, Errno.Ok)]
    [InlineData(9, 319, true, Errno.ESTALE)]
    internal void A_retained_file_is_evicted_below_the_margin_of_its_version(int version, int freeBlocks,
        bool areDisksFull, Errno expected)
    {
        Files.Version = version;
        FileHandle retained = RetainOnAFullDrive(freeBlocks, areDisksFull);
        Assert.Equal(Errno.Ok, Files.Write(_file, 0, [1]).Status);
        Assert.Equal(expected, Files.GetAttr(retained).Status);
    }

    [Theory]
    [InlineData(0, Errno.Ok)]
    [InlineData(1, Errno.ESTALE)]
    internal void The_margin_of_a_tiny_drive_is_a_quarter_of_its_blocks(int lackingBlocks, Errno expected)
    {
        using var tiny = new TestVolume(2 << 20, clientCount: 2);
        FileHandle retained = Retain(tiny, tiny.NewFile(Root, "retained"));
        Volume volume = tiny.Service.Volume;
        long freeBlocks = (volume.Zones.Blocks / 4) - lackingBlocks;
        tiny.SpaceLimit = volume.Space.UsedBytes + (freeBlocks * Volume.BlockBytes);
        tiny.NewFile(Root, "f");
        Assert.Equal(expected, tiny.GetAttr(retained).Status);
    }

    /// <summary>A snapshot may contain its blocks, so an eviction might gain nothing.</summary>
    [Fact]
    public void A_retained_file_survives_disks_that_lack_only_the_headroom_of_snapshots()
    {
        _drive.Take("s");
        FileHandle retained = Retain(Files, NewLargeFile());
        Files.SpaceLimit = Volume.Space.UsedBytes + (3 * Window / 2);
        Assert.Equal(Errno.ENOSPC, _drive.Fill(_file, 10_000, 1));
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
    }

    [Fact]
    public void Pages_take_the_space_of_retained_files_that_Reserve_leaves()
    {
        FileHandle retained = Retain(Files, NewLargeFile());
        Files.SpaceLimit = Volume.Space.UsedBytes + (3 * Window / 2);
        Assert.Equal(Errno.ENOSPC, Files.Reserve().Status);
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
        Assert.Equal(Errno.Ok, _drive.Fill(_file, 4 * Window, 1));
        Assert.Equal(Errno.ESTALE, Files.GetAttr(retained).Status);
    }

    private FileHandle NewLargeFile()
    {
        FileHandle file = Files.NewFile(Root, "retained");
        Assert.Equal(Errno.Ok, _drive.Fill(file, 8 * Window, 1));
        return file;
    }

    private static FileHandle Retain(TestVolume files, FileHandle file)
    {
        files.Client = 1;
        files.KeepOpen();
        files.Client = 0;
        Assert.Equal(Errno.Ok, files.Unlink(Root, "retained").Status);
        Assert.True(files.Service.Volume.PeekInode(file.Inode).IsRetained);
        return file;
    }

    private FileHandle RetainOnAFullDrive(int freeBlocks, bool areDisksFull)
    {
        FileHandle file = NewLargeFile();
        if (areDisksFull)
        {
            Files.SpaceLimit = Volume.Space.UsedBytes + (freeBlocks * Volume.BlockBytes);
            return Retain(Files, file);
        }
        FileHandle filler = Files.NewFile(Root, "filler");
        long floor = Volume.ReservedBlocks + Volume.Space.BlocksForNames + freeBlocks;
        byte[] data = [.. Enumerable.Repeat((byte)1, FileLimits.MaxTransferBytes)];
        for (ulong at = 0; Volume.Zones.FreeIn(Reach.Wide) > floor; at += (ulong)data.Length)
        {
            Assert.Equal(Errno.Ok, Files.Write(filler, at, data).Status);
        }
        return Retain(Files, file);
    }
}
