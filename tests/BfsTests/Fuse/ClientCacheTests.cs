using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;
using BfsSim.Nodes;

namespace BfsTests.Fuse;

/// <summary>
/// Cache hits equal the replicas' replies byte for byte, whatever this mount and others change in between.
/// </summary>
public sealed class ClientCacheTests : IDisposable
{
    private readonly TestDrive _drive = TestDrive.Started(stepNanos: 1);
    private EncodedMount _mount;

    public ClientCacheTests() => _mount = new EncodedMount(_drive);

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Cache_hits_match_the_replicas_while_another_mount_changes_the_same_files(ulong seed)
    {
        var random = new SimRandom(seed);
        int operations = TestSize.Of(15_000, longRun: 30_000);
        SimOptions options =
            SimOptions.Draw(random.Fork()) with { Operations = operations, ReadsPerMille = 700, Keys = 6 };
        var mine = new FileWorkload(options, random.Fork());
        var others = new FileWorkload(options, random.Fork());
        while (mine.Remaining > 0)
        {
            // This mount also finds the handles that others created, since names are few.
            byte[] operation = SameCaller(mine.Next().Operation);
            bool readOnly = _drive.IsReadOnly(operation);
            byte[]? expected = readOnly ? _drive.Own.Execute(operation) : null;
            byte[] result = _mount.Execute(operation);
            if (expected is not null)
            {
                Assert.Equal(expected, result);
            }
            mine.Completed(operation, result);
            if (random.PerMille(100))
            {
                operation = SameCaller(others.Next().Operation);
                others.Completed(operation, _drive.Other.Execute(operation));
            }
        }
        Assert.InRange(_mount.Hits, 2000 * operations / 30_000, operations);
    }

    [Theory]
    [InlineData(1, 1000, 2000)]
    [InlineData(2, 1000, 2000)]
    [InlineData(3, 20, 100)]
    [InlineData(4, 9, 100)]
    [InlineData(5, 5, 10)]
    public void Cache_hits_match_the_replicas_after_reordered_operations(ulong seed, int maxInodes,
        int leastAnswered)
    {
        _mount = new EncodedMount(_drive, maxInodes);
        var random = new SimRandom(seed);
        int operations = TestSize.Of(20_000, longRun: 40_000);
        byte[][] bodies = [.. Enumerable.Range(0, 6).Select(_ => new byte[Limits.MaxResultBytes])];
        SimOptions options =
            SimOptions.Draw(random.Fork()) with { Operations = operations, ReadsPerMille = 600, Keys = 6 };
        var workload = new FileWorkload(options, random.Fork());
        while (workload.Remaining > 0)
        {
            _drive.Own.IsCutOff = true;
            var pending = new List<(byte[] Operation, byte[] Body, ValueTask<InvokeResult> Result)>();
            for (int i = random.Below(6); i >= 0; i--)
            {
                byte[] operation = SameCaller(workload.Next().Operation);
                pending.Add((operation, bodies[i], _mount.InvokeAsync(operation, bodies[i])));
            }
            _drive.Own.CompleteInAnyOrder(random);
            _drive.Own.IsCutOff = false;
            foreach ((byte[] operation, byte[] body, ValueTask<InvokeResult> result) in pending)
            {
                workload.Completed(operation, EncodedMount.ResultOf(result, body));
            }
            for (int i = 0; i < 8; i++)
            {
                byte[] operation = SameCaller(workload.Next().Operation);
                if (_drive.IsReadOnly(operation))
                {
                    byte[] expected = _drive.Own.Execute(operation);
                    Assert.Equal(expected, _mount.Execute(operation));
                }
            }
        }
        Assert.InRange(_mount.Hits, leastAnswered * operations / 40_000, operations);
    }

    /// <summary>
    /// The cache holds two inodes: adding the directory evicts all others, but not the file that is being linked.
    /// </summary>
    [Fact]
    public void An_inode_with_a_mutation_in_flight_is_not_evicted()
    {
        _mount = new EncodedMount(_drive, maxInodes: 2);
        FileHandle file = _drive.Own.HandleFrom(Ops.Create(FileHandle.Root, "file"));
        FileHandle other = _drive.Own.HandleFrom(Ops.Create(FileHandle.Root, "other"));
        FileHandle directory = _drive.Own.HandleFrom(Ops.Mkdir(FileHandle.Root, "directory"));
        byte[] getFile = Ops.GetAttr(file);
        _mount.Execute(Ops.GetAttr(other));

        _drive.Own.IsCutOff = true;
        ValueTask<InvokeResult> link = _mount.InvokeAsync(Ops.Link(file, directory, "name"), new byte[1000]);
        ValueTask<InvokeResult> read = _mount.InvokeAsync(getFile, new byte[1000]);
        _drive.Own.CompleteLast();
        _drive.Own.CompleteLast();
        _drive.Own.IsCutOff = false;
        Assert.True(link.IsCompleted && read.IsCompleted);
        Assert.Equal(_drive.Own.Execute(getFile), _mount.Execute(getFile));
    }

    /// <summary>
    /// A read request between the removal of one of a file's names and its result gets the later attributes.
    /// </summary>
    [Fact]
    public void An_unlink_lowers_the_cached_link_count_once()
    {
        FileHandle file = _drive.Own.HandleFrom(Ops.Create(FileHandle.Root, "a"));
        byte[] getFile = Ops.GetAttr(file);
        foreach (string name in new[] { "b", "c" })
        {
            // By another mount, so that the file is not cached.
            _drive.Other.Execute(Ops.Link(file, FileHandle.Root, name));
        }
        var random = new SimRandom(1);
        byte[] body = new byte[1000];
        _drive.Own.IsCutOff = true;
        ValueTask<InvokeResult> unlink = _mount.InvokeAsync(Ops.Unlink(FileHandle.Root, "a"), body);
        _drive.Own.Advance(random);
        _drive.Own.IsCutOff = false;
        Assert.Equal(_drive.Own.Execute(getFile), _mount.Execute(getFile));
        _drive.Own.Advance(random);
        Assert.Equal(Errno.Ok, Ops.StatusOf(EncodedMount.ResultOf(unlink, body)));
        Assert.Equal(_drive.Own.Execute(getFile), _mount.Execute(getFile));
    }

    /// <summary>Short-lived files do not evict those that stay.</summary>
    [Fact]
    public void Files_that_are_gone_make_room()
    {
        _mount = new EncodedMount(_drive, maxInodes: 64);
        byte[] made = _mount.Execute(Ops.Mkdir(FileHandle.Root, "directory"));
        FileHandle directory = new WireReader(made.AsSpan(sizeof(int))).Attributes().Handle;
        for (int i = 0; i < 500; i++)
        {
            _mount.Execute(Ops.Create(directory, $"{i}"));
            _mount.Execute(Ops.Unlink(directory, $"{i}"));
            long answered = _mount.Hits;
            byte[] missing = _mount.Execute(Ops.Lookup(directory, "missing"));
            Assert.Equal((Errno.ENOENT, answered + 1), (Ops.StatusOf(missing), _mount.Hits));
        }
    }

    /// <summary>After a mount, and after a lost lease, existing directories are not cached.</summary>
    [Fact]
    public void Several_misses_in_a_directory_cache_all_its_dentries()
    {
        for (int i = 0; i < 1500; i++)
        {
            _drive.Own.HandleFrom(Ops.Create(FileHandle.Root, $"name{i}"));
        }
        for (int round = 0; round < 2; round++)
        {
            _drive.Own.Log.Clear();
            for (int i = 0; i < 100; i++)
            {
                _mount.Execute(Ops.Lookup(FileHandle.Root, $"name{i}"));
                _mount.Execute(Ops.Lookup(FileHandle.Root, $"other{i}"));
            }
            Assert.InRange(_drive.Own.Log.Count, 3, 12);
            _drive.Own.BreakLease();
        }
    }

    [Fact]
    public void A_single_miss_in_a_small_directory_caches_all_its_dentries()
    {
        FileHandle directory = _drive.Own.HandleFrom(Ops.Mkdir(FileHandle.Root, "directory"));
        for (int i = 0; i < 50; i++)
        {
            _drive.Own.Execute(Ops.Create(directory, $"name{i}"));
        }
        _mount.Execute(Ops.Lookup(FileHandle.Root, "directory").By(1000));
        _drive.Own.Log.Clear();
        for (int i = 0; i < 100; i++)
        {
            byte[] result = _mount.Execute(Ops.Lookup(directory, $"name{i}").By(1000));
            Assert.Equal(i < 50 ? Errno.Ok : Errno.ENOENT, Ops.StatusOf(result));
        }
        Assert.Single(_drive.Own.Log);
    }

    /// <summary>Of a large one, parts come with every few names; if there is no room for all, none do.</summary>
    [Theory]
    [InlineData(1 << 17, 1, 100)]
    [InlineData(4000, 1, 100)]
    [InlineData(200, 1000, 1000)]
    public void Continued_misses_in_a_large_directory_cache_all_its_dentries(int maxInodes, int least, int most)
    {
        for (int i = 0; i < 5000; i++)
        {
            _drive.Own.HandleFrom(Ops.Create(FileHandle.Root, $"name{i}"));
        }
        _mount = new EncodedMount(_drive, maxInodes);
        _mount.Execute(Ops.GetAttr(FileHandle.Root));
        _drive.Own.Log.Clear();
        for (int i = 0; i < 1000; i++)
        {
            byte[] result = _mount.Execute(Ops.Lookup(FileHandle.Root, $"other{i}"));
            Assert.Equal(Errno.ENOENT, Ops.StatusOf(result));
        }
        Assert.InRange(_drive.Own.Log.Count, least, most);
    }

    /// <summary>
    /// Its inodes are evicted from time to time; their attributes and its dentries stay.
    /// </summary>
    [Fact]
    public void A_directory_with_more_files_than_cached_inodes_is_cached_completely()
    {
        const int files = 2500;
        _mount = new EncodedMount(_drive, maxInodes: 1000);
        byte[] made = _mount.Execute(Ops.Mkdir(FileHandle.Root, "directory"));
        FileHandle directory = new WireReader(made.AsSpan(sizeof(int))).Attributes().Handle;
        for (int i = 0; i < files; i++)
        {
            _mount.Execute(Ops.Create(directory, $"name{i}"));
        }
        _drive.Own.Log.Clear();
        for (int i = 0; i < files; i++)
        {
            byte[] result = _mount.Execute(Ops.Lookup(directory, $"other{i}"));
            Assert.Equal(Errno.ENOENT, Ops.StatusOf(result));
        }
        Assert.Equal(Errno.Ok, Ops.StatusOf(_mount.Execute(Ops.Lookup(directory, "name0"))));
        Assert.Empty(_drive.Own.Log);
    }

    /// <summary>
    /// A user who may search a directory but not list it looks up each name once, and tries the listing only once.
    /// </summary>
    [Fact]
    public void A_directory_that_may_not_be_listed_is_not_asked_for_again()
    {
        FileHandle directory = _drive.Own.HandleFrom(Ops.Mkdir(FileHandle.Root, "directory"));
        _mount.Execute(Ops.SetAttr(directory, SetAttrMask.Mode, 0x1c9));
        _drive.Own.Log.Clear();
        for (int i = 0; i < 20; i++)
        {
            byte[] result = _mount.Execute(Ops.Lookup(directory, $"name{i}").By(1000));
            Assert.Equal(Errno.ENOENT, Ops.StatusOf(result));
        }
        Assert.Equal(21, _drive.Own.Log.Count);
    }

    /// <summary>
    /// The workload numbers its operations by the caller's group, but cached permissions are per credentials.
    /// </summary>
    internal static byte[] SameCaller(byte[] operation)
    {
        const int groupAt = 12;
        operation.AsSpan(groupAt, sizeof(uint)).Clear();
        return operation;
    }
}
