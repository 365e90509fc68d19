using System.Text;
using BfsClient.Mount.Cache;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>
/// What is remembered of a directory's names does not grow with all that ever was, or was looked for, there.
/// </summary>
public sealed class DentryCacheTests
{
    private static readonly FileHandle s_file = new(7, 1);

    private static byte[] Name(int number) => Encoding.ASCII.GetBytes($"name{number}");

    [Fact]
    public void A_completely_cached_directory_needs_no_negative_dentries()
    {
        var names = new DentryCache(FileHandle.Root) { CompleteBelow = FileLimits.EndCookie };
        for (int i = 0; i < 100; i++)
        {
            names.Set(Name(i), s_file);
            names.Set(Name(i), default);
        }
        Assert.Equal(0, names.Count);
        Assert.True(names.TryFind(Name(5), out FileHandle handle));
        Assert.Equal(default, handle);
    }

    [Fact]
    public void Dentries_stay_in_key_order_through_insertions_and_removals()
    {
        var names = new DentryCache(FileHandle.Root) { CompleteBelow = FileLimits.EndCookie };
        HashSet<int> expected = [];
        Random random = new(1);
        for (int i = 0; i < 20_000; i++)
        {
            int number = random.Next(5000);
            bool exists = !expected.Remove(number) && expected.Add(number);
            names.Set(Name(number), exists ? s_file : default);
        }
        Assert.Equal(expected.Select(Name).OrderBy(name => NameHash.KeyOf(name)),
            names.From(0).Select(entry => entry.Name.ToArray()));
        foreach (int number in expected)
        {
            names.Set(Name(number), default);
        }
        Assert.Equal((0, 0), (names.Count, names.Bytes));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(20, false)]
    public void The_dentries_of_all_directories_share_one_bound(int count, bool exist)
    {
        using TestDrive drive = new(TestDrive.SmallBytes);
        Validity validity = new(drive.Own, ttlMicros: 0, () => 0);
        InodeTable inodes = new(validity, new DataCache(0), maxInodes: 64);
        CachedInode[] directories = [.. Enumerable.Range(1, count).Select(i => inodes.GetOrAdd(new((uint)i, 1)))];
        directories[0].DentriesToFill(validity.Stamp(0)).CompleteBelow = exist ? FileLimits.EndCookie : 0;
        for (int i = 0; i < 5000; i++)
        {
            inodes.SetDentry(directories[i % count].DentriesToFill(validity.Stamp(0)), Name(i),
                exist ? s_file : default);
            Assert.InRange(directories.Sum(directory => directory.LastDentries?.Bytes ?? 0), 0, inodes.MaxDentryBytes);
        }
        Assert.False(inodes.TryFindName(directories[0].Handle, Name(0), out _));
    }
}
