using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.ChunkedDrive;

namespace BfsTests.Fuse;

/// <summary>Reading and copying a file with chunks.</summary>
public sealed class ChunkReadTests
{
    private const int BlocksPerChunk = MiB / 4096;

    private static readonly byte[] s_data = Data(4 * MiB);

    [Theory]
    [InlineData(Copies)]
    [InlineData(Coded)]
    public void A_sequential_read_fetches_the_map_and_each_chunk_once(int layout)
    {
        using ChunkedDrive chunked = new(layout);
        TimedMount reader = chunked.Mount();
        ReadInOrder(chunked, reader, reader.Open(chunked.Save("file", s_data).Handle, OpenMode.Read));
        // The first read does not show yet that more will follow.
        Assert.Equal([BlocksPerChunk + 32, BlocksPerChunk, BlocksPerChunk, BlocksPerChunk],
            chunked.Stores.Fetches.GroupBy(fetch => fetch.Slot, (_, fetches) => fetches.Sum(fetch => fetch.Blocks)));
        Assert.Single(chunked.Drive[1].Log, FileOp.MapChunks);
    }

    [Fact]
    public void The_mount_of_a_snapshot_caches_the_map()
    {
        using ChunkedDrive chunked = new();
        chunked.Save("file", s_data);
        chunked.Drive.TakeSnapshot("a");
        TimedMount reader = chunked.Mount(snapshot: "a");
        ReadInOrder(chunked, reader, reader.Open(reader.Find("file", reader.Stack.Root).Value.Handle, OpenMode.Read));
        Assert.Single(chunked.Drive[1].Log, FileOp.MapChunks);
    }

    [Theory]
    [InlineData(Copies)]
    [InlineData(Coded)]
    public void A_small_random_read_fetches_only_its_blocks(int layout)
    {
        using ChunkedDrive chunked = new(layout);
        TimedMount reader = chunked.Mount();
        OpenFile file = reader.Open(chunked.Save("file", s_data).Handle, OpenMode.Read);
        foreach (int offset in (int[])[(3 * MiB) + 4096, 700 * KiB, (2 * MiB) + 100])
        {
            Assert.Equal(s_data[offset..(offset + 4096)], chunked.Read(reader, file, offset, 4096));
        }
        Assert.Equal([1, 1, 2], chunked.Stores.Fetches.Select(fetch => (int)fetch.Blocks));
    }

    [Theory]
    [InlineData(Copies, 3)]
    [InlineData(Coded, 2)]
    public void A_read_gives_EIO_only_when_too_few_fragments_are_left(int layout, int tolerated)
    {
        using ChunkedDrive chunked = new(layout);
        OpenFile file = chunked.Save("file", s_data);
        chunked.Stores.Lose(tolerated);
        chunked.AssertStored(file, s_data);
        chunked.Stores.Lose(tolerated + 1);
        TimedMount reader = chunked.Mount();
        Assert.Equal(Errno.EIO, chunked.Drive.Wait(
            reader.Files.ReadAsync(reader.Open(file.Handle, OpenMode.Read), 0, new byte[2 * MiB], call: null)).Error);
    }

    [Theory]
    [InlineData("the replicas return", Errno.Ok)]
    [InlineData("the reader is killed", Errno.EINTR)]
    [InlineData("the mount is soft", Errno.EIO)]
    internal void A_read_waits_for_silent_replicas_until(string end, Errno expected)
    {
        using ChunkedDrive chunked = new();
        TimedMount reader = chunked.Mount(adjust: end == "the mount is soft" ? Soft : null);
        OpenFile file = reader.Open(chunked.Save("file", s_data[..MiB]).Handle, OpenMode.Read);
        chunked.Stores.Silent = 4;
        CallToken call = new();
        ValueTask<Outcome<int>> read = reader.Files.ReadAsync(file, 0, new byte[4096], call);
        chunked.Drive.Idle(end == "the mount is soft" ? 1 : 30);
        Assert.Equal(end == "the mount is soft", read.IsCompleted);
        if (end == "the reader is killed")
        {
            reader.Files.Interrupt(call);
        }
        else
        {
            chunked.Stores.Silent = 0;
        }
        Assert.Equal(expected, chunked.Drive.Wait(read).Error);
    }

    [Fact]
    public void A_read_ends_although_the_link_is_slower_than_its_first_timeouts()
    {
        using ChunkedDrive chunked = new();
        TimedMount reader = chunked.Mount();
        OpenFile file = reader.Open(chunked.Save("file", s_data[..MiB]).Handle, OpenMode.Read);
        chunked.Stores.BytesPerSecond = 30_000;
        byte[] data = new byte[128 * KiB];
        ValueTask<Outcome<int>> read = reader.Files.ReadAsync(file, 0, data, call: null);
        chunked.Drive.Idle(600);
        Assert.True(read.IsCompleted);
        Assert.Equal(new Outcome<int>(Errno.Ok, data.Length), chunked.Drive.Wait(read));
        Assert.True(s_data.AsSpan().StartsWith(data));
    }

    [Theory]
    [InlineData(Copies, 1)]
    [InlineData(Coded, 2)]
    [InlineData(Copies, 5)]
    [InlineData(Coded, 5)]
    [InlineData(Copies, 20)]
    public void A_sequential_read_over_a_slow_link_neither_stalls_nor_fetches_twice(int layout, int megabits)
    {
        const int Windows = 12, Piece = 128 * KiB;
        using ChunkedDrive chunked = new(layout);
        TimedMount reader = chunked.Mount();
        OpenFile file = reader.Open(chunked.Save("file", new byte[Windows * MiB]).Handle, OpenMode.Read);
        chunked.Stores.BytesPerSecond = megabits * 125_000;
        for (int at = 0; at < Windows * MiB; at += Piece)
        {
            long startMicros = chunked.Drive.NowMicros();
            Assert.Equal(Piece, chunked.Read(reader, file, at, Piece).Length);
            Assert.InRange(chunked.Drive.NowMicros() - startMicros, 0, 5_000_000);
        }
        Assert.InRange(chunked.Stores.Fetches.Sum(fetch => fetch.Blocks), Windows * BlocksPerChunk,
            (Windows + 2) * BlocksPerChunk);
    }

    [Fact]
    public void A_read_whose_chunk_is_replaced_and_dropped_meanwhile_begins_again()
    {
        using ChunkedDrive chunked = new(Copies);
        OpenFile written = chunked.Save("file", s_data[..MiB]);
        TimedMount reader = chunked.Mount();
        OpenFile file = reader.Open(written.Handle, OpenMode.Read);
        chunked.Stores.Silent = 4;
        byte[] data = new byte[4096];
        ValueTask<Outcome<int>> read = reader.Files.ReadAsync(file, 0, data, call: null);
        // The first fetch gives up, and the second map still has the chunk.
        while (chunked.Drive[1].Log.Count(op => op == FileOp.MapChunks) < 2)
        {
            Assert.False(read.IsCompleted);
            chunked.Drive.Idle(0.01);
        }
        chunked.Stores.Lose(4);
        chunked.Stores.Silent = 0;
        chunked.Write(written, 0, s_data.AsSpan(MiB, MiB));
        Assert.Equal(new Outcome<int>(Errno.Ok, data.Length), chunked.Drive.Wait(read));
        Assert.Equal(s_data[MiB..(MiB + data.Length)], data);
    }

    [Fact]
    public void An_open_renews_the_map_of_a_mount_without_a_lease()
    {
        using ChunkedDrive chunked = new();
        OpenFile written = chunked.Save("file", s_data[..MiB]);
        TimedMount reader = chunked.Mount(adjust: Soft);
        OpenFile earlier = reader.Open(written.Handle, OpenMode.Read);
        Assert.Equal(s_data[..100], chunked.Read(reader, earlier, 0, 100));
        chunked.Write(written, 0, s_data.AsSpan(MiB, MiB));
        Assert.Equal(Errno.Ok, chunked.Writer.Flush(written));
        // The kernel fills its pages through any open file.
        reader.Open(written.Handle, OpenMode.Read);
        Assert.Equal(s_data[MiB..(MiB + 100)], chunked.Read(reader, earlier, 0, 100));
    }

    [Fact]
    public void A_mount_that_cannot_read_chunks_gets_an_error()
    {
        using ChunkedDrive chunked = new();
        TimedMount reader = new(chunked.Drive, delegates: false);
        OpenFile file = reader.Open(chunked.Save("file", s_data[..MiB]).Handle, OpenMode.Read);
        Assert.Equal(Errno.EREMOTE, chunked.Drive.Wait(reader.Files.ReadAsync(file, 0, new byte[100], null)).Error);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_copy_moves_no_data(bool delegates, bool fromSnapshot)
    {
        using ChunkedDrive chunked = new(Coded, delegates);
        TimedMount mount = chunked.Writer;
        byte[] data = s_data[..((2 * MiB) + 1000)];
        OpenFile source = chunked.Save("file", data);
        data.AsSpan(5000, 10).Clear();
        chunked.Write(source, 5000, new byte[10]);
        if (fromSnapshot)
        {
            Assert.Equal(Errno.Ok, mount.Flush(source));
            source = mount.Open(SnapshotWire.HandleOf(chunked.Drive.TakeSnapshot("a"), source.Handle.Inode),
                OpenMode.Read);
        }
        OpenFile target = mount.Create("copy");
        int stores = chunked.Stores.Stores;
        Assert.Equal(new Outcome<uint>(Errno.Ok, (uint)data.Length),
            chunked.Drive.Wait(mount.Files.CopyAsync(source, 0, target, 0, long.MaxValue, call: null)));
        Assert.Equal((stores, 0), (chunked.Stores.Stores, chunked.Stores.Fetches.Count));
        chunked.AssertChunks(target, MiB, MiB, 0);
        chunked.AssertStored(target, data);
    }

    [Fact]
    public void An_unaligned_copy_does_not_stop_short_at_the_first_chunk()
    {
        using ChunkedDrive chunked = new();
        (OpenFile source, OpenFile target) = (chunked.Save("file", s_data[..4096]), chunked.Writer.Create("copy"));
        chunked.Write(source, MiB, s_data.AsSpan(0, MiB));
        Assert.Equal(Errno.Ok, chunked.Writer.Fsync(source));
        chunked.AssertChunks(source, 0, MiB);
        Assert.Equal(Errno.EOPNOTSUPP,
            chunked.Drive.Wait(chunked.Writer.Files.CopyAsync(source, 12345, target, 50, MiB, call: null)).Error);
    }

    [Theory]
    [InlineData(4096, MiB)]
    [InlineData(0, 512 * KiB)]
    public void The_kernel_copies_parts_of_windows_itself(int offset, int length)
    {
        using ChunkedDrive chunked = new();
        (OpenFile source, OpenFile target) = (chunked.Save("file", s_data), chunked.Writer.Create("copy"));
        Assert.Equal(Errno.EOPNOTSUPP, chunked.Drive.Wait(
            chunked.Writer.Files.CopyAsync(source, (ulong)offset, target, 0, (ulong)length, call: null)).Error);
    }

    private static void ReadInOrder(ChunkedDrive chunked, TimedMount reader, OpenFile file)
    {
        for (int at = 0; at < s_data.Length; at += 128 * KiB)
        {
            Assert.True(s_data.AsSpan(at, 128 * KiB).SequenceEqual(chunked.Read(reader, file, at, 128 * KiB)));
        }
    }
}
