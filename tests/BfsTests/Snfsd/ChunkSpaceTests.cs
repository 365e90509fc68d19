using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>What chunks take of the drive, of quotas and of a request's work, and when they give it back.</summary>
public sealed class ChunkSpaceTests : IDisposable
{
    private const int Window = ChunkWire.WindowBytes, WindowBlocks = Window / Volume.BlockBytes;
    private static readonly FileHandle Root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();
    private readonly FileHandle _file;

    public ChunkSpaceTests() => _file = Files.NewFile(Root, "f", 0x1b6);

    private TestVolume Files => _drive.Files;

    private Volume Volume => Files.Service.Volume;

    private long ChunkBlocks => Volume.Super.ChunkBlocks;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_wholly_hidden_chunk_is_freed_with_its_masks()
    {
        Files.AddChunks(_file, windows: 1, bytes: 40_000);
        Files.Write(_file, 0, new byte[33_000]);
        Files.Allocate(_file, 33_001, 8000, AllocateChange.Free);
        Assert.Equal((10, 3u), (ChunkBlocks, Files.WindowAt(_file, 0).MaskedUnits));
        Assert.Equal(9ul * 8, Files.Write(_file, 33_000, [1]).Attributes().Blocks512);
        Assert.Equal((0, 0), (ChunkBlocks, Volume.Super.FragmentBytes));
    }

    [Fact]
    public void Clones_share_chunks_and_count_in_full_against_quotas()
    {
        Files.AddChunks(_file, windows: 8);
        Files.Write(_file, Window + 5, [1]);
        FileHandle limited = Files.NewDirectory(Root, "limited");
        Files.SetQuota(limited, null, 12 * Window, 0);
        ulong free = Files.Free().BlocksFree;
        FileHandle copy = Files.NewFile(limited, "copy"), second = Files.NewFile(limited, "second");
        Assert.Equal(8 * Window, Files.Clone(_file, 0, copy, 0, ChunkWire.MaxCloneBytes).Copied());
        // A page, a mask, and an indirect block above each.
        Assert.Equal(4ul, free - Files.Free().BlocksFree);
        Assert.Equal(3 * Window, Files.Clone(_file, 0, second, 0, 8 * Window).Copied());
        Assert.Equal(Errno.EDQUOT, Files.Clone(_file, 3 * Window, second, 3 * Window, Window).Status);
        Assert.True(Files.Reader.Read(copy).HasContentOf(Files.Reader.Read(_file)));
        Files.Unlink(Root, "f");
        Files.Unlink(limited, "copy");
        Assert.Equal(3 * WindowBlocks, ChunkBlocks);
    }

    [Fact]
    public void A_restore_shares_the_chunks_that_its_snapshot_holds()
    {
        Files.AddChunks(_file, windows: 10);
        FileHandle removed = Files.NewFile(Root, "removed");
        Files.AddChunks(removed, windows: 10);
        Files.Write(removed, Window - 1, [1, 2]);
        TreeNode before = Files.Reader.Read(Root);
        FileHandle snapshot = _drive.Take("s");
        Files.SetAttr(_file, SetAttrMask.Size, size: Window + 7);
        Files.Unlink(Root, "removed");
        Assert.InRange(_drive.List().HeldBlocks, 19 * WindowBlocks, 20 * WindowBlocks);
        Assert.Equal(Errno.Ok, _drive.Restore(snapshot).Error);
        TreeComparison.RequireRestored(before, Files.Reader.Read(Root), "the drive");
        Assert.InRange(_drive.Plan.NeededBlocks, 1, WindowBlocks);
        Assert.Equal(20 * WindowBlocks, ChunkBlocks);
    }

    /// <summary>The window reaches beyond the largest file. Counting its pages once stopped all replicas.</summary>
    [Fact]
    public void A_chunk_in_the_last_window_of_the_largest_file_is_restored()
    {
        long last = ChunkWindows.WindowOf(FileContent.MaxFileBytes);
        (ulong start, ulong end) = (ChunkWindows.StartOf(last), ChunkWindows.StartOf(last + 1));
        Files.AddChunks(_file, windows: 1, bytes: (int)(FileContent.MaxFileBytes - start), first: last);
        ChunkWindow before = Files.WindowAt(_file, start);
        var content = new FileContent(Volume, new BlockReclaimer(Volume));
        Assert.Equal(end, content.NextPage(Volume.GetInode(_file.Inode), start, end));
        FileHandle snapshot = _drive.Take("s");
        Assert.Equal(Errno.Ok, Files.Write(_file, FileContent.MaxFileBytes - 1, [1]).Status);
        Assert.NotEqual(before, Files.WindowAt(_file, start));
        Assert.Equal(Errno.Ok, _drive.Restore(snapshot).Error);
        Assert.Equal(before, Files.WindowAt(_file, start));
    }

    [Fact]
    public void A_large_file_gives_its_chunks_back_in_the_background_even_on_a_full_drive()
    {
        Files.AddChunks(_file, windows: 600, bytes: 1);
        Assert.Equal(Errno.ENOSPC, _drive.Fill(Files.NewFile(Root, "filler"), 32 << 20, 1));
        Assert.Equal(Errno.Ok, Files.SetAttr(_file, SetAttrMask.Size, size: 300 * Window).Status);
        Assert.InRange(ChunkBlocks, 301, 599);
        Assert.Empty(ConsistencyCheck.Run(Files.Service));
        Files.FinishBackgroundWork();
        Assert.Equal(300, ChunkBlocks);
        Assert.Equal(Errno.Ok, Files.Unlink(Root, "f").Status);
        Assert.Empty(ConsistencyCheck.Run(Files.Service));
        Files.FinishBackgroundWork();
        Assert.Equal(0, ChunkBlocks);
    }

    [Fact]
    public void A_drive_that_no_client_has_mounted_frees_each_chunk_once()
    {
        Volume.ChangeSuper().Rules = 0;
        Files.AddChunks(_file, windows: 200, bytes: 1);
        Assert.Equal(Errno.Ok, Files.SetAttr(_file, SetAttrMask.Size, size: 0).Status);
        Assert.Empty(ConsistencyCheck.Run(Files.Service));
        Files.FinishBackgroundWork();
        Assert.Equal(0, ChunkBlocks);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_truncated_chunk_still_counts_in_full_against_quotas(bool isInSnapshot)
    {
        FileHandle limited = Files.NewDirectory(Root, "limited");
        Files.SetQuota(limited, null, 3 * Window / 2, 0);
        FileHandle file = Files.NewFile(limited, "file");
        Files.AddChunks(file, windows: 1);
        if (isInSnapshot)
        {
            _drive.Take("s");
        }
        ulong sectors = Files.SetAttr(file, SetAttrMask.Size, size: 1).Attributes().Blocks512;
        Assert.Equal(Errno.EDQUOT, Files.Attach(file, Files.Reserve().Reservations()[0].At(Window, Window)).Status);
        Assert.Equal(Errno.EDQUOT, Files.Clone(file, 0, Files.NewFile(limited, "copy"), 0, Window).Status);
        Assert.Equal((ulong)Window, sectors * 512);
    }

    [Fact]
    public void The_masks_of_a_hole_must_fit_the_quota()
    {
        Files.SetAttr(_file, SetAttrMask.Uid, uid: 1000);
        Files.AddChunks(_file, windows: 1);
        Files.SetQuota(Root, 1000, Window, 0);
        Files.FinishBackgroundWork();
        Files.AsLimited();
        Assert.Equal(Errno.EDQUOT, Files.Allocate(_file, 0, 1, AllocateChange.Free).Status);
    }

    [Fact]
    public void A_claimed_file_cannot_keep_a_drive_full_with_its_chunks()
    {
        FileHandle other = Files.NewFile(Root, "other");
        Files.AddChunks(_file, windows: 20);
        Files.Client = 1;
        Files.KeepOpen(_file);
        Files.Client = 0;
        Files.Unlink(Root, "f");
        Files.Client = 1;
        Files.KeepOpen(_file);
        Assert.Equal(20 * WindowBlocks, ChunkBlocks);
        Assert.Equal(Errno.Ok, _drive.Fill(other, 12 << 20, 1));
    }

    [Fact]
    public void Unused_reservations_cannot_fill_a_small_drive_with_the_table_of_slots()
    {
        ulong free = Files.Free().BlocksFree;
        for (int i = 0; i < 400; i++)
        {
            Files.Reserve(ChunkWire.MaxReserved);
        }
        Assert.InRange(free - Files.Free().BlocksFree, 1ul, free / 100);
    }

    [Fact]
    public void Reserve_leaves_scarce_blocks_to_the_holders_of_delegations()
    {
        using var volume = new TestVolume(80 << 20);
        FileHandle file = volume.NewFile(Root, "f");
        volume.Client = 1;
        volume.ReclaimOrphans();
        (volume.Client, volume.NextTime) = (0, volume.NextTime + (5 * SnapshotDrive.Second));
        Assert.NotNull(volume.Request(DelegationRequest.Begin, file));
        volume.AddChunks(file, windows: 20);
        volume.Client = 1;
        Assert.Equal(Errno.ENOSPC, volume.Reserve().Status);
    }

    [Fact]
    public void A_request_that_frees_many_files_frees_few_chunks_of_each()
    {
        const int Orphans = 20, Windows = 100;
        for (int i = 0; i < Orphans; i++)
        {
            Files.AddChunks(Files.CreateUnnamed(Root).Handle, Windows, bytes: 1);
        }
        Assert.Equal(Errno.Ok, Files.ReclaimOrphans().Status);
        Assert.InRange((Orphans * Windows) - ChunkBlocks, 1, BlockReclaimer.MaxPerOperation + (Orphans * 18));
    }

    [Fact]
    public void A_step_of_a_restore_counts_the_pages_that_chunks_replace()
    {
        Files.AddChunks(_file, windows: 10);
        FileHandle snapshot = _drive.Take("s");
        Assert.Equal(Errno.Ok, _drive.Fill(_file, 10 * Window, 1));
        Assert.Equal(Errno.Ok, _drive.RequestRestore(snapshot).Status);
        while (Files.HasBackgroundWork)
        {
            long held = Volume.Super.Snapshots.HeldBlocks;
            Files.DoBackgroundWork();
            Assert.InRange(Volume.Super.Snapshots.HeldBlocks - held, 0, RestoreClient.MaxPerStep + WindowBlocks);
        }
        Assert.Equal((RestorePhase.Ended, Errno.Ok), (_drive.List().Restore.Phase, _drive.List().Restore.Error));
    }
}
