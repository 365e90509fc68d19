using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>
/// Drives with more blocks than short pointers reach (docs/internals/file-protocol.md, "Large drives"): of that size,
/// and small ones with small zones, which can be filled.
/// </summary>
public sealed class LargeDriveTests
{
    private const int BlockBytes = Volume.BlockBytes;
    private const long LargeBytes = 18L << 40;
    private const long SmallBytes = 16 << 20;
    private const int SmallZone = 499;
    private static readonly FileHandle Root = FileHandle.Root;

    /// <summary>Where the trees of narrow and of wide maps begin, and the end of the longest file.</summary>
    private static readonly long[] s_borders = [12, 12 + 512, 12 + 1024, 524 + (1 << 18), 1036 + (1 << 20),
        524 + (1 << 18) + (1 << 27), 524 + (1 << 18) + (8L << 27), BlockMap.MaxBlocks - 12];

    [Fact]
    public void Files_use_and_free_the_blocks_beyond_16_TiB()
    {
        using var volume = new TestVolume(LargeBytes);
        ulong free = volume.Free().BlocksFree;
        Assert.InRange(free * BlockBytes, 17UL << 40, 18UL << 40);
        FileHandle file = volume.NewFile(Root, "far");
        long[] indices = [.. s_borders.SelectMany(at => Enumerable.Range(-12, 24).Select(i => at + i))];
        Assert.All(indices, at => Assert.Equal(Errno.Ok, Write(volume, file, at, at + 1)));
        Assert.All(indices, at => Assert.Equal(at + 1, Read(volume, file, at)));

        Volume blocks = volume.Service.Volume;
        Inode inode = blocks.GetInode(file.Inode);
        long block = blocks.MapOf(inode.Flags).Find(inode, 524);
        Assert.True(block > uint.MaxValue);
        long page = blocks.OffsetOf(block) / BlockBytes;
        Assert.Equal(["block 524 of inode 2 (/far)", "free block"],
            PageOwners.Describe(volume.Pages.Window(0, LargeBytes), [page, page + 9999]).Select(o => $"{o}"));

        Assert.Equal(Errno.Ok, volume.Unlink(Root, "far").Status);
        Assert.InRange(DoBackgroundWork(volume), 1, 3);
        Assert.Equal((long)free, blocks.Zones.FreeIn(Reach.Wide));
    }

    /// <summary>The upper bit of a pointer in a directory says what it points to.</summary>
    [Fact]
    public void Directories_stay_whole_when_the_search_for_free_blocks_has_passed_8_TiB()
    {
        using var volume = new TestVolume(LargeBytes, version: 4);
        ref Superblock super = ref volume.Service.Volume.ChangeSuper();
        super.SetZone(0, new Zone(super.BlocksFree, Hint: 1u << 31, FreedHint: 1u << 31));
        for (int i = 0; i < 3000; i++)
        {
            volume.Version = i < 50 ? 4 : 5;
            volume.NewFile(Root, $"name{i}");
        }
        Assert.Equal(3000 + 2, volume.ListAll(Root).DistinctBy(entry => entry.Name).Count());
    }

    [Fact]
    public void A_quota_may_exceed_16_TiB_and_is_counted_as_fast_as_on_a_small_drive()
    {
        using var volume = new TestVolume(LargeBytes);
        FileHandle directory = volume.NewDirectory(Root, "limited");
        Assert.Equal(Errno.Ok, Write(volume, volume.NewFile(directory, "older"), 1, 1));
        Assert.Equal(Errno.Ok, volume.SetQuota(directory, null, 17UL << 40, 0).Status);
        Assert.Equal(1, DoBackgroundWork(volume));
        QuotaEntry quota = Assert.Single(volume.Quotas());
        Assert.Equal((17UL << 40, (ulong)BlockBytes), (quota.MostBytes, quota.Bytes));
    }

    [Fact]
    public void A_drive_that_was_full_under_the_version_before_gets_all_its_blocks()
    {
        using var volume = new TestVolume(SmallBytes, zoneBlocks: SmallZone, version: 4);
        FileHandle old = volume.NewFile(Root, "old"), later = volume.NewFile(Root, "later");
        long before = Fill(volume, old);
        Assert.InRange(before, (2 * SmallZone) - 80, 2 * SmallZone);

        volume.Version = 5;
        ulong shown = volume.Free().BlocksFree;
        Assert.Equal(Errno.Ok, volume.SetAttr(later, SetAttrMask.MtimeNow).Status);
        Assert.Equal(shown, volume.Free().BlocksFree);
        // Directories would find no room, which only the replicas can tell.
        Assert.Equal(0UL, volume.Changes().Blocks);
        long all = VolumeLayout.For(SmallBytes).BlockCount;
        Assert.InRange(before + Fill(volume, later), all - 80, all);
        Assert.All(Enumerable.Range(0, (int)before), at => Assert.Equal(at + 1, Read(volume, old, at)));
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    [Fact]
    public void Names_can_be_made_when_files_have_filled_all_zones()
    {
        using var volume = new TestVolume(SmallBytes, zoneBlocks: SmallZone);
        long all = VolumeLayout.For(SmallBytes).BlockCount;
        Assert.InRange(Fill(volume, volume.NewFile(Root, "all")), all - 80, all);
        Assert.All(Enumerable.Range(0, 300), i => volume.NewFile(Root, $"name{i}"));
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    /// <summary>The drive is full most of the time, and the version changes on the way.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Narrow_and_wide_files_hold_what_was_written_while_they_grow_and_shrink(int seed)
    {
        using var volume = new TestVolume(SmallBytes, zoneBlocks: SmallZone, version: 4);
        var random = new Random(seed);
        var files = new List<(FileHandle Handle, SortedDictionary<long, long> Blocks)>();
        int refused = 0;
        for (int step = 1; step <= 40_000; step++)
        {
            volume.Version = step < 1000 ? 4 : 5;
            if (step % 400 == 1 && files.Count < 12)
            {
                files.Add((volume.NewFile(Root, $"{step}"), []));
            }
            (FileHandle file, SortedDictionary<long, long> blocks) = files[random.Next(files.Count)];
            long at = Math.Max(0, s_borders[random.Next(s_borders.Length)] + random.Next(-90, 12));
            Assert.Equal(blocks.GetValueOrDefault(at), Read(volume, file, at));
            if (random.Next(600) == 0)
            {
                Assert.Equal(Errno.Ok, volume.SetAttr(file, SetAttrMask.Size, size: (ulong)at * BlockBytes).Status);
                blocks.Keys.Where(index => index >= at).ToList().ForEach(index => blocks.Remove(index));
                Assert.Empty(ConsistencyCheck.Run(volume.Service));
            }
            else if (random.Next(20) == 0)
            {
                Assert.Equal(Errno.Ok,
                    volume.Allocate(file, (ulong)at * BlockBytes, BlockBytes, AllocateChange.Free).Status);
                blocks.Remove(at);
                Reply next = volume.Seek(file, (ulong)at * BlockBytes, SeekTarget.Data);
                Assert.Equal(blocks.Keys.FirstOrDefault(index => index > at),
                    next.Status == Errno.ENXIO ? 0 : BitConverter.ToInt64(next.Body) / BlockBytes);
            }
            else if (Write(volume, file, at, step) == Errno.Ok)
            {
                blocks[at] = step;
            }
            else
            {
                refused++;
            }
        }
        Assert.InRange(refused, 100, 20_000);
    }

    private static Errno Write(TestVolume volume, FileHandle file, long index, long value) =>
        volume.Write(file, (ulong)index * BlockBytes, BitConverter.GetBytes(value)).Status;

    private static long Read(TestVolume volume, FileHandle file, long index) =>
        volume.Read(file, (ulong)index * BlockBytes, 8).Body is { Length: 8 } value ? BitConverter.ToInt64(value) : 0;

    /// <returns>How many blocks there was room for.</returns>
    private static long Fill(TestVolume volume, FileHandle file)
    {
        long blocks = 0;
        while (Write(volume, file, blocks, blocks + 1) == Errno.Ok)
        {
            blocks++;
        }
        return blocks;
    }

    /// <returns>How many there were.</returns>
    private static int DoBackgroundWork(TestVolume volume)
    {
        int steps = 0;
        for (; volume.Service.HasChores; steps++)
        {
            volume.DoBackgroundWork();
        }
        return steps;
    }
}
