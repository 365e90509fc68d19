using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>Bulk writes, and writes that are the durable request, against the real file service.</summary>
public sealed class BulkWriteBackTests : IDisposable
{
    private const int MiB = 1 << 20;

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true, CarriesBulk = true };
    private TimedMount _mount = null!;

    private int[] BulkData =>
        [.. _drive.Own.Writes.Select(write => write.Length).Where(bytes => bytes > Limits.MaxOperationBytes)];

    public void Dispose() => _drive.Dispose();

    private OpenFile Start(bool delegates)
    {
        _mount = new TimedMount(_drive, delegates);
        _mount.WarmUp();
        return _mount.Create("file");
    }

    private static byte[] Data(int bytes, int seed = 0)
    {
        byte[] data = new byte[bytes];
        new Random(seed).NextBytes(data);
        return data;
    }

    private void Write(OpenFile file, int offset, ReadOnlySpan<byte> data, bool appends = false) => Assert.Equal(
        Errno.Ok, _drive.Wait(_mount.Files.WriteAsync(file, (ulong)offset, data, keepSetId: false, appends)));

    private void AssertStored(OpenFile file, ReadOnlySpan<byte> expected)
    {
        TimedMount other = new(_drive, delegates: false);
        byte[] read = new byte[expected.Length + 1];
        int count = _drive.Wait(other.Files.ReadAsync(other.Open(file.Handle, OpenMode.Read), 0, read, null)).Value;
        Assert.True(expected.SequenceEqual(read.AsSpan(0, count)));
    }

    [Theory]
    [InlineData(false, 4096)]
    [InlineData(false, 100_001)]
    [InlineData(true, 128 << 10)]
    [InlineData(true, MiB)]
    public void Sequential_data_goes_in_whole_blocks_of_bulk_writes(bool delegates, int each)
    {
        OpenFile file = Start(delegates);
        byte[] data = Data((6 * MiB) + 5);
        for (int at = 0; at < data.Length; at += each)
        {
            Write(file, at, data.AsSpan(at, Math.Min(each, data.Length - at)));
        }
        Assert.Equal(Errno.Ok, _mount.Fsync(file));
        Assert.InRange(BulkData.Sum(), data.Length - (256 << 10), data.Length);
        Assert.InRange(BulkData.Length, 6, 8);
        Assert.All(BulkData, bytes => Assert.Equal(0, bytes % 4096));
        Assert.Equal(0, _mount.Mutator.Mispredicted);
        AssertStored(file, data);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Overlapping_writes_keep_their_order_while_bulk_requests_come_and_go(bool delegates)
    {
        OpenFile[] files = [Start(delegates), _mount.Create("second")];
        byte[][] expected = [Data(3 * MiB), Data(3 * MiB)];
        Array.ForEach(files, file => Write(file, 0, expected[0]));
        Random random = new(1);
        for (int round = 0; round < 20; round++)
        {
            // Operations in flight then execute in reverse order.
            _drive[0].IsCutOff = true;
            for (int i = 0; i < 8; i++)
            {
                byte[] data = Data(random.Next(1, random.Next(3) == 0 ? 5000 : MiB), random.Next());
                (int which, int offset) = (random.Next(2), random.Next(2 * MiB));
                _drive.CarriesBulk = random.Next(4) > 0;
                Write(files[which], offset, data);
                data.CopyTo(expected[which], offset);
            }
            _drive[0].Reconnect();
            Assert.Equal(Errno.Ok, _mount.Flush(files[round % 2]));
            _drive.Idle(0.05);
        }
        Assert.Equal((Errno.Ok, 0), (_mount.Fsync(files[0]), _mount.Mutator.Mispredicted));
        Assert.InRange(BulkData.Length, 20, 200);
        AssertStored(files[0], expected[0]);
        AssertStored(files[1], expected[1]);
    }

    [Fact]
    public void Queued_data_gets_through_when_bulk_requests_end()
    {
        OpenFile file = Start(delegates: false);
        byte[] data = Data(10 * MiB);
        ValueTask<Errno> written = _mount.Files.WriteAsync(file, 0, data, keepSetId: false);
        _drive.CarriesBulk = false;
        Assert.Equal(Errno.Ok, _drive.Wait(written));
        Assert.Equal((Errno.Ok, BulkLimits.MaxInFlight), (_mount.Flush(file), BulkData.Length));
        AssertStored(file, data);
    }

    [Fact]
    public void A_file_with_a_backlog_blocks_its_own_writer_only()
    {
        OpenFile[] files = [Start(delegates: false), _mount.Create("second")];
        byte[] data = Data(12 * MiB);
        _drive[0].IsCutOff = true;
        int end = 0;
        Task<Errno> last;
        do
        {
            last = _mount.Files.WriteAsync(files[0], (ulong)end, data.AsSpan(end, MiB), keepSetId: false).AsTask();
            end += MiB;
        }
        while (last.IsCompleted && end < data.Length);
        // What another file's fsync would wait for.
        Assert.InRange(end / MiB, BulkLimits.MaxInFlight + 2, BulkLimits.MaxInFlight + 3);
        Assert.True(_mount.Files.WriteAsync(files[1], 0, data.AsSpan(0, MiB), keepSetId: false).AsTask().IsCompleted);

        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, Errno.Ok), (_drive.Wait(new ValueTask<Errno>(last)), _mount.Flush(files[0])));
        AssertStored(files[0], data.AsSpan(0, end));
    }

    [Fact]
    public void Appends_have_a_backlog_too()
    {
        OpenFile log = Start(delegates: false);
        log = _mount.Open(log.Handle, OpenMode.Write | OpenMode.Append);
        byte[] data = Data(12 * MiB);
        _drive[0].IsCutOff = true;
        int end = 0;
        Task<Errno> last;
        do
        {
            last = _mount.Files.WriteAsync(log, (ulong)end, data.AsSpan(end, MiB), keepSetId: false, appends: true)
                .AsTask();
            end += MiB;
        }
        while (last.IsCompleted && end < data.Length);
        // Only one is in flight.
        Assert.InRange(end / MiB, 3, 4);

        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, Errno.Ok), (_drive.Wait(new ValueTask<Errno>(last)), _mount.Flush(log)));
        AssertStored(log, data.AsSpan(0, end));
    }

    [Fact]
    public void Appends_go_in_bulk_too()
    {
        OpenFile file = Start(delegates: false);
        OpenFile log = _mount.Open(file.Handle, OpenMode.Write | OpenMode.Append);
        byte[] data = Data(3 * MiB);
        for (int at = 0; at < data.Length; at += MiB)
        {
            Write(log, at, data.AsSpan(at, MiB), appends: true);
        }
        Assert.Equal(Errno.Ok, _mount.Flush(log));
        Assert.InRange(BulkData.Sum(), data.Length - FileLimits.MaxTransferBytes, data.Length);
        AssertStored(file, data);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3 * MiB)]
    public void Bulk_writes_that_wait_for_a_dead_holder_delay_no_return_of_a_locked_file(int mappedBytes)
    {
        using PartialHolders holders = new();
        (TestDrive drive, TimedMount writer) = (holders.Drive, holders.Mounts[0]);
        drive.CarriesBulk = true;
        OpenFile foreign = writer.Open(writer.Find("warm0", holders.Homes[1]).Value.Handle);
        drive.Idle(3);
        for (int i = 0; i < 8; i++)
        {
            holders.Fill(1, "warm", 8);
            drive.Idle(0.1);
        }
        holders.Fill(0, "more", 8);
        OpenFile locked = writer.Create("locked", holders.Homes[0]);
        Assert.Equal(Errno.Ok, writer.Lock(locked));
        drive[1].IsCutOff = true;

        foreach ((OpenFile file, int bytes) in new[] { (foreign, 5 * MiB), (locked, MiB) })
        {
            Assert.Equal(Errno.Ok, drive.Wait(writer.Files.WriteAsync(file, 0, Data(bytes), keepSetId: false)));
        }
        drive.Idle(0.05);
        Assert.False(foreign.Inode.Writes.IsEmpty, "it is not held");
        // The return first has the kernel write the pages that were dirtied through a mapping.
        locked.Inode.DeferWriteBack();
        EventPump.Serve(writer.Files.Events.PageWriteBacks,
            async _ => await writer.Files.WriteAsync(locked, MiB, Data(mappedBytes), keepSetId: false));
        long start = drive.ClockNanos;

        Assert.Equal((ulong)(MiB + mappedBytes), holders.Mounts[2].Stat(locked.Handle).SizeBytes);
        Assert.InRange(drive.ClockNanos - start, 0, 200_000_000);
        Assert.Equal((Errno.Ok, Errno.Ok), (writer.Flush(foreign), writer.Flush(locked)));
    }

    [Theory]
    [InlineData(4096)]
    [InlineData(3 * MiB)]
    public void Writes_under_a_lock_that_another_mount_has_taken_are_refused(int bytes)
    {
        OpenFile file = Start(delegates: false);
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Lock(file), _mount.Fsync(file)));
        _drive[0].IsCutOff = true;
        Write(file, 0, Data(bytes));
        ValueTask<Errno> synced = _mount.Files.FsyncAsync(file);
        TimedMount other = new(_drive, delegates: false);
        OpenFile taken = other.Open(file.Handle);
        for (int i = 0; other.Lock(taken) != Errno.Ok; i++)
        {
            Assert.InRange(i, 0, 200);
            _drive.Idle(1);
        }
        _drive[0].Reconnect();
        Assert.Equal((Errno.EIO, 0ul), (_drive.Wait(synced), other.Stat(file.Handle).SizeBytes));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Bulk_writes_survive_a_power_failure(bool delegates)
    {
        OpenFile file = Start(delegates);
        Assert.Equal(Errno.Ok, _mount.Fsync(file));
        Write(file, 0, Data(2 * MiB));
        _drive.Idle(0.05);
        _drive.LosePower();
        Write(file, 2 * MiB, Data(4096));
        Assert.Equal(Errno.Ok, _mount.Fsync(file));
        AssertStored(file, [.. Data(2 * MiB), .. Data(4096)]);
    }

    [Fact]
    public void Bulk_writes_fill_the_drive()
    {
        OpenFile file = Start(delegates: false);
        byte[] data = Data(MiB);
        int offset = 0;
        for (; _mount.Flush(file) == Errno.Ok; offset += MiB)
        {
            Write(file, offset, data);
        }
        // Less than a piece is left.
        Write(file, offset, data.AsSpan(0, 2 * FileLimits.MaxTransferBytes));
        Assert.Equal(Errno.ENOSPC, _mount.Flush(file));
        Assert.InRange(_mount.Stat(file.Handle).SizeBytes, (ulong)(offset - MiB + 1), (ulong)(offset + MiB));
    }

    [Theory]
    [InlineData(false, 4096)]
    [InlineData(true, 4096)]
    [InlineData(true, 100)]
    public void A_small_overwrite_with_fsync_is_one_operation_and_survives_a_power_failure(bool delegates, int bytes)
    {
        OpenFile file = Start(delegates);
        byte[] data = Data(3 * MiB);
        Write(file, 0, data);
        Assert.Equal(Errno.Ok, _mount.Fsync(file));
        int before = _drive[0].Log.Count;
        data.AsSpan(8192, bytes).Clear();
        Write(file, 8192, new byte[bytes]);
        Assert.Equal((Errno.Ok, before + 1), (_mount.Fsync(file), _drive[0].Log.Count));
        // The drive is clean, so sync(2) does not wait for the replicas.
        Assert.Equal((Errno.Ok, before + 1), (_drive.Wait(_mount.Files.SyncFsAsync()), _drive[0].Log.Count));
        _mount.Mkdir("unsynced");
        _drive.Idle(0.05);
        _drive.LosePower();
        Assert.Equal(Errno.Ok, _mount.Fsync(file));
        AssertStored(file, data);
    }
}
