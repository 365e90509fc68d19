using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>What snfsd makes of a region that has grown.</summary>
public sealed class GrowthTests
{
    private const long Founding = 4 << 20;

    private static void Open(TestVolume volume, long sizeBytes) =>
        volume.Service.Open(new StateRegion(volume.Pages, 0, sizeBytes) { FoundingBytes = Founding });

    private static TestVolume Found(long zoneBlocks = Zone.DefaultBlocks)
    {
        var volume = new TestVolume(400 << 20, zoneBlocks: zoneBlocks);
        volume.Pages.Window(0, 400 << 20).Modify(0, 64 << 10).Clear();
        Open(volume, Founding);
        volume.ReclaimOrphans();
        return volume;
    }

    [Theory]
    [InlineData(0)]
    [InlineData(66)]
    [InlineData(67)]
    [InlineData(1090)]
    [InlineData(100_000)]
    public void Each_page_has_one_use(long added)
    {
        VolumeLayout layout = VolumeLayout.For(Founding) with { AddedPages = added };
        for (long page = layout.InodeBitmapPage; page < layout.Pages; page++)
        {
            (Part part, long index) = layout.PartAt(page);
            Assert.True(page == layout.PageOf(part, index));
        }
        Assert.InRange(layout.PageOfBlock(layout.BlockCount), layout.Pages - 67, layout.Pages - 1);
        Assert.InRange(layout.PageOfInode(layout.InodeCount), 0, layout.Pages - 1);
    }

    [Theory]
    [InlineData(Zone.DefaultBlocks)]
    [InlineData(6000)]
    public void All_new_blocks_and_inodes_can_be_used_and_old_files_stay(long zoneBlocks)
    {
        using TestVolume volume = Found(zoneBlocks);
        FileHandle old = volume.NewFile(FileHandle.Root, "old");
        volume.Write(old, 5000, [7]);
        foreach (long size in (long[])[5 << 20, 180 << 20])
        {
            Open(volume, size);
            volume.DoBackgroundWork();
        }
        FileHandle file = volume.NewFile(FileHandle.Root, "new");
        for (int i = 0; volume.Create(FileHandle.Root, $"{i}").Status == Errno.Ok; i++)
        {
        }
        ulong at = 0;
        while (volume.Allocate(file, at, 1 << 19, AllocateChange.Extend).Status == Errno.Ok)
        {
            at += 1 << 19;
        }
        Assert.InRange(at, 160u << 20, 170u << 20);
        Assert.Equal(0u, volume.Free().InodesFree);
        Assert.InRange(volume.Service.Volume.Super.InodeCount, 21_000u, 24_000u);
        Assert.Equal([7], volume.Read(old, 5000, 9).Body);
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    [Fact]
    public void New_inodes_wait_for_the_quota_scan()
    {
        using TestVolume volume = Found();
        volume.SetAttr(volume.NewFile(FileHandle.Root, "file"), SetAttrMask.Uid, uid: 5);
        volume.SetQuota(FileHandle.Root, user: 5, bytes: 1 << 20, files: 10);
        Open(volume, 100 << 20);
        volume.FinishBackgroundWork();
        Assert.Equal(volume.Service.Volume.Layout.InodeCount, volume.Service.Volume.Super.InodeCount);
        Assert.True(Assert.Single(volume.Quotas()) is { IsCounted: true, Files: 1 });
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }
}
