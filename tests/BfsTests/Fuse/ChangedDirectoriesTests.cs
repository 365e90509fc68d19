using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using Attributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>When the directory attributes in a mutation's result save a read request, and when they do not.</summary>
public class ChangedDirectoriesTests
{
    private static readonly FileHandle Root = FileHandle.Root;

    [Fact]
    public void A_mutation_of_names_caches_its_directories()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        AssertCached(fixture, Root);
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.SymlinkAsync(LoopMount.Root, d, "s"u8, "x"u8));
        AssertCached(fixture, d);
        fixture.Wait(fixture.Files.RenameAsync(LoopMount.Root, Root, "a"u8, d, "b"u8, RenameFlags.None));
        AssertCached(fixture, d);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.UnlinkAsync(LoopMount.Root, d, "s"u8));
        AssertCached(fixture, d);
        AssertCached(fixture, Root);
        fixture.Files.Release(file);
    }

    /// <summary>They may change directories that their result does not name.</summary>
    [Fact]
    public void A_renamed_directory_is_fetched_again_and_the_parent_of_a_removed_one_is_not()
    {
        using LoopMount fixture = new();
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        FileHandle e = MakeDirectory(fixture, d, "e"u8);
        MakeDirectory(fixture, e, "f"u8);
        AssertCached(fixture, e);
        fixture.Wait(fixture.Files.RenameAsync(LoopMount.Root, d, "e"u8, Root, "g"u8, RenameFlags.None));
        AssertAsked(fixture, e);
        MakeDirectory(fixture, d, "h"u8);
        fixture.Wait(fixture.Files.RmdirAsync(LoopMount.Root, e, "f"u8));
        AssertCached(fixture, e);
        AssertCached(fixture, d);
    }

    [Fact]
    public void A_mutation_in_flight_leaves_other_inodes_cached()
    {
        using LoopMount fixture = new();
        FileHandle d = MakeDirectory(fixture, Root, "d"u8);
        fixture.Create("a");
        Action finish = BeginMakingDirectory(fixture, d, "e"u8);
        AssertCached(fixture, Root);
        finish();
        AssertCached(fixture, Root);
        AssertCached(fixture, d);
    }

    [Fact]
    public void Evicted_attributes_are_fetched_again()
    {
        using LoopMount fixture = new(maxInodes: 20);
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
    public void An_open_directory_is_cached_too()
    {
        using LoopMount fixture = new();
        fixture.Create("a");
        OpenFile root = fixture.Files.OpenDirectory(LoopMount.Root, Root);
        AssertCached(fixture, Root);
        fixture.Wait(fixture.Files.UnlinkAsync(LoopMount.Root, Root, "a"u8));
        AssertCached(fixture, Root);
        fixture.Files.Release(root);
    }

    [Fact]
    public void A_failed_mutation_leaves_its_directory_uncached()
    {
        using LoopMount fixture = new();
        fixture.Create("a");
        Assert.Equal(Errno.ENOENT, fixture.Wait(fixture.Files.UnlinkAsync(LoopMount.Root, Root, "b"u8)));
        AssertAsked(fixture, Root);
    }

    /// <summary>Whatever the order of execution and of results.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Overlapping_mutations_cache_the_newest_attributes(bool secondFirst, bool lateFirst)
    {
        using LoopMount fixture = new();
        fixture.Create("a");
        fixture.Invoker.Held = true;
        Task<Errno> unlinked = fixture.Files.UnlinkAsync(LoopMount.Root, Root, "a"u8).AsTask();
        Task<Outcome<Attributes>> made = fixture.Files.MkdirAsync(LoopMount.Root, Root, "d"u8, 0x1FF).AsTask();
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        Assert.Equal((Errno.Ok, Errno.Ok), (fixture.Wait(unlinked), fixture.Wait(made).Error));
        AssertCached(fixture, Root);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_mode_that_changes_meanwhile_is_seen(bool secondFirst, bool lateFirst)
    {
        using LoopMount fixture = new();
        FileHandle[] directories = [.. "abc"u8.ToArray().Select(name => MakeDirectory(fixture, Root, [name]))];
        Assert.All(directories, d => MakeDirectory(fixture, d, "in"u8));
        FileHandle first = directories[0];
        fixture.Invoker.Held = true;
        Task<Errno> removed = fixture.Files.RmdirAsync(LoopMount.Root, first, "in"u8).AsTask();
        AttributeChange change = new(SetAttrMask.Mode, 0x1C0, 0, 0, 0, 0, 0);
        Task<Outcome<Attributes>> changed = fixture.Files.SetAttrAsync(LoopMount.Root, first, change).AsTask();
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        Assert.Equal((Errno.Ok, Errno.Ok), (fixture.Wait(removed), fixture.Wait(changed).Error));
        Assert.Equal(0x41C0u, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, first)).Value.Mode);
    }

    [Fact]
    public void Modes_and_times_that_are_set_next_are_cached()
    {
        using LoopMount fixture = new();
        fixture.Create("a");
        AttributeChange change = new(SetAttrMask.Mode, 0x1C0, 0, 0, 0, 0, 0);
        fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, Root, change));
        Assert.Equal(0x41C0u, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, Root)).Value.Mode);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5_000)]
    public void Attributes_from_a_mutation_expire_with_their_TTL(long attributeMicros)
    {
        using LoopMount fixture = new(attributeMicros: attributeMicros);
        fixture.Create("a");
        fixture.Turn(afterMicros: 10_000);
        AssertAsked(fixture, Root);
    }

    private static FileHandle MakeDirectory(LoopMount fixture, FileHandle parent, ReadOnlySpan<byte> name) =>
        fixture.Wait(fixture.Files.MkdirAsync(LoopMount.Root, parent, name, 0x1FF)).Value.Handle;

    /// <summary>Holds this operation back, and none after it.</summary>
    /// <returns>Lets it be executed.</returns>
    private static Action BeginMakingDirectory(LoopMount fixture, FileHandle parent, ReadOnlySpan<byte> name)
    {
        fixture.Invoker.Held = true;
        Task<Outcome<Attributes>> made = fixture.Files.MkdirAsync(LoopMount.Root, parent, name, 0x1FF).AsTask();
        fixture.Invoker.Held = false;
        return () =>
        {
            fixture.Invoker.Run(0)();
            Assert.False(fixture.Wait(made).Failed);
        };
    }

    private static void AssertCached(LoopMount fixture, FileHandle directory) =>
        Assert.Equal(0, Questions(fixture, directory));

    private static void AssertAsked(LoopMount fixture, FileHandle directory) =>
        Assert.Equal(1, Questions(fixture, directory));

    /// <summary>How many operations it takes to get the directory's attributes.</summary>
    private static int Questions(LoopMount fixture, FileHandle directory)
    {
        int before = fixture.Client.Log.Count;
        Attributes attributes = fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, directory)).Value;
        Assert.Equal(fixture.Drive.AttributesOf(directory), attributes);
        return fixture.Client.Log.Count - before;
    }
}
