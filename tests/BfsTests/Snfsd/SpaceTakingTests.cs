using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>An operation gets all the space that it needs or none, and all space is accounted for.</summary>
public sealed class SpaceTakingTests : IDisposable
{
    private const int SpareForNames = 8 << 20, BlockBytes = 4096;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(64 << 20, ownerUid: 1000);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private void GiveDefaultAcl() => Assert.Equal(Errno.Ok,
        _volume.SetExtended(Root, "system.posix_acl_default", TestVolume.Acl((8, 50, 7), others: 7)).Status);

    private void LeaveForNames(long bytes) => _volume.SpaceLimit = _volume.Service.SpaceUsed - SpareForNames + bytes;

    private void Limit(ulong blocks, ulong files)
    {
        _volume.AsRoot().SetQuota(Root, 1000, blocks * BlockBytes, files);
        _volume.FinishBackgroundWork();
        _volume.AsLimited();
    }

    /// <summary>Earlier builds stopped at these operations, which their logs still hold.</summary>
    [Theory]
    [InlineData(1, Errno.Ok)]
    [InlineData(7, Errno.Ok)]
    [InlineData(8, Errno.ENOSPC)]
    internal void An_inode_and_its_inherited_ACL_that_fit_the_disks_only_apart_have_a_result(int version, Errno status)
    {
        GiveDefaultAcl();
        _volume.Version = version;
        Assert.All(new Func<Reply>[]
        {
            () => _volume.Create(Root, "file"), () => _volume.Mkdir(Root, "directory"),
            () => _volume.Mknod(Root, "fifo", ModeBits.Fifo), () => _volume.CreateUnnamed(Root),
        }, make =>
        {
            LeaveForNames(BlockBytes);
            Assert.Equal(status, make().Status);
        });
        LeaveForNames(BlockBytes + Inode.SizeBytes);
        Assert.Equal(Errno.Ok, _volume.Create(Root, "fits").Status);
    }

    [Theory]
    [InlineData(9, 16, Errno.Ok)]
    [InlineData(9, 17, Errno.ENOSPC)]
    [InlineData(8, 17, Errno.Ok)]
    internal void A_preallocated_block_is_written_unless_the_disks_have_lost_its_space(int version,
        int lackingMegabytes,
        Errno status)
    {
        _volume.Version = version;
        FileHandle file = _volume.NewFile(Root, "file");
        Assert.Equal(Errno.Ok, _volume.Allocate(file, 0, 4 * BlockBytes, AllocateChange.KeepSize).Status);
        Assert.Equal(Errno.Ok, _volume.Write(file, 0, [1]).Status);
        _volume.SpaceLimit = _volume.Service.SpaceUsed - (lackingMegabytes << 20);

        Assert.Equal(status, _volume.Write(file, BlockBytes, [1]).Status);
        Assert.Equal(Errno.Ok, _volume.Write(file, 1, [1]).Status);
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "file").Status);
    }

    [Fact]
    public void Extended_attributes_and_inherited_ACLs_count_for_quotas()
    {
        _volume.Version = 7;
        FileHandle earlier = _volume.AsLimited().NewFile(Root, "earlier");
        _volume.SetExtended(earlier, "user.a", [1]);
        _volume.Version = 8;
        Limit(blocks: 2, files: 0);
        FileHandle plain = _volume.NewFile(Root, "plain");
        GiveDefaultAcl();
        _volume.NewFile(Root, "inherits");
        Assert.All([_volume.Create(Root, "more"), _volume.CreateUnnamed(Root),
            _volume.SetExtended(plain, "user.a", [1])], reply => Assert.Equal(Errno.EDQUOT, reply.Status));
        _volume.Unlink(Root, "earlier", earlier);
        _volume.ReleaseOrphan(earlier);
        Assert.Equal(2ul * BlockBytes, Assert.Single(_volume.Quotas()).Bytes);
    }

    private int ReserveAll() =>
        Enumerable.Range(0, 40).Sum(_ => TestVolume.Reserved(_volume.DelegateKnowingAll(64)).Length);

    [Fact]
    public void A_client_reserves_few_inodes() => Assert.Equal(1024, ReserveAll());

    [Fact]
    public void A_client_reserves_no_more_inodes_than_its_quota_leaves()
    {
        Limit(blocks: 0, files: 10);
        Assert.Equal(9, ReserveAll());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Inodes_that_were_reserved_earlier_become_no_files_beyond_the_quota(bool isLate)
    {
        Limit(blocks: 0, files: 3);
        FileHandle[] reserved = TestVolume.Reserved(_volume.DelegateKnowingAll(64));
        _volume.NewFile(Root, "fresh");
        Assert.Equal(Errno.Ok, isLate ? _volume.Return().Status : Errno.Ok);
        Assert.Equal([Errno.Ok, Errno.EDQUOT], _volume.Batch([.. reserved.Select((inode, i) =>
            new Change(0, inode, _volume.Encode(() => _volume.Create(Root, $"{i}"))))]));
        Assert.All([_volume.Write(reserved[1], 0, [1]), _volume.Link(reserved[1], Root, "linked")],
            reply => Assert.Equal(Errno.ESTALE, reply.Status));
        Assert.Equal((0, 3ul), (ReserveAll(), Assert.Single(_volume.Quotas()).Files));
    }

    [Fact]
    public void A_client_reserves_no_more_inodes_than_the_disks_take()
    {
        _volume.SpaceLimit = _volume.Service.SpaceUsed + (5 * Inode.SizeBytes);
        Assert.Equal(5, ReserveAll());
    }

    [Fact]
    public void A_revoked_client_s_orphan_stays_for_another_client_that_has_it_open()
    {
        FileHandle file = _volume.NewFile(Root, "file");
        _volume.Write(file, 0, [1, 2]);
        _volume.KeepOpen(file);
        _volume.AsLimited().KeepOpen(file);
        _volume.Unlink(Root, "file", file);
        _volume.Clients[1] = _volume.Clients[1] with { IsRevoked = true };
        _volume.AsRoot().FinishBackgroundWork();
        for (int i = 0; i < 6; i++)
        {
            _volume.NextTime += 10_000_000_000;
            _volume.KeepOpen(file);
        }
        Assert.Equal([1, 2], _volume.Read(file, 0, 2).Body);
    }

    [Fact]
    public void A_revocation_leaves_the_delegation_inodes_and_locks_of_other_clients()
    {
        FileHandle locked = _volume.NewFile(Root, "locked");
        _volume.LockBytes(locked, 1);
        _volume.AsLimited().LockBytes(_volume.CreateUnnamed(Root).Handle, 1);
        FileHandle reserved = Assert.Single(TestVolume.Reserved(_volume.AsRoot().DelegateKnowingAll(1)));
        _volume.Clients[1] = _volume.Clients[1] with { IsRevoked = true };
        Assert.Equal(1, _volume.FinishBackgroundWork());
        Assert.Equal([Errno.Ok],
            _volume.Batch(new Change(0, reserved, _volume.Encode(() => _volume.Create(Root, "new")))));
        Assert.Equal((Errno.Ok, 1L), (_volume.Return().Status, (long)_volume.Service.Volume.Super.Locks));
    }

    [Fact]
    public void A_revoked_client_loses_its_orphans_reserved_inodes_locks_and_delegation()
    {
        FileHandle locked = _volume.NewFile(Root, "locked");
        long used = _volume.Service.SpaceUsed!.Value;
        Assert.Equal(Errno.Ok, _volume.AsLimited().LockBytes(locked, 500).Status);
        _volume.Allocate(_volume.CreateUnnamed(Root).Handle, 0, 1 << 19, AllocateChange.Extend);
        ReserveAll();
        Assert.False(_volume.HasBackgroundWork);
        _volume.Clients[1] = _volume.Clients[1] with { IsRevoked = true };
        _volume.Version = 7;
        Assert.False(_volume.HasBackgroundWork);
        _volume.Version = 8;
        Assert.InRange(_volume.FinishBackgroundWork(), 1024 / WorkBudget.MaxFreedFiles, 10);
        Assert.Equal(used, _volume.Service.SpaceUsed);
        Assert.Equal(Errno.Ok, _volume.AsRoot().LockBytes(locked, 1).Status);
    }
}
