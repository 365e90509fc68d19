using System.Text;
using BfsClient.Mount.Cache;
using BfsCore.FileProtocol;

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
    public void Negative_dentries_are_evicted_when_they_are_many()
    {
        var names = new DentryCache(FileHandle.Root);
        for (int i = 0; i <= DentryCache.MaxEntries + 10_000; i++)
        {
            names.Set(Name(i), default);
            Assert.InRange(names.Count, 0, DentryCache.MaxEntries);
        }
        Assert.False(names.TryFind(Name(0), out _));
    }

    [Fact]
    public void A_directory_that_grows_too_large_is_not_cached_completely()
    {
        var names = new DentryCache(FileHandle.Root) { CompleteBelow = FileLimits.EndCookie };
        for (int i = 0; i <= DentryCache.MaxEntries; i++)
        {
            names.Set(Name(i), s_file);
        }
        Assert.False(names.IsComplete);
        Assert.False(names.TryFind(Name(3 * DentryCache.MaxEntries), out _));
    }
}
