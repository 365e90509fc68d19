using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Fuse;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>The content of encrypted files, on one mount and on several.</summary>
public sealed class EncryptedContentTests
{
    private const int Block = EncryptedBlocks.PlainBytes, MiB = ChunkedDrive.MiB;

    public static TheoryData<bool, int, long> Drives => new()
    {
        { false, ChunkedDrive.Pages, TestDrive.SmallBytes },
        { true, ChunkedDrive.Coded, TestDrive.SmallBytes },
        { true, ChunkedDrive.Pages, 256 << 20 },
    };

    [Theory]
    [MemberData(nameof(Drives))]
    public void Random_changes_by_two_mounts_in_turn_match_a_model(bool delegates, int layout, long driveBytes)
    {
        for (int seed = 0; seed < TestSize.Of(3, 60); seed++)
        {
            using EncryptedDrive drive = new(delegates, layout, driveBytes, seed: seed);
            bool isSoft = seed % 3 == 2;
            KeyedMount[] mounts =
                [drive.Owner, drive.MountWithGrant(delegates && !isSoft, isSoft ? ChunkedDrive.Soft : null)];
            SimRandom random = new((ulong)seed);
            FileHandle handle = drive.Owner.Save(drive.Top, "f", "");
            List<byte> model = [];
            for (int turn = 0; turn < 12; turn++)
            {
                KeyedMount mount = random.Choose(mounts);
                drive.Drive.Idle(random.Choose(0, 0, 11));
                OpenFile file = mount.Timed.Open(handle,
                    random.Choose(OpenMode.ReadWrite, OpenMode.ReadWrite | OpenMode.WithContent));
                int scale = random.Choose(500, 5 * Block, 40 * Block, 5 * MiB / 2);
                for (int step = 0; step < (scale > MiB ? 6 : 30); step++)
                {
                    Step(mount, file, model, random, scale);
                }
                mount.Close(file);
                AssertSame([.. model], random.Choose(mounts).Content(handle));
            }
            Assert.All(mounts, mount => Assert.Equal(0, mount.Timed.Mutator.Mispredicted));
            drive.AssertConsistent();
        }
    }

    [Theory]
    [MemberData(nameof(Drives))]
    public void Two_mounts_that_write_into_the_same_blocks_lose_nothing(bool delegates, int layout, long driveBytes)
    {
        using EncryptedDrive drive = new(delegates, layout, driveBytes);
        KeyedMount[] mounts = [drive.Owner, drive.MountWithGrant(delegates)];
        byte[] model = ChunkedDrive.Data(layout == ChunkedDrive.Pages ? Block / 2 : 2 * MiB);
        FileHandle handle = drive.Owner.Save(drive.Top, "f", model);
        Array.Resize(ref model, Math.Max(model.Length, 3 * Block));
        OpenFile[] files = [.. mounts.Select(mount => mount.Timed.Open(handle))];
        SimRandom random = new(1);

        for (int record = 0; record < 3 * Block / 32; record++)
        {
            random.Fill(model.AsSpan(record * 32, 32));
            mounts[record % 2].Write(files[record % 2], record * 32, model.AsSpan(record * 32, 32));
            drive.Drive.Pass(TimeSpan.FromMilliseconds(random.Choose(0, 0, 3)));
        }
        mounts[0].Close(files[0]);
        mounts[1].Close(files[1]);

        Assert.All(mounts, mount => AssertSame(model, mount.Content(handle)));
    }

    [Theory]
    [MemberData(nameof(Drives))]
    public void Appends_of_two_mounts_stay_whole_and_in_order(bool delegates, int layout, long driveBytes)
    {
        using EncryptedDrive drive = new(delegates, layout, driveBytes);
        KeyedMount[] mounts = [drive.Owner, drive.MountWithGrant(delegates)];
        FileHandle handle = drive.Owner.Save(drive.Top, "log", "");
        OpenFile[] files = [.. mounts.Select(mount => mount.Timed.Open(handle, OpenMode.Write | OpenMode.Append))];
        SimRandom random = new(2);
        List<string>[] written = [[], []];

        for (int i = 0; i < 300; i++)
        {
            int writer = random.Below(2), length = random.Choose(10, 100, 3000, EncryptedBlocks.MaxAppendBytes - 1);
            written[writer].Add($"{writer} {i} ".PadRight(length, 'x'));
            mounts[writer].Write(files[writer], 0, KeyedMount.Bytes(written[writer][^1] + "\n"));
            drive.Drive.Pass(TimeSpan.FromMilliseconds(random.Choose(0, 3)));
        }
        mounts[0].Close(files[0]);
        mounts[1].Close(files[1]);

        string[] lines = drive.Owner.Text(drive.Top, "log").Split('\n')[..^1];
        Assert.Equal([.. written[0], .. written[1]], lines.OrderBy(line => line[0]));
    }

    [Theory]
    [InlineData(false, ChunkedDrive.Coded)]
    [InlineData(true, ChunkedDrive.Pages)]
    public void No_power_failure_leaves_a_block_that_cannot_be_decrypted(bool delegates, int layout)
    {
        using EncryptedDrive drive = new(delegates, layout);
        KeyedMount reader = drive.MountWithGrant(), writer = drive.Owner;
        FileHandle handle = writer.Save(drive.Top, "f", "");
        writer.Ok(writer.Files.SyncFsAsync());
        SimRandom random = new(3);

        for (int round = 0; round < TestSize.Of(12, 200); round++)
        {
            drive.Drive.Idle(11);
            OpenFile file = writer.Timed.Open(handle);
            for (int step = random.Between(1, 12); step > 0; step--)
            {
                int scale = random.Choose(Block, 5 * Block, MiB);
                bool truncates = random.PerMille(200);
                ulong offset = (ulong)random.Below(scale);
                // Neither call is awaited, so that the power fails while some are in flight.
                if (truncates)
                {
                    AttributeChange change = new(SetAttrMask.Size, 0, 0, 0, offset, 0, 0);
                    _ = writer.Files.SetAttrAsync(KeyedMount.Root, handle, change).IsCompleted;
                }
                else
                {
                    byte[] data = ChunkedDrive.Data(random.Between(1, scale));
                    _ = writer.Files.WriteAsync(file, offset, data, keepSetId: false).IsCompleted;
                }
                drive.Drive.Pass(TimeSpan.FromMilliseconds(random.Below(3)));
                if (random.PerMille(150))
                {
                    // Another client's fsync makes some of the operations durable.
                    drive.Drive.Execute(drive.Raw, Ops.On(FileOp.Fsync, FileHandle.Root), readOnly: false,
                        durable: true);
                }
            }
            drive.Drive.LosePower();
            _ = writer.Timed.Fsync(file);
            writer.Files.Release(file);

            drive.Drive.Idle(0.2);
            AssertSame(reader.Content(handle), writer.Content(handle));
        }
    }

    [Fact]
    public void A_large_file_goes_into_chunks_and_takes_under_one_percent_more()
    {
        using EncryptedDrive drive = new(layout: ChunkedDrive.Coded);
        byte[] data = ChunkedDrive.Data(8 * MiB);
        OpenFile file = drive.Owner.Timed.Create("f", drive.Top);
        foreach ((int i, byte[] part) in data.Chunk(MiB).Index())
        {
            drive.Owner.Write(file, i * MiB, part);
            drive.Drive.Idle(0.02);
        }
        drive.Owner.Close(file);

        Assert.InRange(drive.Drive.Own.Log.Count(op => op == FileOp.Attach), 8, 9);
        Assert.Equal(1, drive.Drive.Own.Log.Count(op => op == FileOp.WriteBlocks));
        Assert.InRange(drive.Stored(file.Handle).Blocks512 * 512.0 / data.Length, 1, 1.01);
        AssertSame(data, drive.MountWithGrant().Content(file.Handle));
    }

    [Fact]
    public void Under_a_delegation_small_files_are_written_and_extended_without_a_round_trip()
    {
        using EncryptedDrive drive = new(delegates: true);
        KeyedMount mount = drive.Owner;
        mount.Timed.WarmUp();
        FileHandle directory = mount.Mkdir(drive.Top, "d");
        drive.Drive.Idle(0.05);
        drive.Drive.Own.Log.Clear();

        FileHandle handle = mount.Save(directory, "f", new string('a', 10_000));
        OpenFile appended = mount.Timed.Open(handle, OpenMode.Write | OpenMode.Append);
        mount.Write(appended, 0, "b"u8);
        mount.Close(appended);
        OpenFile patched = mount.Timed.Open(handle);
        mount.Write(patched, Block - 1, "cc"u8);
        mount.Close(patched);
        string text = mount.Text(directory, "f");
        Assert.Empty(drive.Drive.Own.Log);

        drive.Drive.Idle(0.05);
        Assert.Equal(new string('a', Block - 1) + "cc" + new string('a', 10_000 - Block - 1) + "b", text);
        Assert.Equal(0, mount.Timed.Mutator.Mispredicted);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Holes_are_exactly_the_pages_that_no_stored_block_touches(int seed)
    {
        const int Page = 4096, Blocks = 150;
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        OpenFile file = mount.Timed.Create("f", drive.Top);
        Random random = new(seed);
        int size = (Blocks * Block) + random.Next(2 * Page);
        bool[] isData = new bool[(size + Page - 1) / Page];
        mount.Truncate(file.Handle, size);
        for (int block = random.Next(3); block < Blocks; block += random.Next(1, 6))
        {
            mount.Write(file, block * Block, Enumerable.Repeat((byte)1, Block).ToArray());
            isData[block * Block / Page] = true;
            isData[(((block + 1) * Block) - 1) / Page] = true;
        }

        Outcome<ulong> Seek(int offset, SeekTarget target) =>
            drive.Drive.Wait(mount.Files.SeekAsync(file, (ulong)offset, target, call: null));

        for (int offset = 0; offset < size; offset += Page / 4)
        {
            int data = Array.IndexOf(isData, true, offset / Page), hole = Array.IndexOf(isData, false, offset / Page);
            Outcome<ulong> nextData = data < 0 ? Errno.ENXIO : (ulong)Math.Max(offset, data * Page);
            Assert.Equal(nextData, Seek(offset, SeekTarget.Data));
            Assert.Equal((ulong)(hole < 0 ? size : Math.Max(offset, hole * Page)), Seek(offset, SeekTarget.Hole).Value);
        }
        Assert.Equal(Errno.ENXIO, Seek(size, SeekTarget.Data).Error);
        Assert.Equal(Errno.ENXIO, Seek(size, SeekTarget.Hole).Error);
    }

    [Fact]
    public void Holes_take_no_space_and_are_found()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        OpenFile file = mount.Timed.Create("f", drive.Top);
        const long Far = 1L << 40;
        mount.Write(file, Far, "far"u8);
        mount.Truncate(file.Handle, 2 * Far);

        ulong data = mount.Ok(mount.Files.SeekAsync(file, 7, SeekTarget.Data, call: null));
        Assert.Equal((ulong)(Far / Block * Block / 4096 * 4096), data);
        Assert.Equal((ulong)Far + 4096, mount.Ok(mount.Files.SeekAsync(file, Far, SeekTarget.Hole, call: null)));
        Assert.Equal(7UL, mount.Ok(mount.Files.SeekAsync(file, 7, SeekTarget.Hole, call: null)));
        Assert.Equal("\0far\0"u8, mount.TryRead(file, Far - 1, 5).Value);
        Assert.InRange(drive.Stored(file.Handle).Blocks512, 8UL, 40UL);
    }

    [Fact]
    public void An_altered_or_moved_block_gives_EIO_and_the_others_stay_readable()
    {
        using EncryptedDrive drive = new();
        byte[] data = ChunkedDrive.Data(4 * Block);
        FileHandle handle = drive.Owner.Save(drive.Top, "f", data), other = drive.Owner.Save(drive.Top, "g", data);
        byte[] altered = drive.StoredBlock(handle, 0);
        altered[100] ^= 1;
        drive.ReplaceBlock(handle, 0, altered);
        drive.ReplaceBlock(handle, 1, drive.StoredBlock(handle, 3));
        drive.ReplaceBlock(handle, 2, drive.StoredBlock(other, 2));

        OpenFile file = drive.Owner.Timed.Open(handle);
        Assert.Equal([Errno.EIO, Errno.EIO, Errno.EIO, Errno.Ok],
            Enumerable.Range(0, 4).Select(i => drive.Owner.TryRead(file, i * Block, Block).Error));
        drive.Owner.Write(file, 1, "x"u8);
        Assert.Equal(Errno.EIO, drive.Owner.Timed.Flush(file));
    }

    [Fact]
    public void A_file_that_is_write_only_or_append_only_takes_appends()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        FileHandle handle = mount.Save(drive.Top, "log", "one ");
        drive.Raw.Succeed(Ops.SetAttr(handle, SetAttrMask.Mode, mode: 0b110_010_010));
        mount.Ok(mount.Files.ProtectAsync(KeyedMount.Root, handle, AttributeFlags.IsAppendOnly));

        OpenFile file = mount.Ok(mount.Files.OpenAsync(new Caller(7, 7), handle, OpenMode.Write | OpenMode.Append));
        mount.Write(file, 0, "two"u8);
        mount.Close(file);

        Assert.Equal("one two", mount.Text(drive.Top, "log"));
        Assert.Equal(Errno.EPERM, drive.Drive.Wait(mount.Files.SetAttrAsync(KeyedMount.Root, handle,
            new AttributeChange(SetAttrMask.Size, 0, 0, 0, 1, 0, 0))).Error);
    }

    private static void AssertSame(byte[] expected, byte[] actual) =>
        Assert.Equal((expected.Length, expected.Length), (actual.Length, expected.AsSpan().CommonPrefixLength(actual)));

    private static void Step(KeyedMount mount, OpenFile file, List<byte> model, SimRandom random, int scale)
    {
        int offset = random.Choose(random.Below(scale), random.Below(scale) / Block * Block,
            Math.Min(model.Count, scale));
        int length = random.Choose(1, Block, random.Between(1, 300), random.Between(1, scale));
        byte[] data = new byte[length];
        switch (random.Below(10))
        {
            case 0:
                mount.Truncate(file.Handle, offset);
                Resize(model, offset);
                break;
            case 1:
                mount.Ok(mount.Files.AllocateAsync(file, (ulong)offset, (ulong)length, AllocateChange.Free,
                    call: null));
                Put(model, offset, data.AsSpan(0, Math.Clamp(model.Count - offset, 0, length)));
                break;
            case 2:
                mount.Ok(mount.Files.AllocateAsync(file, (ulong)offset, (ulong)length, AllocateChange.Extend,
                    call: null));
                Resize(model, Math.Max(model.Count, offset + length));
                break;
            case 3 or 4:
                AssertSame([.. model.Skip(offset).Take(length)], mount.TryRead(file, offset, length).Value);
                break;
            case 5:
                OpenFile appending = mount.Timed.Open(file.Handle, OpenMode.Write | OpenMode.Append);
                random.Fill(data);
                mount.Write(appending, 0, data.AsSpan(0, Math.Min(length, 100_000)));
                mount.Files.Release(appending);
                model.AddRange(data.AsSpan(0, Math.Min(length, 100_000)));
                break;
            default:
                random.Fill(data);
                mount.Write(file, offset, data);
                Put(model, offset, data);
                break;
        }
    }

    private static void Resize(List<byte> model, int length)
    {
        model.AddRange(new byte[Math.Max(0, length - model.Count)]);
        model.RemoveRange(length, model.Count - length);
    }

    private static void Put(List<byte> model, int offset, ReadOnlySpan<byte> data)
    {
        if (!data.IsEmpty)
        {
            Resize(model, Math.Max(model.Count, offset + data.Length));
            data.CopyTo(System.Runtime.InteropServices.CollectionsMarshal.AsSpan(model)[offset..]);
        }
    }
}
