using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>Space returns in large steps of background work, whose cost is bounded however the blocks lie.</summary>
public sealed class LargeStepTests : IDisposable
{
    private const int BlockBytes = Volume.BlockBytes;
    private const int AllocateBlocks = FileLimits.MaxAllocateBytes / BlockBytes;
    private const int Blocks = 40_960;
    private static readonly FileHandle Root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new(512 << 20);

    private TestVolume Files => _drive.Files;

    private long UsedBytes => Files.Service.SpaceUsed!.Value;

    public void Dispose() => _drive.Dispose();

    private static FileHandle NewLarge(TestVolume volume, string name, int blocks)
    {
        FileHandle file = volume.NewFile(Root, name);
        for (int at = 0; at < blocks; at += AllocateBlocks)
        {
            Assert.Equal(Errno.Ok, volume.Allocate(file, (ulong)at * BlockBytes, FileLimits.MaxAllocateBytes,
                AllocateChange.Extend).Status);
        }
        return file;
    }

    /// <returns>The number of steps.</returns>
    private static int FinishInLargeSteps(TestVolume volume, int maxDirtied)
    {
        int steps = 0;
        for (; volume.HasBackgroundWork; steps++)
        {
            Assert.InRange(steps, 0, 1000);
            long before = volume.Service.SpaceUsed!.Value;
            Work.Of(volume, volume.DoLargeStep).AssertAtMost(reads: 1000, maxDirtied);
            Assert.True(before - volume.Service.SpaceUsed!.Value <= FreeingBudget.MaxCost * BlockBytes);
        }
        return steps;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_removal_or_truncation_frees_16_MB_in_a_step(bool truncates)
    {
        FileHandle file = NewLarge(Files, "large", Blocks);
        Reply reply = truncates ? Files.SetAttr(file, SetAttrMask.Size, size: 1) : Files.Unlink(Root, "large");
        Assert.Equal(Errno.Ok, reply.Status);
        Assert.InRange(FinishInLargeSteps(Files, maxDirtied: 20), 9, 11);
        Assert.InRange(UsedBytes, 0, 4 * BlockBytes);
    }

    [Fact]
    public void Earlier_versions_have_no_large_steps()
    {
        NewLarge(Files, "large", 1024);
        Files.Unlink(Root, "large");
        (Files.Version, long before) = (8, UsedBytes);
        Files.DoLargeStep();
        Assert.Equal(BlockReclaimer.MaxPerOperation * BlockBytes, before - UsedBytes);
    }

    [Fact]
    public void A_deleted_snapshot_frees_its_blocks_in_large_steps()
    {
        NewLarge(Files, "large", Blocks);
        FileHandle snapshot = _drive.Take("before");
        Files.Unlink(Root, "large");
        Assert.InRange(FinishInLargeSteps(Files, maxDirtied: 60), 9, 11);
        _drive.Sign(new DriveCommand([snapshot.Generation]));
        Assert.InRange(FinishInLargeSteps(Files, maxDirtied: 600), 9, 14);
        Assert.InRange(UsedBytes, 0, 4 * BlockBytes);
    }

    [Fact]
    public void Scattered_blocks_make_a_step_shorter()
    {
        const int Scattered = 2000;
        using var volume = new TestVolume(4L << 40);
        FileHandle file = volume.NewFile(Root, "scattered");
        for (uint i = 0; i < Scattered; i++)
        {
            // Each block is on a page of the bitmap of its own.
            ref Superblock super = ref volume.Service.Volume.ChangeSuper();
            super.SetZone(0, new Zone(super.BlocksFree, Hint: i << 18, FreedHint: i << 18));
            volume.Allocate(file, i * BlockBytes, BlockBytes, AllocateChange.Extend);
        }
        volume.Unlink(Root, "scattered");
        Assert.InRange(FinishInLargeSteps(volume, maxDirtied: 400), 5, 8);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Retained_files_are_freed_on_an_idle_drive_once_they_expire(bool isClaimed)
    {
        Files.Client = 1;
        Files.KeepOpen();
        Files.Client = 0;
        FileHandle large = NewLarge(Files, "large", 1024);
        Files.Unlink(Root, "large");
        for (int i = 0; i < 1000; i++)
        {
            Files.NewFile(Root, "small");
            Files.Unlink(Root, "small");
        }
        Files.Client = 1;
        Files.KeepOpen(isClaimed ? [large] : []);
        long before = UsedBytes;

        Files.NextTime += 25 * SnapshotDrive.Second;
        Assert.Equal((1, before), (FinishInLargeSteps(Files, maxDirtied: 1), UsedBytes));
        Files.NextTime += 10 * SnapshotDrive.Second;
        Assert.InRange(FinishInLargeSteps(Files, maxDirtied: 60), 4, 6);
        Assert.InRange(UsedBytes, 0, 4 * BlockBytes);
        Files.NextTime += 10 * SnapshotDrive.Second;
        Assert.False(Files.HasBackgroundWork);
    }
}
