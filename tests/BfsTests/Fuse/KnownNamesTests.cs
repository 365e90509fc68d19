using System.Text;
using BfsClient.Cache;
using BfsCore.FileProtocol;

namespace BfsTests.Fuse;

/// <summary>
/// What is remembered of a directory's names does not grow with all that ever was, or was looked for, there.
/// </summary>
public sealed class KnownNamesTests
{
    private static readonly FileHandle s_file = new(7, 1);

    private static byte[] Name(int number) => Encoding.ASCII.GetBytes($"name{number}");

    [Fact]
    public void Names_that_come_and_go_in_a_directory_that_is_known_whole_leave_nothing()
    {
        var names = new DentryCache { CompleteBelow = FileLimits.EndCookie };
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
    public void Names_that_were_looked_for_in_vain_are_forgotten_when_they_are_many()
    {
        var names = new DentryCache();
        for (int i = 0; i <= 3 * DentryCache.MaxEntries; i++)
        {
            names.Set(Name(i), default);
            Assert.InRange(names.Count, 0, DentryCache.MaxEntries);
        }
        Assert.False(names.TryFind(Name(0), out _));
    }

    [Fact]
    public void A_directory_that_grows_too_large_is_not_known_whole()
    {
        var names = new DentryCache { CompleteBelow = FileLimits.EndCookie };
        for (int i = 0; i <= DentryCache.MaxEntries; i++)
        {
            names.Set(Name(i), s_file);
        }
        Assert.False(names.IsComplete);
        Assert.False(names.TryFind(Name(3 * DentryCache.MaxEntries), out _));
    }
}
