using BfsClient.Mount.Cache;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>What a mount keeps of files' contents.</summary>
public sealed class DataCacheTests
{
    private static readonly Validity s_validity = new(lease: null, ttlMicros: 1000, () => 0);

    private static CachedInode NewFile(int number) => new(new FileHandle((uint)number, 1), 0, s_validity);

    [Fact]
    public void The_least_recently_used_data_is_evicted()
    {
        // Memory is taken in powers of two.
        var contents = new DataCache(maxBytes: 3 * 128);
        CachedInode[] files = [.. Enumerable.Range(1, 4).Select(NewFile)];
        foreach (CachedInode file in files[..3])
        {
            contents.Store(file, ctimeNanos: 1, default, new byte[100]);
        }
        contents.Touch(files[0].Data!);
        contents.Store(files[3], ctimeNanos: 1, default, new byte[100]);
        Assert.Equal([true, false, true, true], files.Select(f => f.Data is not null));
        contents.Store(files[3], ctimeNanos: 2, default, new byte[250]);
        Assert.Equal([true, false, false, true], files.Select(f => f.Data is not null));
        contents.Store(files[3], ctimeNanos: 2, default, new byte[400]);
        Assert.Equal([false, false, false, false], files.Select(f => f.Data is not null));
    }

    /// <summary>Anything that is done to a content gives what it does to a string of bytes.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Cached_data_behaves_like_a_byte_array(int seed)
    {
        var random = new Random(seed);
        var contents = new DataCache(maxBytes: 4 << 20);
        CachedInode file = NewFile(1);
        byte[] model = [];
        contents.Store(file, 0, default, model);
        for (int i = 0; i < 2000; i++)
        {
            byte[] data = new byte[random.Next(10) == 0 ? random.Next(100_000) : random.Next(300)];
            random.NextBytes(data);
            int offset = random.Next(model.Length + 100);
            if (random.Next(20) == 0)
            {
                int length = random.Next(Math.Max(model.Length, 1000));
                contents.Resize(file.Data!, (ulong)length);
                Array.Resize(ref model, length);
            }
            else if (offset + data.Length < 1 << 20)
            {
                contents.Write(file.Data!, (ulong)offset, data, 1 << 20);
                if (data.Length > 0)
                {
                    Array.Resize(ref model, Math.Max(model.Length, offset + data.Length));
                }
                data.CopyTo(model, offset < model.Length ? offset : model.Length);
            }
            byte[] read = new byte[random.Next(1, 70_000)];
            int from = random.Next(model.Length + 10);
            int count = file.Data!.Read((ulong)from, read);
            Assert.Equal(Math.Clamp(model.Length - from, 0, read.Length), count);
            Assert.True(read.AsSpan(0, count).SequenceEqual(model.AsSpan(Math.Min(from, model.Length), count)));
        }
    }
}
