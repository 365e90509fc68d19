using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Hosting.Files;

/// <summary>The view and counters that must survive the loss of the log.</summary>
public sealed class StableStoreTests : IDisposable
{
    private const int Principals = 400;

    private readonly TempDirectory _temp = new();

    private string Path => _temp.File("store");

    public void Dispose() => _temp.Dispose();

    private FileStableStore Open(int principals = Principals) => new(Path, principals);

    [Fact]
    public void Counters_and_view_survive()
    {
        FileStableStore store = Open();
        Assert.Equal((0UL, default), (store.LoadCounter(3), store.LoadView()));
        store.SaveCounter(3, 17);
        store.SaveView(new View(5));
        store.SaveCounter(1024, ulong.MaxValue);
        store.SaveCounter(3, 18);
        FileStableStore again = Open();
        Assert.Equal((18UL, ulong.MaxValue, 0UL),
            (again.LoadCounter(3), again.LoadCounter(1024), again.LoadCounter(2)));
        Assert.Equal(new View(5), again.LoadView());
    }

    /// <summary>A replica must continue on a full disk, so the space is preallocated.</summary>
    [Fact]
    public void The_file_never_grows()
    {
        FileStableStore store = Open();
        long size = new FileInfo(Path).Length;
        for (int i = 0; i < Principals; i++)
        {
            store.SaveCounter(1024 + i, (ulong)i + 1);
        }
        store.SaveView(new View(1));
        Assert.Equal(size, new FileInfo(Path).Length);
        FileStableStore again = Open();
        Assert.All(Enumerable.Range(0, Principals), i => Assert.Equal((ulong)i + 1, again.LoadCounter(1024 + i)));
    }

    [Fact]
    public void A_torn_write_keeps_the_previous_content()
    {
        FileStableStore store = Open();
        for (ulong counter = 1; counter < 8; counter++)
        {
            store.SaveCounter(3, counter);
            // The view is durable on return, with everything saved before it.
            store.SaveView(new View((long)counter));
            byte[] before = File.ReadAllBytes(Path);
            for (int more = 0; more < 3; more++)
            {
                store.SaveCounter(4 + more, counter);
                byte[] after = File.ReadAllBytes(Path);
                int half = before.Length / 2, changed = before.AsSpan().CommonPrefixLength(after) < half ? 0 : half;
                byte[] torn = [.. after[..(changed + 9)], .. new byte[half - 9], .. after[(changed + half)..]];
                File.WriteAllBytes(_temp.File("torn"), torn);
                var found = new FileStableStore(_temp.File("torn"), Principals);
                Assert.Equal((counter, new View((long)counter)), (found.LoadCounter(3), found.LoadView()));
            }
        }
    }

    [Fact]
    public void The_store_grows_with_more_clients_and_keeps_its_content()
    {
        Open(10).SaveCounter(3, 17);
        long size = new FileInfo(Path).Length;
        Assert.Equal(17UL, Open(1000).LoadCounter(3));
        Assert.True(new FileInfo(Path).Length > size);
        Assert.Equal(17UL, Open(1000).LoadCounter(3));
    }

    [Fact]
    public void Damage_of_both_copies_is_found()
    {
        Open().SaveCounter(3, 17);
        byte[] content = File.ReadAllBytes(Path);
        content[5] ^= 1;
        File.WriteAllBytes(Path, content);
        Open();
        content[(content.Length / 2) + 5] ^= 1;
        File.WriteAllBytes(Path, content);
        Assert.Throws<ClusterFileException>(() => Open());
    }
}
