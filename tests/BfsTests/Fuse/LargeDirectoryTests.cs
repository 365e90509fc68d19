using System.Text;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>A directory with more files than cached inodes takes few requests per name, in bounded memory.</summary>
public sealed class LargeDirectoryTests : IDisposable
{
    private const int Names = 6000;
    private const int MaxInodes = 2048;

    private static readonly Caller s_root = LoopMount.Root;

    private readonly TestDrive _drive = new();
    private TimedMount _mount = null!;
    private FileHandle _directory;

    private List<FileOp> Requests => _drive.Own.Log;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void Creating_listing_and_random_lookups_read_nothing_from_the_replicas()
    {
        Fill(MaxInodes, isAlone: false);
        Assert.InRange(Requests.Count, 0, Names / 16);
        Requests.Clear();
        string[] names = [.. List().SelectMany(page => page)];
        Assert.Equal(Names, names.Length);
        new Random(1).Shuffle(names);
        Assert.All(names, name => Assert.False(_mount.Find(name, _directory).Failed));
        Assert.DoesNotContain(Requests, op => op is FileOp.Lookup or FileOp.Readdir or FileOp.GetAttr);
    }

    /// <summary>GNU rm reads a batch of names, and removes them in inode order.</summary>
    [Theory]
    [InlineData(MaxInodes * 3 / 4, false)]
    [InlineData(Names, false)]
    [InlineData(Names, true)]
    public void Removals_in_inode_order_are_requested_in_that_order(int batchNames, bool isCreatedInListingOrder)
    {
        Fill(MaxInodes, isAlone: false, names: 0);
        IEnumerable<string> names = Enumerable.Range(0, Names).Select(i => $"name{i}");
        foreach (string name in isCreatedInListingOrder ? names.OrderBy(name => NameHash.KeyOf(Bytes(name))) : names)
        {
            Create(_directory, name);
        }
        _drive.Idle(11);
        Requests.Clear();
        foreach (string[] batch in List().SelectMany(page => page).Chunk(batchNames))
        {
            Array.ForEach([.. batch.OrderBy(name => _mount.Find(name, _directory).Value.Handle.Inode)], Remove);
        }
        _drive.Idle(0.1);
        Assert.InRange(Requests.Count(op => op is FileOp.Delegate or FileOp.Unlink), 1, Names / 32);
        Assert.Equal((0, 0L), (_mount.Mutator.Mispredicted, (long)_mount.Stat(_directory).Names));
    }

    [Theory]
    [InlineData(true, true)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public void Removals_in_shuffled_batches_are_predicted(bool isAlone, bool isCached)
    {
        Fill(MaxInodes, isAlone);
        if (!isCached)
        {
            _drive.Own.BreakLease();
        }
        _drive.Idle(11);
        Requests.Clear();
        Random random = new(1);
        foreach (string[] batch in List().SelectMany(page => page).Chunk(MaxInodes * 3 / 4))
        {
            random.Shuffle(batch);
            Array.ForEach(batch, Remove);
        }
        _drive.Idle(0.1);
        Assert.InRange(Requests.Count, 0, Names / 16);
        Assert.Equal((0, 0L), (_mount.Mutator.Mispredicted, (long)_mount.Stat(_directory).Names));
    }

    [Fact]
    public void Scattered_removals_do_not_each_request_their_neighbours()
    {
        Fill(MaxInodes, isAlone: false);
        _drive.Idle(11);
        Requests.Clear();
        for (int i = 0; i < 500; i++)
        {
            Remove($"name{i}");
        }
        Assert.InRange(Requests.Count(op => op == FileOp.Delegate), 1, 50);
    }

    [Fact]
    public void Beyond_the_cache_a_lookup_costs_one_request()
    {
        const int maxInodes = 512;
        Fill(maxInodes, isAlone: true);
        Assert.InRange(_mount.Stack.Cache.Inodes.FileCount, 0, maxInodes + _mount.Stack.Cache.Inodes.MaxFiles);
        Requests.Clear();
        for (int i = 0; i < 500; i++)
        {
            Assert.False(_mount.Find($"name{i}", _directory).Failed);
        }
        Assert.Equal(Enumerable.Repeat(FileOp.Lookup, 500), Requests);
    }

    [Fact]
    public void Cold_attributes_miss_no_change()
    {
        Fill(maxInodes: 16, isAlone: false, names: 100);
        FileHandle[] files =
            [.. Enumerable.Range(0, 100).Select(i => _mount.Find($"name{i}", _directory).Value.Handle)];
        _drive.Idle(11);
        _drive.Other.Succeed(Ops.SetAttr(files[0], SetAttrMask.Mode, 0x100));
        _drive.Wait(_mount.Files.LinkAsync(s_root, files[1], _directory, "second"u8));
        Array.ForEach(files, file => _mount.Stat(file));
        Remove("second");
        _drive.Idle(11);
        Assert.All(files, file => Assert.Equal(_drive.AttributesOf(file), _mount.Stat(file)));
    }

    [Fact]
    public void A_directory_in_use_outlasts_the_files_of_others()
    {
        Fill(maxInodes: 64, isAlone: true, names: 10);
        FileHandle other = _mount.Mkdir("other");
        Requests.Clear();
        for (int i = 0; i < 500; i++)
        {
            Create(other, $"name{i}");
            Assert.Equal(Errno.ENOENT, _mount.Find($"missing{i}", _directory).Error);
        }
        Assert.DoesNotContain(Requests, op => op is FileOp.Lookup or FileOp.Readdir);
    }

    private void Fill(int maxInodes, bool isAlone, int names = Names)
    {
        _mount = new TimedMount(_drive, delegates: true, maxInodes: maxInodes);
        if (!isAlone)
        {
            _ = new TimedMount(_drive, delegates: true);
        }
        _directory = _mount.Mkdir("large");
        for (int i = 0; i < names; i++)
        {
            Create(_directory, $"name{i}");
        }
        _drive.Idle(0.1);
    }

    private void Create(FileHandle directory, string name)
    {
        Assert.Equal(Errno.ENOENT, _mount.Find(name, directory).Error);
        Assert.False(_drive.Wait(_mount.Files.MknodAsync(s_root, directory, Bytes(name), 0x81a4, rdev: 0)).Failed);
    }

    private void Remove(string name)
    {
        Assert.False(_mount.Find(name, _directory).Failed);
        Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.UnlinkAsync(s_root, _directory, Bytes(name))));
    }

    private IEnumerable<List<string>> List()
    {
        OpenFile open = _mount.Files.OpenDirectory(s_root, _directory);
        for (ulong cookie = 0; cookie != FileLimits.EndCookie;)
        {
            yield return ReadPage(open, ref cookie);
        }
        _mount.Files.Release(open);
    }

    private List<string> ReadPage(OpenFile open, ref ulong cookie)
    {
        Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.ReadDirectoryAsync(open, cookie, 4096, call: null)));
        List<string> names = [];
        for (cookie = FileLimits.EndCookie; _mount.Files.TryPeekEntry(open, out DirectoryEntry entry); open.NextEntry())
        {
            cookie = entry.NextCookie;
            names.Add(Encoding.UTF8.GetString(entry.Name));
        }
        names.RemoveAll(name => name is "." or "..");
        return names;
    }
}
