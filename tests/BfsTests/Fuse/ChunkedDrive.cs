using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>A drive with chunks in virtual time, and the mount that writes to it.</summary>
internal sealed class ChunkedDrive : IDisposable
{
    public const int KiB = 1 << 10, MiB = 1 << 20;

    /// <summary>Values of <see cref="TestDrive.DataFragments"/>.</summary>
    public const int Pages = 0, Copies = 1, Coded = 2;

    /// <param name="adjust">Changes the writer's options.</param>
    public ChunkedDrive(int layout = Coded, bool delegates = false,
        Func<MountStackOptions, MountStackOptions>? adjust = null)
    {
        Drive = new(TestDrive.SmallBytes)
        {
            CanLosePower = true,
            CarriesBulk = true,
            DataFragments = layout,
        };
        Stores = new TestChunkStores(Drive);
        Writer = Mount(delegates, adjust);
        Writer.WarmUp();
    }

    public TestDrive Drive { get; }

    public TestChunkStores Stores { get; }

    public TimedMount Writer { get; }

    public static byte[] Data(int bytes, int seed = 0)
    {
        byte[] data = new byte[bytes];
        new SimRandom((ulong)seed).Fill(data);
        return data;
    }

    /// <summary>As with <c>-o soft,timeo=5</c>, except that operations never time out.</summary>
    public static MountStackOptions Soft(MountStackOptions options) =>
        options with { Lease = null, SoftTimeoutMicros = 500_000 };

    public void Dispose() => Drive.Dispose();

    public TimedMount Mount(bool delegates = false, Func<MountStackOptions, MountStackOptions>? adjust = null,
        string? snapshot = null) => new(Drive, delegates, snapshot, adjust: (options, client) =>
        {
            options = options with { Chunks = Stores.Connect(client.Id) };
            return adjust?.Invoke(options) ?? options;
        });

    public void Write(OpenFile file, int offset, ReadOnlySpan<byte> data, TimedMount? mount = null) => Assert.Equal(
        Errno.Ok, Drive.Wait((mount ?? Writer).Files.WriteAsync(file, (ulong)offset, data, keepSetId: false)));

    /// <summary>Creates a file, writes it in one call, and syncs it.</summary>
    public OpenFile Save(string name, byte[] data)
    {
        OpenFile file = Writer.Create(name);
        Write(file, 0, data);
        Assert.Equal(Errno.Ok, Writer.Fsync(file));
        return file;
    }

    public byte[] Read(TimedMount mount, OpenFile file, int offset, int count)
    {
        byte[] data = new byte[count];
        // A read must also write the zeros of holes.
        Array.Fill(data, (byte)0xEE);
        Outcome<int> read = Drive.Wait(mount.Files.ReadAsync(file, (ulong)offset, data, call: null));
        Assert.Equal(Errno.Ok, read.Error);
        return data[..read.Value];
    }

    /// <summary>Another mount reads the whole file.</summary>
    public void AssertStored(OpenFile file, ReadOnlySpan<byte> expected)
    {
        TimedMount other = Mount();
        byte[] read = Read(other, other.Open(file.Handle, OpenMode.Read), 0, expected.Length + 1);
        Assert.Equal((expected.Length, expected.Length), (read.Length, expected.CommonPrefixLength(read)));
    }

    /// <summary>For each window of a file, how many bytes a chunk has.</summary>
    public int[] ChunksOf(OpenFile file)
    {
        WireReader reader =
            new(Drive.Own.Succeed(Ops.On(FileOp.MapChunks, file.Handle, [.. new byte[8], ChunkWire.MaxMapped])));
        reader.U64();
        int[] bytes = new int[reader.Remaining / ChunkWindow.WireBytes];
        for (int i = 0; i < bytes.Length; i++)
        {
            bytes[i] = ChunkWindow.Read(ref reader).Bytes;
        }
        return bytes;
    }

    public void AssertChunks(OpenFile file, params int[] expected) => Assert.Equal(expected, ChunksOf(file));
}
