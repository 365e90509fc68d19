using BfsClient.Mount.Windows;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Windows;

public sealed class FoldedNamesTests
{
    [Theory]
    [InlineData(3, 1)]
    [InlineData(2, 3)]
    public void A_directory_is_cached_only_if_its_names_fit(int maxNames, int listings)
    {
        using LoopMount mount = new();
        Array.ForEach(["readme", "README", "Other"], name => mount.Files.Release(mount.Create(name)));
        FoldedNames names = new(mount.Files, LoopMount.Root, () => mount.NowMicros, maxNames);
        Assert.Equal("README", mount.Wait(names.FindAsync(FileHandle.Root, "ReadMe")).Value);
        Assert.Equal("Other", mount.Wait(names.FindAsync(FileHandle.Root, "other")).Value);
        Assert.Null(mount.Wait(names.FindAsync(FileHandle.Root, "missing")).Value);
        Assert.Equal(listings, mount.Client.Log.Count(op => op == FileOp.Readdir));
    }
}
