using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Quotas of users and directories. Their usage is compared with a recount after each test.</summary>
public sealed class QuotaTests : IDisposable
{
    private const uint User = 1000;
    private const int BlockBytes = 4096;

    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(64 << 20);

    public QuotaTests() => Assert.Equal(Errno.Ok, _volume.SetAttr(Root, SetAttrMask.Mode, 0x1ff).Status);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private void Limit(FileHandle directory, uint? user, ulong blocks, ulong files)
    {
        uint uid = _volume.Uid;
        _volume.Uid = 0;
        Assert.Equal(Errno.Ok, _volume.SetQuota(directory, user, blocks * BlockBytes, files).Status);
        _volume.Uid = uid;
        Count();
    }

    private void Count()
    {
        while (_volume.Service.HasChores)
        {
            _volume.DoBackgroundWork();
        }
    }

    /// <summary>The blocks and files that are charged to the only quota.</summary>
    private (ulong Blocks, ulong Files) Taken()
    {
        QuotaEntry quota = Assert.Single(_volume.Quotas());
        Assert.True(quota.IsCounted);
        return (quota.Bytes / BlockBytes, quota.Files);
    }

    private Errno Write(FileHandle file, int firstBlock, int blocks) =>
        _volume.Write(file, (ulong)firstBlock * BlockBytes, new byte[blocks * BlockBytes]).Status;

    [Fact]
    public void No_quota_tree_moves_deep_into_one_that_is_being_scanned()
    {
        FileHandle around = _volume.NewDirectory(Root, "around"), top = _volume.NewDirectory(Root, "top"), deep = top;
        Limit(_volume.NewDirectory(around, "inner"), user: null, blocks: 0, files: 100);
        for (int level = 0; level < 40; level++)
        {
            deep = _volume.NewDirectory(deep, "d");
        }
        _volume.NewFile(deep, "file");
        Assert.Equal(Errno.Ok, _volume.SetQuota(top, user: null, 0, 100).Status);
        Assert.All([_volume.Rename(around, "inner", deep, "x"), _volume.Rename(Root, "around", deep, "x"),
            _volume.Rename(deep, "file", around, "inner", RenameFlags.Exchange)],
            reply => Assert.Equal(Errno.EXDEV, reply.Status));
        Count();
    }

    [Fact]
    public void A_user_can_fill_a_quota_to_the_last_block_and_file()
    {
        Limit(Root, User, blocks: 20, files: 2);
        _volume.Uid = User;
        FileHandle file = _volume.NewFile(Root, "file");
        // The thirteenth block needs one that points to it.
        Assert.Equal(Errno.Ok, Write(file, 0, 12));
        Assert.Equal(Errno.EDQUOT, Write(file, 12, 8));
        Assert.Equal(Errno.Ok, Write(file, 12, 7));
        Assert.Equal((20ul, 1ul), Taken());
        Assert.Equal(Errno.Ok, Write(file, 3, 12));

        FileHandle small = _volume.NewFile(Root, "small");
        Assert.Equal(Errno.Ok, _volume.Write(small, 0, new byte[Inode.InlineBytes]).Status);
        Assert.Equal(Errno.EDQUOT, _volume.Write(small, 0, new byte[Inode.InlineBytes + 1]).Status);
        Assert.Equal(Errno.EDQUOT, _volume.SetAttr(small, SetAttrMask.Size, size: 5000).Status);
        Assert.Equal(Errno.EDQUOT, _volume.Create(Root, "third").Status);
        Assert.Equal(Errno.EDQUOT, _volume.Mkdir(Root, "third").Status);
        Assert.Equal(Errno.Ok, _volume.Link(small, Root, "another name").Status);

        _volume.Uid = 0;
        Assert.Equal(Errno.Ok, Write(file, 100, 1));
        _volume.Uid = User + 1;
        Assert.Equal(Errno.Ok, Write(_volume.NewFile(Root, "of another user"), 0, 15));
    }

    [Fact]
    public void Files_that_a_user_gives_away_or_removes_are_not_charged()
    {
        Limit(Root, User, blocks: 100, files: 10);
        _volume.Uid = User;
        FileHandle given = _volume.NewFile(Root, "given"), shorter = _volume.NewFile(Root, "shorter");
        FileHandle open = _volume.NewFile(Root, "open");
        Assert.Equal(Errno.Ok, Write(given, 0, 10));
        Assert.Equal(Errno.Ok, Write(shorter, 0, 10));
        Assert.Equal(Errno.Ok, Write(open, 0, 10));
        Assert.Equal((30ul, 3ul), Taken());

        _volume.Uid = 0;
        Assert.Equal(Errno.Ok, _volume.SetAttr(given, SetAttrMask.Uid, uid: 5).Status);
        Assert.Equal((20ul, 2ul), Taken());
        Assert.Equal(Errno.Ok, _volume.SetAttr(given, SetAttrMask.Uid, uid: User).Status);
        Assert.Equal((30ul, 3ul), Taken());

        Assert.Equal(Errno.Ok, _volume.SetAttr(shorter, SetAttrMask.Size, size: 3 * BlockBytes).Status);
        Assert.Equal((23ul, 3ul), Taken());
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "open", open).Status);
        Assert.Equal((23ul, 3ul), Taken());
        Assert.Equal(Errno.Ok, _volume.ReleaseOrphan(open).Status);
        Assert.Equal((13ul, 2ul), Taken());
    }

    [Fact]
    public void A_retained_file_is_not_charged()
    {
        Limit(Root, User, blocks: 0, files: 10);
        FileHandle file = _volume.NewFile(Root, "file");
        Assert.Equal(Errno.Ok, _volume.SetAttr(file, SetAttrMask.Uid, uid: User).Status);
        _volume.Client = 1;
        Assert.Equal(Errno.Ok, _volume.KeepOpen().Status);
        _volume.Client = 0;
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "file").Status);
        Assert.Equal((0ul, 0ul), Taken());
        _volume.Client = 1;
        Assert.Equal(Errno.Ok, _volume.KeepOpen(file).Status);
        Assert.Equal(Errno.Ok, Write(file, 0, 10));
        Assert.Equal((0ul, 0ul), Taken());
    }

    [Fact]
    public void A_large_file_counts_no_longer_when_it_is_removed_and_a_shorter_one_as_it_is_freed()
    {
        Limit(Root, User, blocks: 10_000, files: 0);
        _volume.Uid = User;
        FileHandle file = _volume.NewFile(Root, "large");
        for (int i = 0; i < 100; i++)
        {
            Assert.Equal(Errno.Ok, Write(file, i * 15, 15));
        }
        Assert.Equal((1503ul, 1ul), Taken());
        Assert.Equal(Errno.Ok, _volume.SetAttr(file, SetAttrMask.Size, size: BlockBytes).Status);
        Assert.InRange(Taken().Blocks, 1300u, 1400u);
        Count();
        Assert.Equal((1ul, 1ul), Taken());

        for (int i = 0; i < 100; i++)
        {
            Assert.Equal(Errno.Ok, Write(file, i * 15, 15));
        }
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "large").Status);
        Assert.Equal((0ul, 0ul), Taken());
    }

    [Fact]
    public void A_directory_quota_covers_its_tree_and_binds_root()
    {
        FileHandle limited = _volume.NewDirectory(Root, "limited"), below = _volume.NewDirectory(limited, "below");
        FileHandle file = _volume.NewFile(below, "file");
        Assert.Equal(Errno.Ok, Write(file, 0, 5));
        Limit(limited, null, blocks: 10, files: 4);
        Assert.Equal((5ul, 3ul), Taken());
        Assert.Equal(Errno.EDQUOT, Write(file, 5, 6));
        Assert.Equal(Errno.Ok, Write(file, 5, 5));
        _volume.NewFile(below, "fourth");
        Assert.Equal(Errno.EDQUOT, _volume.Symlink(limited, "fifth", "x").Status);
        Assert.Equal(Errno.Ok, Write(_volume.NewFile(Root, "outside"), 0, 11));

        Reply figures = _volume.Call(FileOp.Statfs, (ref WireWriter w) => w.Handle(file));
        var reader = new WireReader(figures.Body.AsSpan(8));
        Assert.Equal((10ul, 0ul, 0ul, 4ul, 0ul),
            (reader.U64(), reader.U64(), reader.U64(), reader.U64(), reader.U64()));
    }

    [Fact]
    public void Files_enter_or_leave_a_quota_tree_only_by_copying()
    {
        FileHandle limited = _volume.NewDirectory(Root, "limited"), below = _volume.NewDirectory(limited, "below");
        FileHandle inside = _volume.NewFile(below, "inside"), outside = _volume.NewFile(Root, "outside");
        Limit(limited, null, blocks: 10, files: 0);
        Assert.Equal(Errno.EXDEV, _volume.Rename(Root, "outside", below, "x").Status);
        Assert.Equal(Errno.EXDEV, _volume.Rename(below, "inside", Root, "x").Status);
        Assert.Equal(Errno.EXDEV, _volume.Rename(limited, "below", Root, "x").Status);
        Assert.Equal(Errno.EXDEV, _volume.Rename(below, "inside", Root, "outside", RenameFlags.Exchange).Status);
        Assert.Equal(Errno.EXDEV, _volume.Link(inside, Root, "x").Status);
        Assert.Equal(Errno.EXDEV, _volume.Link(outside, limited, "x").Status);
        Assert.Equal(Errno.Ok, _volume.Rename(below, "inside", limited, "x").Status);
        Assert.Equal(Errno.Ok, _volume.Rename(Root, "limited", Root, "moved").Status);
        Assert.Equal((0ul, 3ul), Taken());
    }

    [Fact]
    public void Limited_directories_do_not_lie_in_each_other()
    {
        FileHandle a = _volume.NewDirectory(Root, "a"), b = _volume.NewDirectory(a, "b");
        FileHandle c = _volume.NewDirectory(b, "c");
        Limit(b, null, blocks: 10, files: 0);
        Assert.Equal(Errno.EBUSY, _volume.SetQuota(a, null, 1, 0).Status);
        Assert.Equal(Errno.EBUSY, _volume.SetQuota(c, null, 1, 0).Status);
        Assert.Equal(Errno.Ok, _volume.SetQuota(b, null, 0, 0).Status);
        Assert.Equal(Errno.Ok, _volume.SetQuota(c, null, 1, 0).Status);
        Assert.Equal(Errno.EBUSY, _volume.SetQuota(Root, null, 1, 0).Status);
    }

    [Fact]
    public void Only_root_sets_quotas_and_none_for_itself()
    {
        Assert.Equal(Errno.EINVAL, _volume.SetQuota(Root, 0, 1, 1).Status);
        Assert.Equal(Errno.ENODATA, _volume.SetQuota(Root, User, 0, 0).Status);
        Assert.Equal(Errno.ENOTDIR, _volume.SetQuota(_volume.NewFile(Root, "file"), null, 1, 1).Status);
        _volume.Uid = User;
        Assert.Equal(Errno.EPERM, _volume.SetQuota(Root, User, 1, 1).Status);
        _volume.Uid = 0;
        _volume.Version = 2;
        Assert.Equal(Errno.ENOSYS, _volume.SetQuota(Root, User, 1, 1).Status);
    }

    [Fact]
    public void Each_limit_is_changed_alone_and_nothing_stays_when_the_last_one_goes()
    {
        FileHandle directory = _volume.NewDirectory(Root, "directory");
        _volume.NewFile(directory, "file");
        (ulong free, _) = _volume.Free();
        Limit(directory, null, blocks: 10, files: 20);
        Assert.Equal(Errno.Ok, _volume.SetQuota(directory, null, FileLimits.SameQuota, 30).Status);
        for (uint user = 1; user <= 300; user++)
        {
            Assert.Equal(Errno.Ok, _volume.SetQuota(Root, user * 7919, BlockBytes, user).Status);
        }
        List<QuotaEntry> all = _volume.Quotas();
        Assert.Equal(all, _volume.Quotas(atATime: 7));
        Assert.Equal(301, all.Count);
        Assert.Equal((10ul * BlockBytes, 30ul, directory), (all[^1].MostBytes, all[^1].MostFiles, all[^1].Directory));
        Assert.Equal((2 * 7919ul, 2ul), (all[1].Subject, all[1].MostFiles));
        foreach (QuotaEntry quota in all)
        {
            uint? user = quota.IsOfUser ? (uint)quota.Subject : null;
            Assert.Equal(Errno.Ok, _volume.SetQuota(directory, user, 0, 0).Status);
        }
        Count();
        Assert.Equal(free, _volume.Free().BlocksFree);
        Assert.Equal(0u, _volume.Service.Volume.Super.QuotaFile.Blocks);
    }

    [Fact]
    public void Removing_a_directory_removes_its_quota_though_a_file_in_it_is_open()
    {
        FileHandle first = _volume.NewDirectory(Root, "first"), second = _volume.NewDirectory(Root, "second");
        Limit(first, null, blocks: 10, files: 0);
        Assert.Equal(Errno.Ok, _volume.Rmdir(Root, "first").Status);
        Assert.Empty(_volume.Quotas());
        Assert.False(_volume.Service.HasChores);

        Limit(second, null, blocks: 10, files: 0);
        FileHandle file = _volume.NewFile(second, "file");
        Assert.Equal(Errno.Ok, _volume.Unlink(second, "file", file).Status);
        Assert.Equal(Errno.Ok, _volume.Rmdir(Root, "second").Status);
        Assert.Empty(_volume.Quotas());
        Assert.Equal(Errno.Ok, Write(file, 0, 11));
        Limit(_volume.NewDirectory(Root, "third"), null, blocks: 10, files: 0);
        Assert.Equal((0ul, 1ul), Taken());
    }

    /// <summary>Quotas are set and removed during a random workload, with background steps in between.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void The_scan_counts_correctly_despite_concurrent_changes(ulong seed)
    {
        var random = new SimRandom(seed);
        List<FileHandle> directories = [Root], files = [];
        for (int i = 0; i < 8000; i++)
        {
            FileHandle from = directories[random.Below(directories.Count)];
            FileHandle to = directories[random.Below(directories.Count)];
            FileHandle file = files.Count > 0 ? files[random.Below(files.Count)] : Root;
            string name = $"{random.Below(60)}", other = $"{random.Below(60)}";
            _volume.Uid = random.PerMille(500) ? 0 : User + (uint)random.Below(3);
            switch (random.Below(random.PerMille(30) ? 14 : 12))
            {
                case 0 or 1 when _volume.Create(from, name, 0x1ff) is { Status: Errno.Ok } made:
                    files.Add(made.Attributes(1).Handle);
                    break;
                case 2 when _volume.Mkdir(from, name, 0x1ff) is { Status: Errno.Ok } made:
                    directories.Add(made.Handle);
                    break;
                case 3 or 4:
                    Write(file, random.Below(40), random.Below(15));
                    break;
                case 5:
                    _volume.SetAttr(file, SetAttrMask.Size, size: (ulong)random.Below(200_000));
                    break;
                case 6:
                    _volume.SetAttr(file, SetAttrMask.Uid, uid: User + (uint)random.Below(3));
                    break;
                case 7 or 8:
                    _volume.Rename(from, name, to, other, (RenameFlags)random.Below(3));
                    break;
                case 9:
                    _volume.Link(file, to, other);
                    break;
                case 10:
                    if (random.PerMille(700))
                    {
                        _volume.Unlink(from, name);
                    }
                    else
                    {
                        _volume.Rmdir(from, name);
                    }
                    break;
                case 11 when random.PerMille(100):
                    _volume.DoBackgroundWork();
                    break;
                case 12 or 13:
                    _volume.Uid = 0;
                    _volume.SetQuota(from, random.PerMille(500) ? null : User + (uint)random.Below(3),
                        (ulong)random.Below(3) * 1_000_000, (ulong)random.Below(3) * 100);
                    break;
            }
            if (i % 400 == 0)
            {
                Assert.Empty(ConsistencyCheck.Run(_volume.Service));
            }
        }
        Count();
    }

    [Fact]
    public void A_step_of_the_scan_takes_bounded_time()
    {
        FileHandle directory = _volume.NewDirectory(Root, "directory");
        for (int i = 0; i < 6000; i++)
        {
            _volume.NewFile(directory, $"{i}");
        }
        Assert.Equal(Errno.Ok, _volume.SetQuota(directory, null, 0, 10_000).Status);
        Assert.Equal(Errno.Ok, _volume.SetQuota(directory, User, 0, 10_000).Status);
        int steps = 0;
        for (; _volume.Service.HasChores; steps++)
        {
            _volume.DoBackgroundWork();
            _volume.NewFile(directory, $"new {steps}");
        }
        Assert.InRange(steps, 4, 10);
        Assert.Equal(6001ul + (ulong)steps, _volume.Quotas()[1].Files);
    }

    [Fact]
    public void The_delegation_waits_for_the_scan_and_needs_support_for_quotas()
    {
        Assert.Equal(Errno.Ok, _volume.SetQuota(Root, User, 0, 10).Status);
        Assert.Equal(Errno.EAGAIN, DelegateKnowing().Status);
        Count();
        Assert.Equal(Errno.EAGAIN, _volume.Delegate().Status);
        Reply given = DelegateKnowing();
        Assert.Equal(Errno.Ok, given.Status);
        Assert.True(new WireReader(given.Body.AsSpan(8)).U64() > FileLimits.HasQuotas);

        Assert.Equal(Errno.Ok, _volume.SetQuota(Root, User + 1, 0, 10).Status);
        Assert.False(_volume.Service.HasChores);
        Assert.Equal(Errno.Ok, _volume.Return().Status);
        Assert.True(_volume.Service.HasChores);
        Count();
    }

    private Reply DelegateKnowing() => _volume.Call(FileOp.Delegate, (ref WireWriter w) =>
    {
        w.U16(1);
        w.U8(1);
    });
}
