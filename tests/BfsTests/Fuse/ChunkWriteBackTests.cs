using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.ChunkedDrive;

namespace BfsTests.Fuse;

/// <summary>Which writes become chunks, and that no data is lost when they cannot.</summary>
public sealed class ChunkWriteBackTests
{
    private static readonly TimeSpan s_step = TimeSpan.FromMilliseconds(1);

    [Theory]
    [InlineData(4096, 0, true, false)]
    [InlineData(4096, 1, false, true)]
    [InlineData(4096, 3, true, true)]
    [InlineData(10_240, 0, true, true)]
    [InlineData(10_240, 10, false, false)]
    [InlineData(128 * KiB, 0, false, false)]
    [InlineData(128 * KiB, 100, true, false)]
    [InlineData(MiB, 0, true, true)]
    [InlineData(MiB, 500, false, false)]
    public void Sequential_writes_become_chunks_from_the_second_window_on(int each, int pauseMillis, bool bulk,
        bool delegates)
    {
        using ChunkedDrive chunked = new(delegates ? Copies : Coded, delegates);
        chunked.Drive.CarriesBulk = bulk;
        OpenFile file = chunked.Writer.Create("file");
        byte[] data = Data((3 * MiB) + 100_001);
        for (int at = 0; at < data.Length; at += each)
        {
            chunked.Write(file, at, data.AsSpan(at, Math.Min(each, data.Length - at)));
            for (int i = 0; i < pauseMillis; i++)
            {
                chunked.Drive.Pass(s_step);
            }
        }
        Assert.Equal((Errno.Ok, 0), (chunked.Writer.Fsync(file), chunked.Writer.Mutator.Mispredicted));
        Assert.Equal([MiB, MiB, 100_001], chunked.ChunksOf(file).Skip(1));
        chunked.AssertStored(file, data);
    }

    [Theory]
    [InlineData(400 * KiB, new[] { 0 })]
    [InlineData((600 * KiB) + 1, new[] { (600 * KiB) + 1 })]
    [InlineData(MiB + 1000, new[] { MiB, 0 })]
    [InlineData(MiB + (64 * KiB), new[] { MiB, 64 * KiB })]
    public void Small_files_and_short_tails_stay_in_pages(int bytes, int[] chunks)
    {
        using ChunkedDrive chunked = new();
        OpenFile file = chunked.Save("file", Data(bytes));
        chunked.AssertChunks(file, chunks);
        chunked.AssertStored(file, Data(bytes));
    }

    [Fact]
    public void A_window_that_is_not_filled_reaches_the_replicas_after_two_seconds()
    {
        using ChunkedDrive chunked = new();
        OpenFile file = chunked.Writer.Create("file");
        chunked.Write(file, 0, Data(MiB + (100 * KiB)));
        chunked.Drive.Idle(1.5);
        Assert.Equal(100 * KiB, chunked.Writer.Stack.DirtyBytes);
        chunked.Drive.Idle(0.7);
        chunked.AssertChunks(file, MiB, 100 * KiB);
    }

    [Fact]
    public void Windows_that_are_not_full_do_not_block_their_writers()
    {
        using ChunkedDrive chunked = new(Copies);
        chunked.Save("first", Data(MiB));
        OpenFile[] files = [.. Enumerable.Range(0, 17).Select(i => chunked.Writer.Create($"file{i}"))];
        byte[] data = Data(1000 * KiB);
        long start = chunked.Drive.NowMicros();
        Array.ForEach(files, file => chunked.Write(file, 0, data));
        Assert.InRange(chunked.Drive.NowMicros() - start, 1, 100_000);
    }

    [Fact]
    public void Syncs_of_another_file_leave_a_large_file_its_chunks()
    {
        using ChunkedDrive chunked = new();
        (TestDrive drive, TimedMount mount) = (chunked.Drive, chunked.Writer);
        (OpenFile large, OpenFile small) = (mount.Create("large"), mount.Create("small"));
        byte[] data = Data(5 * MiB);
        chunked.Write(large, 0, data.AsSpan(0, MiB));
        (Task<Errno> written, Task<Errno> synced) = (Task.FromResult(Errno.Ok), Task.FromResult(Errno.Ok));
        int syncs = 0;
        for (int at = MiB, millis = 0, syncMillis = 0; at < data.Length; millis++, drive.Pass(s_step))
        {
            if (written.IsCompleted && millis % 8 == 0)
            {
                written = mount.Files.WriteAsync(large, (ulong)at, data.AsSpan(at, 128 * KiB), false).AsTask();
                at += 128 * KiB;
            }
            if (synced.IsCompleted)
            {
                synced = WriteAndSyncAsync();
                (syncs, syncMillis) = (syncs + 1, millis);
            }
            Assert.InRange(millis - syncMillis, 0, 150);
        }
        Assert.Equal(Errno.Ok, mount.Fsync(large));
        Assert.InRange(syncs, 3, 1000);
        chunked.AssertChunks(large, MiB, MiB, MiB, MiB, MiB);
        chunked.AssertStored(large, data);

        async Task<Errno> WriteAndSyncAsync()
        {
            await mount.Files.WriteAsync(small, 0, Data(4096), keepSetId: false);
            return await mount.Files.FsyncAsync(small);
        }
    }

    [Fact]
    public void A_sync_soon_makes_the_window_of_an_idle_writer_durable()
    {
        using ChunkedDrive chunked = new();
        (OpenFile large, OpenFile small) = (chunked.Writer.Create("large"), chunked.Writer.Create("small"));
        byte[] data = Data(MiB + (100 * KiB));
        chunked.Write(large, 0, data);
        chunked.Drive.Idle(0.2);
        long start = chunked.Drive.NowMicros();
        Assert.Equal(Errno.Ok, chunked.Writer.Fsync(small));
        Assert.InRange(chunked.Drive.NowMicros() - start, 0, 40_000);
        chunked.Drive.LosePower();
        chunked.AssertStored(large, data);
    }

    [Fact]
    public void A_short_run_within_a_file_is_not_uploaded()
    {
        using ChunkedDrive chunked = new();
        byte[] data = Data(2 * MiB);
        OpenFile file = chunked.Save("file", data);
        int stores = chunked.Stores.Stores;
        data.AsSpan(MiB, 128 * KiB).Fill(7);
        chunked.Write(file, MiB, data.AsSpan(MiB, 128 * KiB));
        Assert.Equal((Errno.Ok, stores), (chunked.Writer.Fsync(file), chunked.Stores.Stores));
        chunked.AssertStored(file, data);
    }

    [Fact]
    public void A_drive_without_chunks_gets_the_data_in_pages()
    {
        using ChunkedDrive chunked = new(Pages);
        byte[] data = Data((3 * MiB) + 5);
        OpenFile file = chunked.Save("file", data);
        Assert.Equal((0, 1), (chunked.Stores.Stores, chunked.Drive.Own.Log.Count(op => op == FileOp.Reserve)));
        chunked.AssertStored(file, data);
    }

    [Theory]
    [InlineData("two replicas are silent")]
    [InlineData("the reservations expire")]
    [InlineData("the layout changes")]
    [InlineData("an Attach lacks space")]
    public void A_chunk_that_fails_goes_to_pages_and_later_ones_do_not(string fault)
    {
        using ChunkedDrive chunked = new();
        TestDrive drive = chunked.Drive;
        byte[] data = Data(6 * MiB);
        OpenFile file = chunked.Save("file", data[..(4 * MiB)]);
        switch (fault)
        {
            case "two replicas are silent":
                chunked.Stores.Silent = 2;
                break;
            case "the reservations expire":
                drive.MoveClock(TimeSpan.FromMinutes(3));
                drive.Execute(from: null, [], readOnly: false);
                break;
            case "the layout changes":
                drive.DataFragments = Copies;
                break;
            default:
                drive.Own.FailNext(FileOp.Attach, Errno.ENOSPC);
                break;
        }
        chunked.Write(file, 4 * MiB, data.AsSpan(4 * MiB, MiB));
        Assert.Equal(Errno.Ok, chunked.Writer.Fsync(file));
        chunked.Stores.Silent = 0;
        drive.Idle(3.1);
        chunked.Write(file, 5 * MiB, data.AsSpan(5 * MiB));
        Assert.Equal(Errno.Ok, chunked.Writer.Fsync(file));
        chunked.AssertChunks(file, MiB, MiB, MiB, MiB, 0, MiB);
        chunked.AssertStored(file, data);
    }

    [Fact]
    public void Pages_use_up_what_a_quota_leaves_after_the_last_chunk()
    {
        using ChunkedDrive chunked = new();
        TimedMount mount = chunked.Writer;
        FileHandle home = mount.Mkdir("home");
        chunked.Drive.Own.Succeed(Ops.SetQuota(home, QuotaKind.Directory, 0, bytes: 2560 * KiB, files: 0));
        chunked.Drive.DoChores();
        OpenFile file = mount.Create("file", home);
        byte[] data = Data(3 * MiB);
        chunked.Write(file, 0, data);
        Assert.Equal(Errno.EDQUOT, mount.Flush(file));
        chunked.AssertChunks(file, MiB, MiB, 0);
        Assert.True(data.AsSpan().StartsWith(chunked.Read(mount, file, 0, 2432 * KiB)));
    }

    [Fact]
    public void Masks_use_up_the_quota_that_predictions_rely_on()
    {
        const int Windows = 24, Unit = ChunkWire.UnitBytes;
        using ChunkedDrive chunked = new(delegates: true);
        TimedMount mount = chunked.Writer;
        FileHandle home = mount.Mkdir("home");
        chunked.Drive.Idle(10);
        chunked.Drive.Own.Succeed(
            Ops.SetQuota(home, QuotaKind.Directory, 0, bytes: (Windows * MiB) + (6600 * KiB), files: 0));
        chunked.Drive.DoChores();
        OpenFile file = mount.Create("file", home);
        chunked.Write(file, 0, Data(Windows * MiB));
        Assert.Equal(Errno.Ok, mount.Fsync(file));
        int saved = 0;
        while (saved < 8)
        {
            Assert.Equal(Errno.Ok, SaveSmall());
        }
        for (int window = 0; window < Windows; window++)
        {
            for (int at = 0; at < MiB; at += Unit)
            {
                chunked.Write(file, (window * MiB) + at, Data(512));
            }
            Assert.Equal(Errno.Ok, mount.Flush(file));
        }
        while (SaveSmall() == Errno.Ok)
        {
            Assert.InRange(saved, 0, 500);
        }
        chunked.Drive.Idle(10);
        Assert.Equal(0, mount.Mutator.Mispredicted);

        Errno SaveSmall()
        {
            OpenFile small = mount.Create($"small{saved++}", home);
            Errno written = chunked.Drive.Wait(mount.Files.WriteAsync(small, 0, Data(16 * KiB), keepSetId: false));
            return written == Errno.Ok ? mount.Flush(small) : written;
        }
    }

    [Fact]
    public void Uploads_in_flight_give_up_together()
    {
        using ChunkedDrive chunked = new();
        chunked.Save("first", Data(12 * MiB));
        chunked.Stores.Silent = 2;
        long start = chunked.Drive.NowMicros();
        byte[] data = Data(12 * MiB, seed: 1);
        chunked.AssertStored(chunked.Save("second", data), data);
        Assert.InRange(chunked.Drive.NowMicros() - start, 0, 20_000_000);
    }

    [Fact]
    public void A_soft_mount_waits_for_one_timeout_of_the_upload_and_one_of_the_pages()
    {
        using ChunkedDrive chunked = new(adjust: Soft);
        OpenFile file = chunked.Writer.Create("file");
        chunked.Stores.Silent = 4;
        chunked.Drive.Own.FailNext(FileOp.Write, Errno.EIO);
        List<long> sent = [];
        chunked.Drive.Own.Sending = operation =>
            sent.AddRange(operation.Span[0] == (byte)FileOp.Write ? [chunked.Drive.NowMicros()] : []);
        long start = chunked.Drive.NowMicros();
        chunked.Write(file, 0, Data(MiB));
        Assert.Equal(Errno.EIO, chunked.Writer.Flush(file));
        Assert.InRange(chunked.Drive.NowMicros() - start, 500_000, 600_000);
        // All were sent before the first reply, so they would time out together.
        Assert.InRange(sent[^1] - sent[0], 0, 999);
    }

    [Fact]
    public void A_chunk_under_a_lock_that_another_mount_has_taken_is_refused()
    {
        using ChunkedDrive chunked = new();
        (TestDrive drive, TimedMount mount) = (chunked.Drive, chunked.Writer);
        OpenFile file = chunked.Save("file", Data(MiB));
        Assert.Equal((Errno.Ok, Errno.Ok), (mount.Lock(file), mount.Fsync(file)));
        drive.Own.IsCutOff = true;
        int stores = chunked.Stores.Stores;
        chunked.Write(file, 0, Data(MiB, seed: 1));
        TimedMount other = chunked.Mount();
        OpenFile taken = other.Open(file.Handle);
        for (int i = 0; other.Lock(taken) != Errno.Ok; i++)
        {
            Assert.InRange(i, 0, 200);
            drive.Idle(1);
        }
        drive.Own.Reconnect();
        Assert.Equal((Errno.EIO, stores + 4), (mount.Fsync(file), chunked.Stores.Stores));
        chunked.AssertStored(file, Data(MiB));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(4)]
    public void A_chunk_that_extends_its_file_still_arrives_after_a_conflict(int staySilent)
    {
        using ChunkedDrive chunked = new(delegates: true);
        (TestDrive drive, TimedMount mount) = (chunked.Drive, chunked.Writer);
        byte[] data = Data((2 * MiB) + 1000);
        OpenFile file = chunked.Save("file", data[..MiB]);
        chunked.Stores.Silent = 4;
        chunked.Write(file, MiB, data.AsSpan(MiB));
        ValueTask<Errno> closing = mount.Files.FlushAsync(file);
        drive.Idle(0.05);
        mount.Find("taken");
        drive.Own.IsCutOff = true;
        mount.Mkdir("taken");
        chunked.Mount().Mkdir("taken");
        drive.Own.Reconnect();
        drive.Idle(0.1);
        Assert.Single(mount.Conflicts);
        chunked.Stores.Silent = staySilent;
        Assert.Equal(Errno.Ok, drive.Wait(closing));
        chunked.Stores.Silent = 0;
        chunked.AssertStored(file, data);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Chunks_survive_a_power_failure_without_a_sync(bool delegates)
    {
        using ChunkedDrive chunked = new(Coded, delegates);
        OpenFile file = chunked.Save("file", []);
        chunked.Write(file, 0, Data(2 * MiB));
        Assert.Equal(Errno.Ok, chunked.Writer.Flush(file));
        chunked.Drive.LosePower();
        chunked.Write(file, 2 * MiB, Data(MiB, seed: 1));
        Assert.Equal(Errno.Ok, chunked.Writer.Flush(file));
        chunked.Drive.LosePower();
        chunked.AssertStored(file, [.. Data(2 * MiB), .. Data(MiB, seed: 1)]);
    }
}
