using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using Attributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>
/// A file that was empty when it was opened read-write stays cached while it is written: reads need no replicas, and
/// out-of-order writes coalesce.
/// </summary>
public class OwnContentTests
{
    private const OpenMode Mode = OpenMode.ReadWrite | OpenMode.WithContent;
    private const int Most = 2 * CachedData.ChunkBytes;

    [Fact]
    public void Parts_are_read_back_and_go_together_when_the_file_is_closed()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        fixture.Client.Log.Clear();
        byte[] expected = new byte[10_768];
        // What an assembler does.
        (int Offset, int Count)[] parts = [(5136, 369), (64, 1805), (1872, 1704), (5512, 4320), (3576, 1560),
            (9832, 104), (0, 64), (9936, 832)];
        foreach ((int offset, int count) in parts)
        {
            byte[] data = Pattern(count, offset);
            data.CopyTo(expected, offset);
            Write(fixture, file, offset, data);
            Assert.True(fixture.Files.TryGetDirtySize(file, out Attributes attributes));
            byte[] read = new byte[20_000];
            Assert.Equal((int)attributes.SizeBytes, Read(fixture, file, 0, read));
            Assert.Equal(expected[..(int)attributes.SizeBytes], read[..(int)attributes.SizeBytes]);
        }
        Assert.Empty(fixture.Client.Log);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
        Assert.Equal(expected, fixture.Drive.DataOf(file.Handle));
        Assert.Equal([FileOp.WriteParts], fixture.Client.Log);
        Assert.Equal(5, fixture.Client.Writes.Count);
        Assert.False(fixture.Files.TryGetDirtySize(file, out _));
    }

    /// <summary>Anything that programs do to a file gives what it does to a string of bytes.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Random_calls_behave_as_on_a_byte_array(int seed)
    {
        var random = new Random(seed);
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        OpenFile? second = null;
        byte[] model = [];
        for (int step = 0; step < 1_000; step++)
        {
            OpenFile through = second is not null && random.Next(3) == 0 ? second : file;
            switch (random.Next(40))
            {
                case 0:
                    Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
                    Assert.Equal(second is null
                        ? model : fixture.Drive.DataOf(file.Handle), fixture.Drive.DataOf(file.Handle));
                    break;
                case 1:
                    Assert.Equal((ulong)model.Length,
                        fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, file.Handle)).Value.SizeBytes);
                    break;
                case 2:
                    Array.Resize(ref model, random.Next(model.Length + 100));
                    AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, (ulong)model.Length, 0, 0);
                    Assert.Equal(Errno.Ok,
                        fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, file.Handle, cut)).Error);
                    break;
                case 3 when second is null:
                    second = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, file.Handle, Mode)).Value;
                    Assert.Equal((ulong)model.Length, second.Attributes.SizeBytes);
                    break;
                case 3:
                    Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(second)));
                    fixture.Files.Release(second);
                    second = null;
                    break;
                case 4:
                    fixture.Files.Release(file);
                    model = [];
                    file = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, file.Handle,
                        Mode | OpenMode.Truncate)).Value;
                    break;
                case 5:
                    fixture.Turn(afterMicros: 50_000);
                    break;
                case < 22:
                    byte[] read = new byte[random.Next(1, 3_000)];
                    int from = random.Next(model.Length + 10);
                    int there = Math.Clamp(model.Length - from, 0, read.Length);
                    Assert.Equal(there, Read(fixture, through, from, read));
                    Assert.Equal(model.Skip(from).Take(there), read.Take(there));
                    break;
                default:
                    int offset = random.Next(10) == 0 ? random.Next(2 * Most) : random.Next(model.Length + 300);
                    byte[] data = Pattern(random.Next(1, random.Next(10) == 0 ? 30_000 : 1_000), step);
                    Array.Resize(ref model, Math.Max(model.Length, offset + data.Length));
                    data.CopyTo(model, offset);
                    Write(fixture, through, offset, data);
                    break;
            }
        }
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
        Assert.Equal(model, fixture.Drive.DataOf(file.Handle));
    }

    [Fact]
    public void Writes_out_of_order_are_sent_soon_without_a_flush()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, 100, Pattern(50, 0));
        Write(fixture, file, 0, Pattern(50, 1));
        Assert.Equal([], fixture.Client.Writes);
        fixture.RunUntil(() => fixture.Stack.DirtyBytes == 0);
        Assert.Equal([(100ul, 50), (0ul, 50)], fixture.Client.Writes.Select(w => (w.Offset, w.Length)));
        Assert.Equal(150, Read(fixture, file, 0, new byte[200]));
        Assert.DoesNotContain(FileOp.Read, fixture.Client.Log);
    }

    /// <summary>The first write was in order and went at once: its result does not hurry those that may wait.</summary>
    [Fact]
    public void A_delayed_write_keeps_waiting_when_an_earlier_one_ends()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        fixture.Timers.Clear();
        fixture.Invoker.Held = true;
        Write(fixture, file, 0, Pattern(50, 0));
        Write(fixture, file, 100, Pattern(50, 1));
        fixture.Invoker.ExecuteAll();
        fixture.Turn();
        Assert.Equal([(0ul, 50)], fixture.Client.Writes.Select(w => (w.Offset, w.Length)));
        Assert.Equal([TimeSpan.FromMilliseconds(100)], fixture.Timers.Select(timer => timer.Time));
    }

    [Fact]
    public void A_file_that_grows_too_long_is_read_from_the_replicas()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, DataCache.MaxReadWriteFileBytes - 10, Pattern(10, 0));
        Assert.Equal(DataCache.MaxReadWriteFileBytes, file.Inode.Cached.Data!.Length);
        byte[] read = new byte[30];
        Assert.Equal(20, Read(fixture, file, DataCache.MaxReadWriteFileBytes - 20, read));
        Assert.Equal([.. new byte[10], .. Pattern(10, 0)], read[..20]);
        Assert.DoesNotContain(FileOp.Read, fixture.Client.Log);
        Write(fixture, file, DataCache.MaxReadWriteFileBytes, Pattern(1, 0));
        Assert.Null(file.Inode.Cached.Data);
        Assert.Equal(21, Read(fixture, file, DataCache.MaxReadWriteFileBytes - 20, read));
        Assert.Contains(FileOp.Read, fixture.Client.Log);
    }

    [Fact]
    public void Backpressure_flushes_delayed_data()
    {
        const int frame = FileLimits.MaxTransferBytes;
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        // A part that waits for more, and more data behind it than may be outstanding.
        Write(fixture, file, 100, Pattern(10, 0));
        Write(fixture, file, frame, Pattern(DataCache.MaxReadWriteFileBytes - frame, 0));
        Assert.Empty(fixture.Client.Writes);
        Task<Errno>[] writes = [.. new[] { "b", "c" }.Select(name =>
            fixture.Files.WriteAsync(fixture.Create(name, Mode), 100, Pattern(frame - 200, 0), true).AsTask())];
        for (int turn = 0; turn < 100 && !writes.All(w => w.IsCompleted); turn++)
        {
            fixture.Turn();
        }
        Assert.All(writes, w => Assert.True(w.IsCompletedSuccessfully));
        Assert.True(fixture.Stack.DirtyBytes <= WriteBuffer.MaxDirtyBytes);
        Assert.NotEmpty(fixture.Client.Writes);
    }

    [Fact]
    public void All_files_together_take_a_bounded_part_of_the_memory()
    {
        using LoopMount fixture = new(maxDataBytes: 2 << 20);
        OpenFile[] files = [.. Enumerable.Range(0, 4).Select(i => fixture.Create($"{i}", Mode))];
        Assert.All(files, file => Write(fixture, file, (1 << 20) - 10, Pattern(10, 0)));
        Assert.Equal([false, false, true, true], files.Select(f => f.Inode.Cached.Data is not null));
    }

    [Fact]
    public void A_file_that_others_change_is_asked_for_again()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, 10, Pattern(50, 0));
        fixture.Wait(fixture.Files.FlushAsync(file));
        fixture.Drive.ChangeElsewhere(file.Handle, Pattern(200, 5));
        byte[] read = new byte[300];
        Assert.Equal(60, Read(fixture, file, 0, read));
        fixture.Wait(fixture.Files.LookupAsync(LoopMount.Root, FileHandle.Root, "a"u8));
        Assert.Equal(200, Read(fixture, file, 0, read));
        Assert.Equal(Pattern(200, 5), read[..200]);
        // What is written from now on is not all there is.
        Write(fixture, file, 0, Pattern(10, 6));
        Assert.False(fixture.Files.TryGetDirtySize(file, out _));
        Assert.Equal(200, Read(fixture, file, 0, read));
    }

    [Fact]
    public void A_result_that_shows_another_mount_s_write_invalidates_the_data()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, 10, Pattern(50, 0));
        fixture.Drive.ChangeElsewhere(file.Handle, Pattern(200, 5));
        fixture.Wait(fixture.Files.FlushAsync(file));
        Assert.Equal(200, Read(fixture, file, 0, new byte[300]));
    }

    [Fact]
    public void A_failed_write_invalidates_the_data()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, 10, Pattern(50, 0));
        fixture.Client.FailNext(FileOp.Write, Errno.ENOSPC);
        Assert.Equal(Errno.ENOSPC, fixture.Wait(fixture.Files.FlushAsync(file)));
        Assert.Equal(0, Read(fixture, file, 0, new byte[300]));
    }

    [Theory]
    [InlineData(true, 1_000_000)]
    [InlineData(false, 0)]
    public void Mounts_that_keep_nothing_ask_for_each_read(bool strict, long attributeMicros)
    {
        using LoopMount fixture = new(strict, attributeMicros: attributeMicros);
        OpenFile file = fixture.Create("a", Mode);
        Write(fixture, file, 10, Pattern(50, 0));
        Assert.False(fixture.Files.TryGetDirtySize(file, out _));
        Assert.Equal(60, Read(fixture, file, 0, new byte[300]));
        Assert.Contains(FileOp.Read, fixture.Client.Log);
    }

    private static void Write(LoopMount fixture, OpenFile file, int offset, byte[] data) =>
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.WriteAsync(file, (ulong)offset, data, true)));

    private static int Read(LoopMount fixture, OpenFile file, int offset, Memory<byte> destination)
    {
        Outcome<int> outcome = fixture.Wait(fixture.Files.ReadAsync(file, (ulong)offset, destination, null));
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    private static byte[] Pattern(int length, int start) =>
        [.. Enumerable.Range(start, length).Select(i => (byte)((i * 31) ^ (i >> 9)))];
}
