using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Encrypted;
using static BfsTests.Fuse.ChunkedDrive;

namespace BfsTests.Fuse;

/// <summary>A file that is written in order is a prefix of itself at the replicas, after every operation.</summary>
public sealed class WriteOrderTests
{
    private const int Seeds = 6;

    private static readonly TimeSpan s_step = TimeSpan.FromMilliseconds(1);

    [Theory]
    [InlineData(Coded)]
    [InlineData(Pages)]
    public void A_file_is_a_prefix_of_itself_in_whatever_order_its_operations_arrive(int layout) =>
        Snfsd.FuzzSeeds.Run(TestSize.Of(Seeds, longRun: 200), seed =>
        {
            SimRandom random = new(seed);
            using ChunkedDrive chunked = new(layout, delegates: seed % 2 == 0);
            chunked.Stores.Delay = () => TimeSpan.FromMilliseconds(random.Choose(0, 0, 1, 30));
            byte[] data = Data(random.Between(3 * MiB, 5 * MiB), (int)seed);
            OpenFile file = chunked.Writer.Create("file");
            if (WriteInOrder(chunked.Drive, chunked.Writer, file, data, random) == Errno.Ok)
            {
                chunked.AssertStored(file, data);
            }
        });

    [Theory]
    [InlineData(Coded)]
    [InlineData(Pages)]
    public void An_encrypted_file_is_a_prefix_of_itself_too(int layout) =>
        Snfsd.FuzzSeeds.Run(TestSize.Of(Seeds, longRun: 200), seed =>
        {
            SimRandom random = new(seed);
            using EncryptedDrive encrypted = new(delegates: seed % 2 == 0, layout);
            byte[] data = Data(random.Between(2 * MiB, 4 * MiB), (int)seed);
            OpenFile file = encrypted.Owner.Timed.Create("file", encrypted.Top);
            if (WriteInOrder(encrypted.Drive, encrypted.Owner.Timed, file, data, random) == Errno.Ok)
            {
                Assert.True(data.AsSpan().SequenceEqual(encrypted.Owner.Content(file.Handle)));
            }
        });

    /// <summary>One write at a time would take a round trip for each operation.</summary>
    [Theory]
    [InlineData(Coded, true, FileOp.Attach, 12, 4)]
    [InlineData(Pages, true, FileOp.Write, 12, 4)]
    [InlineData(Pages, false, FileOp.Write, 205, 16)]
    internal void Operations_that_extend_a_file_are_in_flight_together(int layout, bool bulk, FileOp op, int count,
        int together)
    {
        using ChunkedDrive chunked = new(layout);
        chunked.Drive.CarriesBulk = bulk;
        chunked.Save("first", Data(12 * MiB));
        int roundTrips = CountRoundTrips(chunked, overtakes: false);
        Assert.InRange(chunked.Drive.Own.Log.Count(sent => sent == op), count * 9 / 10, count);
        Assert.InRange(roundTrips, 1, (count / together) + 3);
    }

    [Fact]
    public void The_pipeline_fills_again_after_a_write_has_overtaken_the_others()
    {
        using ChunkedDrive chunked = new(Pages);
        chunked.Drive.CarriesBulk = false;
        int inOrder = CountRoundTrips(chunked, overtakes: false);
        Assert.InRange(CountRoundTrips(chunked, overtakes: true), inOrder, inOrder + 2);
    }

    [Fact]
    public void Chunks_that_wait_for_a_slow_upload_leave_its_window_to_the_next_ones()
    {
        using ChunkedDrive chunked = new();
        chunked.Save("first", Data(MiB));
        int before = chunked.Stores.Stores, fragments = 0;
        chunked.Stores.Delay = () => TimeSpan.FromMilliseconds(++fragments <= 4 ? 200 : 0);
        OpenFile file = chunked.Writer.Create("file");
        ValueTask<Errno> written = chunked.Writer.Files.WriteAsync(file, 0, Data(15 * MiB), keepSetId: false);
        chunked.Drive.Idle(0.15);
        Assert.Equal(14 * 4, chunked.Stores.Stores - before);
        Assert.Equal(0ul, chunked.Drive.AttributesOf(file.Handle).SizeBytes);
        Assert.Equal((Errno.Ok, Errno.Ok), (chunked.Drive.Wait(written), chunked.Writer.Flush(file)));
        chunked.AssertStored(file, Data(15 * MiB));
    }

    [Fact]
    public void A_program_that_was_told_of_a_failed_write_may_write_beyond_it()
    {
        using ChunkedDrive chunked = new();
        (TimedMount mount, OpenFile file) = (chunked.Writer, chunked.Writer.Create("file"));
        chunked.Drive.Own.FailNext(FileOp.Write, Errno.ENOSPC);
        Assert.Equal(Errno.Ok, mount.Write(file, 0, "lost"));
        Assert.Equal(Errno.ENOSPC, mount.Write(file, 4, "next"));
        Assert.Equal(0ul, chunked.Drive.AttributesOf(file.Handle).SizeBytes);
        Assert.Equal(Errno.Ok, mount.Write(file, 4, "next"));
    }

    /// <summary>Writes 12 MiB. In each round trip, the operations that were in flight at its start complete.</summary>
    private static int CountRoundTrips(ChunkedDrive chunked, bool overtakes)
    {
        (TestDrive drive, TimedMount mount) = (chunked.Drive, chunked.Writer);
        OpenFile file = mount.Create(overtakes ? "overtaken" : "file");
        drive.Own.Log.Clear();
        drive.Own.IsCutOff = true;
        ValueTask<Errno> written = mount.Files.WriteAsync(file, 0, Data(12 * MiB), keepSetId: false);
        ValueTask<Errno> closed = mount.Files.FlushAsync(file);
        int roundTrips = 0;
        for (drive.Idle(0.05); !closed.IsCompleted; drive.Idle(0.05))
        {
            Assert.InRange(++roundTrips, 1, 300);
            int inFlight = drive.Own.Outstanding;
            if (overtakes && roundTrips == 2)
            {
                drive.Own.Complete(1);
                inFlight--;
            }
            for (; inFlight > 0; inFlight--)
            {
                drive.Own.Complete(0);
            }
        }
        drive.Own.Reconnect();
        Assert.Equal((Errno.Ok, Errno.Ok), (drive.Wait(written), drive.Wait(closed)));
        return roundTrips;
    }

    /// <summary>
    /// Writes until the first error, and skips some ranges, which it clears in the data. Operations execute in any
    /// order, chunks are refused, and in one run of three a write fails.
    /// </summary>
    private static Errno WriteInOrder(TestDrive drive, TimedMount mount, OpenFile file, byte[] data, SimRandom random)
    {
        DriveClient client = drive.Own;
        PrefixCheck check = new(drive, file, data);
        int each = random.Choose(5000, 128 * KiB, MiB), failsAt = random.PerMille(333) ? random.Below(data.Length) : -1;
        bool isSparse = !file.Mark.Exists && random.PerMille(300), isClosed = false;
        ValueTask<Errno> call = new(Errno.Ok);
        client.IsCutOff = true;
        for (int at = 0, steps = 0; !isClosed || !call.IsCompleted; steps++)
        {
            Assert.InRange(steps, 0, 1_000_000);
            int action = random.Below(10);
            if (action < 5 && client.Outstanding > 0)
            {
                client.Advance(random);
            }
            else if (action < 7 || !call.IsCompleted)
            {
                drive.Pass(s_step);
            }
            else if (call.Result is not Errno.Ok and var error)
            {
                call = new(error);
                isClosed = true;
            }
            else if (at == data.Length)
            {
                call = mount.Files.FlushAsync(file);
                isClosed = true;
            }
            else
            {
                int count = Math.Min(data.Length - at, random.Choose(each, each, random.Between(1, each)));
                DrawFaults(drive, random, fails: failsAt >= at && failsAt < at + count, count);
                if (isSparse && at + count < data.Length && random.PerMille(200))
                {
                    data.AsSpan(at, count).Clear();
                    call = new(Errno.Ok);
                }
                else
                {
                    call = mount.Files.WriteAsync(file, (ulong)at, data.AsSpan(at, count), keepSetId: false);
                }
                at += count;
            }
            check.Run();
        }
        Errno status = call.Result;
        Assert.True(status == Errno.Ok || (failsAt >= 0 && status == Errno.EIO), $"the writer got {status}");
        client.Reconnect();
        return status;
    }

    private static void DrawFaults(TestDrive drive, SimRandom random, bool fails, int bytes)
    {
        drive.CarriesBulk ^= random.Below(MiB) < bytes / 2;
        if (fails)
        {
            drive.Own.FailNext(FileOp.Write, Errno.EIO);
        }
        else if (drive.DataFragments != Pages && random.Below(4 * MiB) < bytes)
        {
            drive.Own.FailNext(FileOp.Attach, random.Choose(Errno.EAGAIN, Errno.ENOSPC));
        }
    }

    /// <summary>Checks what a file has gained. It reads as the writer's client, so it recalls no delegation.</summary>
    private sealed class PrefixCheck(TestDrive drive, OpenFile file, byte[] data)
    {
        private const int Block = EncryptedBlocks.StoredBytes;

        private int _checked;

        public void Run()
        {
            // Under a delegation the file may not exist yet.
            byte[] attributes = Read(Ops.GetAttr(file.Handle), mayFail: true);
            int size = attributes.Length == 0 ? 0 : (int)new WireReader(attributes).Attributes().SizeBytes;
            while (_checked < size)
            {
                int start = _checked / Block * Block, window = _checked / MiB * MiB;
                WireReader map = new(Read(Ops.On(FileOp.MapChunks, file.Handle,
                    [.. BitConverter.GetBytes((long)window), 1])).AsSpan(sizeof(ulong)));
                int chunkEnd = window + ChunkWindow.Read(ref map).Bytes;
                if (_checked < chunkEnd)
                {
                    _checked = chunkEnd;
                    continue;
                }
                int end = Math.Min(size, start + Block);
                int first = file.Mark.Exists ? start : _checked;
                byte[] stored = Read(Ops.Read(file.Handle, (ulong)first, (uint)(end - first)));
                bool isWritten = file.Mark.Exists
                    ? (ushort)EncryptedBlocks.VersionOf(stored) == stored.Length - EncryptedBlocks.HeaderBytes
                    : data.AsSpan(first).StartsWith(stored);
                Assert.True(isWritten, $"the file has {size} bytes, and a hole after {_checked}");
                _checked = end;
            }
        }

        private byte[] Read(byte[] operation, bool mayFail = false)
        {
            byte[] result = drive.Execute(drive.Own, operation, readOnly: true);
            Assert.True(mayFail || Ops.StatusOf(result) == Errno.Ok, $"a read gives {Ops.StatusOf(result)}");
            return result[sizeof(int)..];
        }
    }
}
