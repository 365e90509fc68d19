using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Files;

namespace BfsTests.Snfsd;

/// <summary>
/// The most expensive requests and background steps that a user can cause, in reads and dirtied pages.
/// </summary>
public sealed class BoundedWorkTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private const int Deep = 20_000;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(256 << 20, ownerUid: 1000);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    /// <returns>The lowest directory.</returns>
    private FileHandle Chain(FileHandle top, int levels) =>
        Enumerable.Range(0, levels).Aggregate(top, (parent, _) => _volume.NewDirectory(parent, "d"));

    private Errno[] Batch(Func<int, Reply> call, long reads, long dirtied)
    {
        Change[] changes = [.. Enumerable.Range(0, FileLimits.MaxChanges)
            .Select(i => new Change(0, default, _volume.Encode(() => call(i))))];
        Errno[] results = [];
        Work.Of(_volume, () => results = _volume.Batch(changes)).AssertAtMost(reads, dirtied);
        return results;
    }

    private void FinishBackgroundWork(int most)
    {
        for (int i = 0; _volume.HasBackgroundWork; i++)
        {
            Assert.InRange(i, 0, most);
            Work.Of(_volume, _volume.DoBackgroundWork).AssertAtMost(reads: 50_000, dirtied: 2100);
        }
    }

    [Fact]
    public void Deep_directories_make_neither_quotas_nor_renames_nor_limited_clients_expensive()
    {
        FileHandle bottom = Chain(_volume.AsLimited().NewDirectory(Root, "top"), Deep);
        FileHandle left = _volume.NewDirectory(bottom, "left"), right = _volume.NewDirectory(bottom, "right");
        Chain(left, 2);
        Chain(right, 2);
        Assert.All(Batch(_ => _volume.Rename(bottom, "left", bottom, "right", RenameFlags.Exchange), 40_000, 10),
            status => Assert.Equal(Errno.Ok, status));
        Assert.All(Batch(_ => _volume.Rename(left, "d", right, "d", RenameFlags.Exchange), 55_000, 10),
            status => Assert.Equal(Errno.ELOOP, status));
        // The way out is open.
        Assert.Equal(Errno.Ok, _volume.Rename(bottom, "left", Root, "left").Status);

        Assert.Equal(Errno.Ok, _volume.AsRoot().SetQuota(Root, 1234, 1 << 20, 0).Status);
        Work.Of(_volume, () => _volume.NewFile(bottom, "file")).AssertAtMost(reads: 500, dirtied: 10);
        FinishBackgroundWork(most: 20);
    }

    /// <summary>Each directory has a higher inode number than its child, so the count meets it too late.</summary>
    [Fact]
    public void A_deep_tree_is_counted_whole_in_linear_time()
    {
        const int levels = 5000;
        FileHandle top = _volume.NewDirectory(Root, "d");
        _volume.NewFile(top, "file");
        for (int i = 1; i < levels; i++)
        {
            top = _volume.NewDirectory(Root, "new");
            _volume.Rename(Root, "d", top, "d");
            _volume.Rename(Root, "new", Root, "d");
        }
        Assert.Equal(Errno.Ok, _volume.SetQuota(top, null, 0, 1_000_000).Status);
        FinishBackgroundWork(most: 12);
        QuotaEntry quota = Assert.Single(_volume.Quotas());
        Assert.Equal((true, levels + 1ul), (quota.IsCounted, quota.Files));
    }

    [Fact]
    public void No_quota_is_set_deep_in_a_tree_that_is_still_being_counted()
    {
        FileHandle top = _volume.NewDirectory(Root, "top"), bottom = Chain(top, 40);
        Assert.Equal((Errno.Ok, Errno.EBUSY),
            (_volume.SetQuota(top, null, 0, 100).Status, _volume.SetQuota(bottom, null, 0, 1000).Status));
    }

    [Fact]
    public void Operations_that_dirty_much_for_few_bytes_are_not_batched()
    {
        FileHandle source = _volume.NewFile(Root, "source"), target = _volume.NewFile(Root, "target");
        _volume.Allocate(source, 0, 1 << 19, AllocateChange.Extend);
        Assert.All(Batch(i => i % 2 == 0 ? _volume.Copy(source, 0, target, i << 19, 1 << 19)
            : _volume.Allocate(target, (ulong)i << 19, 1 << 19, AllocateChange.Extend), reads: 100, dirtied: 1),
            status => Assert.Equal(Errno.ENOSYS, status));
        Batch(_ => _volume.Delegate(FileLimits.MaxReserved), reads: 70_000, dirtied: 140);
    }

    [Fact]
    public void Scattered_writes_in_a_batch_are_sent_back_and_succeed_alone()
    {
        FileHandle file = _volume.NewFile(Root, "file");
        Reply Scatter(int i) => _volume.WriteParts(file, 0, [.. Enumerable.Range(0, FileLimits.MaxParts)
            .Select(part => (((ulong)((i * FileLimits.MaxParts) + part + 1) << 30) - 1, new byte[] { 1, 1 }))]);
        Assert.All(Batch(Scatter, reads: 5000, dirtied: 1100), status => Assert.Equal(Errno.EOUTDATED, status));
        Assert.Equal(Errno.Ok, Scatter(0).Status);
    }

    [Fact]
    public void A_batch_on_full_disks_frees_a_bounded_number_of_blocks()
    {
        FileHandle large = _volume.NewFile(Root, "large"), file = _volume.NewFile(Root, "file");
        for (ulong i = 0; i < 100; i++)
        {
            _volume.Allocate(large, i << 19, 1 << 19, AllocateChange.Extend);
        }
        _volume.Unlink(Root, "large");
        _volume.SpaceLimit = 0;
        long waiting = _volume.Service.Volume.Super.DeferredBlocks;
        Assert.All(Batch(i => _volume.Write(file, (ulong)i << 13, new byte[500]), reads: 5000, dirtied: 1300),
            status => Assert.Equal(Errno.Ok, status));
        Assert.InRange(waiting - _volume.Service.Volume.Super.DeferredBlocks, 64, 1100);
    }

    [Fact]
    public void A_batch_on_full_disks_frees_a_bounded_number_of_kept_files()
    {
        _volume.Client = 1;
        _volume.KeepOpen();
        _volume.Client = 0;
        for (int i = 0; i < 2000; i++)
        {
            _volume.NewFile(Root, "file");
            _volume.Unlink(Root, "file");
        }
        _volume.SpaceLimit = 0;
        Batch(_ => _volume.Unlink(Root, "none"), reads: 5000, dirtied: 100);
        Assert.Equal(2000u - WorkBudget.MaxFreedFiles, _volume.Service.Volume.Super.Unclaimed.Inodes);
    }

    [Theory]
    [InlineData(7)]
    [InlineData(8)]
    public void A_slow_return_pauses_delegations_for_ten_minutes_at_most(int version)
    {
        _volume.Version = version;
        _volume.Delegate();
        _volume.Client = 1;
        _volume.Recall();
        (_volume.Client, _volume.NextTime) = (0, _volume.NextTime + (86_400 * Second));
        _volume.Return();
        Assert.Equal(Errno.EAGAIN, _volume.Delegate().Status);
        (_volume.Version, _volume.NextTime) = (8, _volume.NextTime + (600 * Second));
        Assert.Equal(Errno.Ok, _volume.Delegate().Status);
    }

    /// <summary>
    /// The file is truncated once before the counter is set, so it has an ID that will be issued again.
    /// </summary>
    [Theory]
    [InlineData(0)]
    [InlineData(int.MaxValue - 1)]
    [InlineData(uint.MaxValue)]
    public void The_numbers_of_shortened_files_may_wrap(uint next)
    {
        FileHandle file = _volume.NewFile(Root, "file");
        for (int round = 0; round < 6; round++)
        {
            for (ulong i = 0; i < 4; i++)
            {
                Assert.Equal(Errno.Ok, _volume.Allocate(file, i << 19, 1 << 19, AllocateChange.Extend).Status);
            }
            if (round == 1)
            {
                _volume.FinishBackgroundWork();
                _volume.Service.Volume.ChangeSuper().NextGeneration = next;
            }
            _volume.SetAttr(file, SetAttrMask.Size, size: round == 0 ? 1ul : 0);
            Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        }
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "file").Status);
    }

    [Fact]
    public void A_check_does_not_read_an_indirect_block_again_for_each_pointer()
    {
        const int Leaves = 20;
        FileHandle file = _volume.NewFile(Root, "sparse");
        for (ulong i = 1; i <= Leaves; i++)
        {
            Assert.Equal(Errno.Ok, _volume.Write(file, i << 23, [1]).Status);
        }
        long before = _volume.Service.Volume.BlockReads;
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        Assert.InRange(_volume.Service.Volume.BlockReads - before, Leaves, 2 * Leaves);
    }
}
