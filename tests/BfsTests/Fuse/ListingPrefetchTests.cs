using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>
/// The C library's opendir asks for a directory's attributes before it lists it: both come by one operation.
/// </summary>
public sealed class ListingPrefetchTests : IDisposable
{
    private static readonly Caller Somebody = new(Uid: 7, Gid: 7);

    private readonly LoopMount _fixture = new();

    public ListingPrefetchTests()
    {
        // So that the root directory is not cached.
        _fixture.Files.Release(_fixture.Create("a"));
        _fixture.NowMicros += 2_000_000;
    }

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void Attributes_and_names_come_together()
    {
        OpenFile root = Open();
        Asks(() => Assert.Equal(Direct().CtimeNanos, Attributes().CtimeNanos), FileOp.GetAttr, FileOp.Readdir);
        Asks(() => Assert.Equal(". .. a", Names(root)));
    }

    [Fact]
    public void A_listing_that_is_begun_again_is_fetched_again()
    {
        OpenFile root = Open();
        Attributes();
        Names(root);
        Asks(() => Assert.Equal(". .. a", Names(root)), FileOp.Readdir);
    }

    [Fact]
    public void A_local_change_after_the_prefetch_is_listed()
    {
        OpenFile root = Open();
        Attributes();
        _fixture.Files.Release(_fixture.Create("b"));
        Asks(() => Assert.Equal(". .. a b", Names(root)), FileOp.Readdir);
    }

    [Fact]
    public void A_change_in_another_directory_keeps_the_prefetched_listing()
    {
        OpenFile directory = _fixture.Files.OpenDirectory(LoopMount.Root, MakeDirectory());
        Asks(() => Assert.Equal(". .. 0 1 2",
            Names(OpenWithAttributes(directory, () => _fixture.Files.Release(_fixture.Create("c"))), unsettled: "..")),
            FileOp.Readdir, FileOp.Create);
        Asks(() => Assert.Equal(". .. 0 1 2", Names(directory)), FileOp.Readdir);
    }

    [Fact]
    public void Any_rename_discards_the_prefetched_listing()
    {
        OpenFile directory = _fixture.Files.OpenDirectory(LoopMount.Root, MakeDirectory());
        void Rename() => _fixture.Wait(
            _fixture.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "a"u8, directory.Handle, "3"u8,
                RenameFlags.None));
        Asks(() => Assert.Equal(". .. 0 1 2 3", Names(OpenWithAttributes(directory, Rename))), FileOp.Readdir,
            FileOp.Rename, FileOp.Readdir);
    }

    [Fact]
    public void An_expired_listing_is_fetched_again()
    {
        OpenFile root = Open();
        Attributes();
        _fixture.NowMicros += 1_000_000;
        Asks(() => Assert.Equal(". .. a", Names(root)), FileOp.Readdir);
    }

    [Fact]
    public void A_listing_continues_after_a_getattr()
    {
        OpenFile root = Open();
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.ReadDirectoryAsync(root, 0, 4096, null)));
        root.NextEntry();
        Asks(() => Attributes());
        Asks(() => Assert.Equal(".. a", Names(root, cookie: 1)));
    }

    [Fact]
    public void Attributes_that_arrive_after_the_listing_began_do_not_serve_it_when_it_is_begun_again()
    {
        OpenFile root = Open();
        _fixture.Invoker.Held = true;
        Task<Outcome<FileAttributes>> attributes = _fixture.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root)
            .AsTask();
        Task<Errno> listing = _fixture.Files.ReadDirectoryAsync(root, 0, 4096, null).AsTask();
        _fixture.Invoker.ExecuteBoth(secondFirst: false, lateFirst: true);
        Assert.Equal(Errno.Ok, _fixture.Wait(listing));
        Assert.False(_fixture.Wait(attributes).Failed);
        Asks(() => Assert.Equal(". .. a", Names(root)), FileOp.Readdir);
    }

    [Fact]
    public void A_user_who_may_not_list_a_directory_still_gets_its_attributes()
    {
        AttributeChange change = new(SetAttrMask.Mode, 0x1C9, 0, 0, 0, 0, 0);
        Assert.False(_fixture.Wait(_fixture.Files.SetAttrAsync(LoopMount.Root, FileHandle.Root, change)).Failed);
        _fixture.NowMicros += 2_000_000;
        _fixture.Files.OpenDirectory(Somebody, FileHandle.Root);
        Asks(() => Assert.Equal(0x41C9u, Attributes(Somebody).Mode), FileOp.Readdir, FileOp.GetAttr);
    }

    [Fact]
    public void A_getattr_by_another_user_than_the_opener_prefetches_nothing()
    {
        Open();
        Asks(() => Attributes(Somebody), FileOp.GetAttr);
    }

    private FileHandle MakeDirectory(int names = 3)
    {
        FileHandle directory = _fixture.Wait(_fixture.Files.MkdirAsync(LoopMount.Root, FileHandle.Root, "d"u8,
            0x1FF)).Value.Handle;
        for (int i = 0; i < names; i++)
        {
            byte[] name = Encoding.UTF8.GetBytes($"{i}");
            _fixture.Files.Release(_fixture.Wait(_fixture.Files.CreateAsync(LoopMount.Root, directory, name,
                0x1A4, OpenMode.ReadWrite)).Value);
        }
        _fixture.NowMicros += 2_000_000;
        return directory;
    }

    private OpenFile OpenWithAttributes(OpenFile directory, Action meanwhile)
    {
        Assert.False(_fixture.Wait(_fixture.Files.GetAttrAsync(LoopMount.Root, directory.Handle)).Failed);
        meanwhile();
        return directory;
    }

    private OpenFile Open() => _fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);

    private FileAttributes Attributes(Caller? caller = null)
    {
        Outcome<FileAttributes> outcome = _fixture.Wait(_fixture.Files.GetAttrAsync(caller
            ?? LoopMount.Root, FileHandle.Root));
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    /// <summary>As another mount sees them.</summary>
    private FileAttributes Direct()
    {
        using LoopMount other = new(drive: _fixture.Drive);
        FileAttributes attributes = other.Wait(other.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root)).Value;
        _fixture.Invoker.Submitted.AddRange(other.Invoker.Submitted);
        return attributes;
    }

    /// <param name="unsettled">The name with which no attributes come.</param>
    private string Names(OpenFile directory, ulong cookie = 0, string unsettled = "")
    {
        var names = new List<string>();
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.ReadDirectoryAsync(directory, cookie, 4096, null)));
        while (_fixture.Files.TryPeekEntry(directory, out DirectoryEntry entry))
        {
            names.Add(Encoding.UTF8.GetString(entry.Name));
            Assert.Equal(names[^1] != unsettled, entry.HasValidAttributes);
            directory.NextEntry();
        }
        return string.Join(' ', names.Order(StringComparer.Ordinal));
    }

    private void Asks(Action calls, params FileOp[] expected)
    {
        int before = _fixture.Invoker.Submitted.Count;
        calls();
        Assert.Equal(expected, _fixture.Invoker.Submitted.Skip(before).Select(o => o.Op));
    }
}
