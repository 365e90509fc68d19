using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

public sealed class BulkWriteTests
{
    private const int Max = FileLimits.MaxBulkWriteBytes, Block = Volume.BlockBytes;

    private static byte[] Data(int bytes, byte value) => [.. Enumerable.Repeat(value, bytes)];

    private static long[] BlocksOf(TestVolume files, FileHandle file, int count)
    {
        Volume volume = files.Service.Volume;
        Inode inode = volume.GetInode(file.Inode);
        return [.. Enumerable.Range(0, count).Select(index => volume.MapOf(inode.Flags).Find(inode, index))];
    }

    [Fact]
    public void Only_a_write_of_version_8_outside_a_batch_may_be_large()
    {
        using var drive = new SnapshotDrive();
        TestVolume files = drive.Files;
        FileHandle file = files.NewFile(FileHandle.Root, "file");
        Assert.Equal(Errno.Ok, files.Write(file, 1, Data(Max, 1)).Status);
        Assert.Equal(Errno.EINVAL, files.Write(file, 0, Data(Max + 1, 1)).Status);
        Assert.Equal(Errno.EINVAL, files.Call(FileOp.Fsync, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Bytes(Data(Limits.MaxOperationBytes, 0));
        }).Status);
        byte[] large = Data(FileLimits.MaxTransferBytes + 1, 1);
        Assert.Equal([Errno.EINVAL],
            files.Batch(new Change(0, default, files.Encode(() => files.Write(file, 0, large)))));
        using var older = new TestVolume(version: 7);
        Assert.Equal(Errno.EINVAL, older.Write(older.NewFile(FileHandle.Root, "file"), 0, large).Status);
    }

    [Fact]
    public void An_overwrite_moves_whole_blocks_and_clears_the_old_ones()
    {
        using var drive = new SnapshotDrive();
        TestVolume files = drive.Files;
        FileHandle file = files.NewFile(FileHandle.Root, "file");
        ulong sectors = files.Write(file, 0, Data(Max, 1)).Attributes().Blocks512;
        (long[] before, ulong free) = (BlocksOf(files, file, 256), files.Free().BlocksFree);
        Assert.Equal(sectors, files.Write(file, 1, Data(Max - 1, 2)).Attributes().Blocks512);
        long[] after = BlocksOf(files, file, 256);
        Assert.Equal((before[0], free), (after[0], files.Free().BlocksFree));
        Assert.Equal(Enumerable.Range(0, 255).Select(i => after[1] + i), after[1..]);
        Assert.All(before[1..], block => Assert.False(files.Service.Volume.Block(block).ContainsAnyExcept((byte)0)));
        Assert.Equal([1, .. Data((2 * Block) - 1, 2)], files.Read(file, 0, 2 * Block).Body);
    }

    [Fact]
    public void A_snapshot_keeps_the_old_blocks_where_they_are()
    {
        using var drive = new SnapshotDrive();
        TestVolume files = drive.Files;
        FileHandle file = drive.Put(FileHandle.Root, "file", Max, 1);
        long[] before = BlocksOf(files, file, 256);
        List<string> described = drive.Describe(FileHandle.Root);
        FileHandle snapshot = drive.Take("before");
        Work.Of(files, () => Assert.Equal(Errno.Ok, files.Write(file, 0, Data(Max, 2)).Status))
            .AssertAtMost(reads: 2000, dirtied: 256 + 20);
        Assert.Empty(BlocksOf(files, file, 256).Intersect(before));
        Assert.Equal(described, drive.Describe(snapshot));
        drive.Delete(snapshot);
        Assert.DoesNotContain(before, files.Service.Volume.Zones.IsUsed);
    }

    [Fact]
    public void A_full_drive_is_overwritten_in_place()
    {
        using var drive = new SnapshotDrive(4 << 20);
        TestVolume files = drive.Files;
        FileHandle file = files.NewFile(FileHandle.Root, "file");
        Assert.Equal(Errno.ENOSPC, drive.Fill(file, 4 << 20, 1));
        long[] before = BlocksOf(files, file, 256);
        Assert.Equal(Errno.Ok, files.Write(file, 0, Data(Max, 2)).Status);
        Assert.Equal(before, BlocksOf(files, file, 256));
        Assert.Equal(Errno.ENOSPC, files.Write(file, 8 << 20, Data(Max, 2)).Status);
    }

    [Fact]
    public void Freed_blocks_wait_for_a_lap_of_2_GiB_however_large_the_drive_is()
    {
        using var files = new TestVolume(64L << 30);
        Zones zones = files.Service.Volume.Zones;
        long[] blocks = new long[(1 << 19) + 100];
        for (int i = 0; i < blocks.Length; i++)
        {
            zones.Free(blocks[i] = zones.AllocateBulk(Reach.Narrow, isExchange: false));
        }
        Assert.Equal(1 << 19, blocks.Distinct().Count());
        Assert.Equal(1 << 19, blocks.Max());
    }
}
