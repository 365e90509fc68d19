using BfsCore.FileProtocol;
using BfsReplica.Snfsd;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>When chunks and snapshots evict a removed file that another client may have open.</summary>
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

    [Fact]
    public void Only_an_Attach_that_lacks_nothing_but_space_evicts_a_retained_file()
    {
        FileHandle limited = Files.NewDirectory(Root, "limited");
        Files.SetQuota(limited, null, Window / 2, 0);
        FileHandle underQuota = Files.NewFile(limited, "f"), retained = NewRetainedFile();
        ChunkAttachment chunk = Files.Reserve().Reservations()[0].At(0, Window);
        LeaveLessThanAChunk();
        Assert.Equal(Errno.EISDIR, Files.Attach(Root, chunk).Status);
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
        Assert.Equal(Errno.ENOSPC, Files.Attach(underQuota, chunk).Status);
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
        Assert.Equal(Errno.Ok, Files.Attach(_file, chunk).Status);
        Assert.Equal(Errno.ESTALE, Files.GetAttr(retained).Status);
    }

    [Fact]
    public void An_Attach_does_not_evict_its_own_file()
    {
        FileHandle retained = NewRetainedFile();
        ChunkAttachment chunk = Files.Reserve().Reservations()[0].At(0, Window);
        LeaveLessThanAChunk();
        Assert.Equal(Errno.ENOSPC, Files.Attach(retained, chunk).Status);
        Assert.Equal(Errno.Ok, Files.Write(retained, 0, [1]).Status);
    }

    /// <summary>A snapshot may contain its blocks, so an eviction might gain nothing.</summary>
    [Fact]
    public void A_retained_file_survives_disks_that_lack_only_the_headroom_of_snapshots()
    {
        _drive.Take("s");
        FileHandle retained = NewRetainedFile();
        Files.SpaceLimit = Volume.Space.UsedBytes + Window;
        Assert.Equal(Errno.ENOSPC, _drive.Fill(_file, 10_000, 1));
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
    }

    [Fact]
    public void Pages_take_the_space_of_retained_files_that_Reserve_leaves()
    {
        FileHandle retained = NewRetainedFile();
        Files.SpaceLimit = Volume.Space.UsedBytes + Window;
        Assert.Equal(Errno.ENOSPC, Files.Reserve().Status);
        Assert.Equal(Errno.Ok, Files.GetAttr(retained).Status);
        Assert.Equal(Errno.Ok, _drive.Fill(_file, 4 * Window, 1));
        Assert.Equal(Errno.ESTALE, Files.GetAttr(retained).Status);
    }

    private FileHandle NewRetainedFile()
    {
        FileHandle file = Files.NewFile(Root, "retained");
        Assert.Equal(Errno.Ok, _drive.Fill(file, 8 * Window, 1));
        Files.Client = 1;
        Files.KeepOpen();
        Files.Client = 0;
        Assert.Equal(Errno.Ok, Files.Unlink(Root, "retained").Status);
        Assert.True(Volume.PeekInode(file.Inode).IsRetained);
        return file;
    }

    /// <summary>Fills the drive, but leaves more than the margin below which every operation evicts.</summary>
    private void LeaveLessThanAChunk()
    {
        FileHandle filler = Files.NewFile(Root, "filler");
        long floor = Volume.ReservedBlocks + Volume.Space.BlocksForNames + 200;
        byte[] data = [.. Enumerable.Repeat((byte)1, FileLimits.MaxTransferBytes)];
        for (ulong at = 0; Volume.Zones.FreeIn(Reach.Wide) > floor; at += (ulong)data.Length)
        {
            Assert.Equal(Errno.Ok, Files.Write(filler, at, data).Status);
        }
    }
}
