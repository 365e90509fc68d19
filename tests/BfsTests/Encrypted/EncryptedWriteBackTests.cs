using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Encrypted;

/// <summary>Writes to encrypted files when a mount is slow, a writer is killed, or space is short.</summary>
public sealed class EncryptedWriteBackTests
{
    private const int MiB = ChunkedDrive.MiB;
    private const OpenMode Appending = OpenMode.Write | OpenMode.Append;

    [Fact]
    public void A_fast_appender_does_not_starve_a_slow_one()
    {
        using EncryptedDrive drive = new();
        KeyedMount fast = drive.Owner, slow = drive.MountWithGrant();
        FileHandle log = fast.Save(drive.Top, "log", "");
        OpenFile often = fast.Timed.Open(log, Appending), once = slow.Timed.Open(log, Appending);
        // Its first change confirms its key.
        slow.Mkdir(drive.Top, "d");
        drive.Drive[1].IsCutOff = true;
        slow.Write(once, 0, "slow\n"u8);
        Task<Errno> flushed = slow.Files.FlushAsync(once).AsTask();

        // The fast mount appends during each round trip of the slow one.
        int rounds = 0;
        for (; !flushed.IsCompleted && rounds < 20; rounds++)
        {
            fast.Write(often, 0, "fast\n"u8);
            drive.Drive.Idle(0.02);
            if (drive.Drive[1].Outstanding > 0)
            {
                drive.Drive[1].CompleteLast();
            }
            drive.Drive.Idle(0.01);
        }
        drive.Drive[1].Reconnect();
        fast.Close(often);

        Assert.InRange(rounds, 3, 6);
        Assert.Equal([.. Enumerable.Repeat("fast", rounds), "slow"],
            fast.Text(drive.Top, "log").Split('\n')[..^1].Order(StringComparer.Ordinal));
    }

    [Fact]
    public void A_turn_that_is_not_used_expires()
    {
        using EncryptedDrive drive = new();
        FileHandle handle = drive.Owner.Save(drive.Top, "f", "one");
        Assert.Equal(Errno.ECHANGED, drive.Status(BlockOps.Write(handle, EncryptedBlocks.TurnFlag, expectedSize: 0)));
        byte[] unconditional = BlockOps.Write(handle, flags: 0, EncryptedBlocks.AnySize);

        Assert.Equal(Errno.ECHANGED, Ops.StatusOf(drive.Drive.Other.Execute(unconditional)));
        drive.Drive.Idle(2.1);
        Assert.Equal(Errno.Ok, Ops.StatusOf(drive.Drive.Other.Execute(unconditional)));
    }

    [Fact]
    public void The_write_of_a_killed_program_does_not_follow_its_close()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        OpenFile file = mount.Timed.Create("f", drive.Top);
        drive.Drive.Own.HasLease = false;
        drive.Drive.Own.BreakLease();
        drive.Drive.Idle(2);
        drive.Drive.Own.IsCutOff = true;
        CallToken call = new();

        ValueTask<Errno> written = mount.Files.WriteAsync(file, 0, "late"u8, keepSetId: false, call: call);
        call.Interrupted = true;
        mount.Files.Release(file);
        drive.Drive.Own.Reconnect();
        drive.Drive.Idle(0.5);

        Assert.Equal((Errno.EINTR, 0UL), (drive.Drive.Wait(written), drive.Stored(file.Handle).SizeBytes));
    }

    [Fact]
    public void An_appender_waits_for_its_backlog()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        OpenFile log = mount.Timed.Open(mount.Save(drive.Top, "log", ""), Appending);
        byte[] data = ChunkedDrive.Data(MiB);
        drive.Drive.Own.IsCutOff = true;

        ValueTask<Errno> written = mount.Files.WriteAsync(log, 0, data, keepSetId: false, appends: true);
        Assert.False(written.IsCompleted);
        drive.Drive.Own.Reconnect();
        mount.Ok(written);
        mount.Close(log);
        Assert.True(data.AsSpan().SequenceEqual(mount.Content(log.Handle)));
    }

    [Fact]
    public void A_header_that_follows_a_large_write_is_not_held_for_a_chunk()
    {
        using EncryptedDrive drive = new(layout: ChunkedDrive.Coded);
        KeyedMount mount = drive.Owner;
        OpenFile file = mount.Timed.Create("f", drive.Top);
        mount.Write(file, 0, ChunkedDrive.Data(512 * EncryptedBlocks.PlainBytes));
        drive.Drive.Idle(3);

        mount.Write(file, 0, "header"u8);
        drive.Drive.Idle(1);

        Assert.True(file.Inode.Writes.IsEmpty);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_truncation_within_a_chunk_needs_neither_space_nor_quota(bool hasQuota)
    {
        using EncryptedDrive drive = new(layout: ChunkedDrive.Coded, sizeBytes: 16 << 20);
        KeyedMount mount = drive.Owner;
        byte[] data = ChunkedDrive.Data(4 * MiB);
        FileHandle handle = mount.Save(drive.Top, "f", data);
        if (hasQuota)
        {
            drive.Raw.Succeed(Ops.SetAttr(handle, SetAttrMask.Uid, uid: 7));
            drive.Raw.Succeed(Ops.SetQuota(FileHandle.Root, QuotaKind.User, uid: 7, bytes: MiB, files: 0));
            drive.Drive.DoChores();
        }
        else
        {
            drive.Fill();
        }

        AttributeChange change = new(SetAttrMask.Size, 0, 0, 0, MiB + 100, 0, 0);
        mount.Ok(mount.Files.SetAttrAsync(hasQuota ? new(7, 7) : KeyedMount.Root, handle, change));

        Assert.True(data.AsSpan(0, MiB + 100).SequenceEqual(mount.Content(handle)));
        drive.AssertConsistent();
    }

    [Theory]
    [InlineData(4, 1UL << 50)]
    [InlineData(MiB, 2UL * MiB)]
    public void A_hole_may_end_beyond_the_file(int size, ulong length)
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        OpenFile file = mount.Timed.Open(mount.Save(drive.Top, "f", new string('x', size)));

        mount.Ok(mount.Files.AllocateAsync(file, 2, length, AllocateChange.Free, call: null));

        Assert.Equal("xx".PadRight(size, '\0'), mount.Text(drive.Top, "f"));
    }
}
