using BfsCore.FileProtocol;
using Attributes = BfsCore.FileProtocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>When the directory attributes in a mutation's result save a read request, and when they do not.</summary>
public class ChangedDirectoriesTests
{
    private static readonly FileHandle Root = FileHandle.Root;

    [Fact]
    public void AMutationOfNamesCachesItsDirectories()
    {
        using FileSystemFixture fixture = new();
        OpenFile file = fixture.Create("a");
        AssertCached(fixture, Root);
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.SymlinkAsync(FileSystemFixture.Root, d, "s"u8, "x"u8));
        AssertCached(fixture, d);
        fixture.Wait(fixture.Files.RenameAsync(FileSystemFixture.Root, Root, "a"u8, d, "b"u8, RenameFlags.None));
        AssertCached(fixture, d);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.UnlinkAsync(FileSystemFixture.Root, d, "s"u8));
        AssertCached(fixture, d);
        AssertCached(fixture, Root);
        fixture.Files.Release(file);
    }

    /// <summary>They may change directories that their result does not name.</summary>
    [Fact]
    public void AfterRenamingOrRemovingADirectoryOthersAreAskedFor()
    {
        using FileSystemFixture fixture = new();
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        FileHandle e = MakeDirectory(fixture, d, "e"u8);
        MakeDirectory(fixture, e, "f"u8);
        AssertCached(fixture, e);
        fixture.Wait(fixture.Files.RenameAsync(FileSystemFixture.Root, d, "e"u8, Root, "g"u8, RenameFlags.None));
        AssertAsked(fixture, e);
        MakeDirectory(fixture, d, "h"u8);
        fixture.Wait(fixture.Files.RmdirAsync(FileSystemFixture.Root, e, "f"u8));
        AssertCached(fixture, e);
        AssertCached(fixture, d);
    }

    [Fact]
    public void AMutationInFlightLeavesOtherInodesCached()
    {
        using FileSystemFixture fixture = new();
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        fixture.Create("a");
        Action finish = BeginMakingDirectory(fixture, d, "e"u8);
        AssertCached(fixture, Root);
        finish();
        AssertCached(fixture, Root);
        AssertCached(fixture, d);
    }

    [Fact]
    public void EvictedAttributesAreFetchedAgain()
    {
        using FileSystemFixture fixture = new(maxInodes: 20);
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        FileHandle e = MakeDirectory(fixture, d, "e"u8);
        AssertCached(fixture, d);
        // An inode with a mutation in flight is not evicted.
        Action finish = BeginMakingDirectory(fixture, e, "x"u8);
        for (int i = 0; i < 40; i++)
        {
            MakeDirectory(fixture, Root, [(byte)('A' + i)]);
        }
        AssertAsked(fixture, d);
        finish();
        AssertCached(fixture, e);
    }

    [Fact]
    public void AnOpenDirectoryIsCachedToo()
    {
        using FileSystemFixture fixture = new();
        fixture.Create("a");
        OpenFile root = fixture.Files.OpenDirectory(FileSystemFixture.Root, Root);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.UnlinkAsync(FileSystemFixture.Root, Root, "a"u8));
        AssertCached(fixture, Root);
        fixture.Files.Release(root);
    }

    [Fact]
    public void AChangeThatFailedTellsNothing()
    {
        using FileSystemFixture fixture = new();
        fixture.Create("a");
        Assert.Equal(Errno.ENOENT, fixture.Wait(fixture.Files.UnlinkAsync(FileSystemFixture.Root, Root, "b"u8)));
        AssertAsked(fixture, Root);
    }

    /// <summary>Whatever the order of execution and of results.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void OfChangesThatOverlapTheLastOneTells(bool secondFirst, bool lateFirst)
    {
        using FileSystemFixture fixture = new();
        fixture.Create("a");
        fixture.Invoker.Held = true;
        Task<Errno> unlinked = fixture.Files.UnlinkAsync(FileSystemFixture.Root, Root, "a"u8).AsTask();
        Task<Outcome<Attributes>> made = fixture.Files.MkdirAsync(FileSystemFixture.Root, Root, "d"u8, 0x1FF).AsTask();
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        Assert.Equal((Errno.Ok, Errno.Ok), (fixture.Wait(unlinked), fixture.Wait(made).Error));
        AssertCached(fixture, Root);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void AModeThatChangesMeanwhileIsSeen(bool secondFirst, bool lateFirst)
    {
        using FileSystemFixture fixture = new();
        FileHandle[] directories = [.. "abc"u8.ToArray().Select(name => MakeDirectory(fixture, Root, [name]))];
        Assert.All(directories, d => MakeDirectory(fixture, d, "in"u8));
        FileHandle first = directories[0];
        fixture.Invoker.Held = true;
        Task<Errno> removed = fixture.Files.RmdirAsync(FileSystemFixture.Root, first, "in"u8).AsTask();
        AttributeChange change = new(SetAttrMask.Mode, 0x1C0, 0, 0, 0, 0, 0);
        Task<Outcome<Attributes>> changed = fixture.Files.SetAttrAsync(FileSystemFixture.Root, first, change).AsTask();
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        Assert.Equal((Errno.Ok, Errno.Ok), (fixture.Wait(removed), fixture.Wait(changed).Error));
        Assert.Equal(0x41C0u, fixture.Wait(fixture.Files.GetAttrAsync(FileSystemFixture.Root, first)).Value.Mode);
    }

    [Fact]
    public void ModesAndTimesThatAreSetNextAreCached()
    {
        using FileSystemFixture fixture = new();
        fixture.Create("a");
        AttributeChange change = new(SetAttrMask.Mode, 0x1C0, 0, 0, 0, 0, 0);
        fixture.Wait(fixture.Files.SetAttrAsync(FileSystemFixture.Root, Root, change));
        Assert.Equal(0x41C0u, fixture.Wait(fixture.Files.GetAttrAsync(FileSystemFixture.Root, Root)).Value.Mode);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5_000)]
    public void AttributesAgeAsOthersDo(long attributeMicros)
    {
        using FileSystemFixture fixture = new(attributeMicros: attributeMicros);
        fixture.Create("a");
        Thread.Sleep(10);
        fixture.Loop.Post(() => { });
        fixture.Loop.RunOnce();
        AssertAsked(fixture, Root);
    }

    private static FileHandle MakeDirectory(FileSystemFixture fixture, FileHandle parent, ReadOnlySpan<byte> name) =>
        fixture.Wait(fixture.Files.MkdirAsync(FileSystemFixture.Root, parent, name, 0x1FF)).Value.Handle;

    /// <summary>Holds this operation back, and none after it.</summary>
    /// <returns>Lets it be executed.</returns>
    private static Action BeginMakingDirectory(FileSystemFixture fixture, FileHandle parent, ReadOnlySpan<byte> name)
    {
        fixture.Invoker.Held = true;
        Task<Outcome<Attributes>> made = fixture.Files.MkdirAsync(FileSystemFixture.Root, parent, name, 0x1FF).AsTask();
        fixture.Invoker.Held = false;
        return () =>
        {
            fixture.Invoker.Run(0)();
            Assert.False(fixture.Wait(made).Failed);
        };
    }

    private static void AssertCached(FileSystemFixture fixture, FileHandle directory) =>
        Assert.Equal(0, Questions(fixture, directory));

    private static void AssertAsked(FileSystemFixture fixture, FileHandle directory) =>
        Assert.Equal(1, Questions(fixture, directory));

    /// <summary>How many operations it takes to get the directory's attributes.</summary>
    private static int Questions(FileSystemFixture fixture, FileHandle directory)
    {
        int before = fixture.Drive.Log.Count;
        Attributes attributes = fixture.Wait(fixture.Files.GetAttrAsync(FileSystemFixture.Root, directory)).Value;
        Assert.Equal(fixture.Drive[directory].Attributes, attributes);
        return fixture.Drive.Log.Count - before;
    }
}
