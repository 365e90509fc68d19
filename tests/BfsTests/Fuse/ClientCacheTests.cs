using BfsCore;
using BfsCore.FileProtocol;
using BfsSim;
using BfsSim.Nodes;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>
/// Cache hits equal the replicas' replies byte for byte, whatever this mount and others change in between.
/// </summary>
public sealed class ClientCacheTests : IDisposable
{
    private readonly LeasingService _service = new();
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private DriveInBytes _invoker;

    public ClientCacheTests() => _invoker = new DriveInBytes(_service);

    public void Dispose() => _service.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Answers_are_those_of_the_replicas_while_others_change_the_same(ulong seed)
    {
        var random = new SimRandom(seed);
        SimOptions options = SimOptions.Draw(random.Fork()) with { Operations = 30_000, ReadsPerMille = 700, Keys = 6 };
        var mine = new FileWorkload(options, random.Fork());
        var others = new FileWorkload(options, random.Fork());
        while (mine.Remaining > 0)
        {
            // This mount also finds the handles that others created, since names are few.
            byte[] operation = SameCaller(mine.Next().Operation);
            bool readOnly = _service.IsReadOnly(operation);
            byte[]? expected = readOnly ? _service.Execute(operation, own: true) : null;
            byte[] result = Invoke(operation, readOnly);
            if (expected is not null)
            {
                Assert.Equal(expected, result);
            }
            mine.Completed(operation, result);
            if (random.PerMille(100))
            {
                operation = SameCaller(others.Next().Operation);
                others.Completed(operation, _service.Execute(operation, own: false));
            }
        }
        Assert.InRange(_invoker.Hits, 2000, 30_000);
    }

    [Theory]
    [InlineData(1, 1000, 2000)]
    [InlineData(2, 1000, 2000)]
    [InlineData(3, 20, 100)]
    [InlineData(4, 9, 100)]
    [InlineData(5, 5, 10)]
    public void After_operations_that_overtook_each_other_answers_are_right(ulong seed, int maxInodes,
        int leastAnswered)
    {
        _invoker = new DriveInBytes(_service, maxInodes);
        var random = new SimRandom(seed);
        SimOptions options = SimOptions.Draw(random.Fork()) with { Operations = 40_000, ReadsPerMille = 600, Keys = 6 };
        var workload = new FileWorkload(options, random.Fork());
        while (workload.Remaining > 0)
        {
            _service.Holds = true;
            var pending = new List<(byte[] Operation, byte[] Body, ValueTask<InvokeResult> Result)>();
            for (int i = random.Below(6); i >= 0; i--)
            {
                byte[] operation = SameCaller(workload.Next().Operation);
                byte[] body = new byte[Limits.MaxResultBytes];
                pending.Add((operation, body, _invoker.InvokeAsync(operation, _service.IsReadOnly(operation), body)));
            }
            _service.CompleteInAnyOrder(random);
            _service.Holds = false;
            foreach ((byte[] operation, byte[] body, ValueTask<InvokeResult> result) in pending)
            {
                workload.Completed(operation, Completed(result, body));
            }
            for (int i = 0; i < 8; i++)
            {
                byte[] operation = SameCaller(workload.Next().Operation);
                if (_service.IsReadOnly(operation))
                {
                    byte[] expected = _service.Execute(operation, own: true);
                    Assert.Equal(expected, Invoke(operation, readOnly: true));
                }
            }
        }
        Assert.InRange(_invoker.Hits, leastAnswered, 40_000);
    }

    /// <summary>
    /// The cache holds two inodes: adding the directory evicts all others, but not the file that is being linked.
    /// </summary>
    [Fact]
    public void An_inode_with_a_mutation_in_flight_is_not_evicted()
    {
        _invoker = new DriveInBytes(_service, maxInodes: 2);
        FileHandle file = Make(FileOp.Create, "file"), other = Make(FileOp.Create, "other"),
            directory = Make(FileOp.Mkdir, "directory");
        byte[] getFile = TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file));
        Invoke(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(other)), readOnly: true);

        _service.Holds = true;
        ValueTask<InvokeResult> link = _invoker.InvokeAsync(TestVolume.Operation(FileOp.Link, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Handle(directory);
            w.Name("name"u8);
        }), readOnly: false, new byte[1000]);
        ValueTask<InvokeResult> read = _invoker.InvokeAsync(getFile, readOnly: true, new byte[1000]);
        _service.CompleteLast();
        _service.CompleteLast();
        _service.Holds = false;
        Assert.True(link.IsCompleted && read.IsCompleted);
        Assert.Equal(_service.Execute(getFile, own: true), Invoke(getFile, readOnly: true));
    }

    /// <summary>
    /// A read request between the removal of one of a file's names and its result gets the later attributes.
    /// </summary>
    [Fact]
    public void A_name_is_not_lost_twice()
    {
        FileHandle file = Make(FileOp.Create, "a");
        byte[] getFile = TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file));
        foreach (string name in new[] { "b", "c" })
        {
            // By another mount, so that the file is not cached.
            _service.Execute(TestVolume.Operation(FileOp.Link, (ref WireWriter w) =>
            {
                w.Handle(file);
                w.Handle(FileHandle.Root);
                w.Name(TestVolume.Bytes(name));
            }), own: false);
        }
        var random = new SimRandom(1);
        byte[] body = new byte[1000];
        _service.Holds = true;
        ValueTask<InvokeResult> unlink = _invoker.InvokeAsync(TestVolume.Operation(FileOp.Unlink, (ref WireWriter w) =>
        {
            w.Handle(FileHandle.Root);
            w.Name("a"u8);
            w.U16(0);
        }), readOnly: false, body);
        _service.Advance(random);
        _service.Holds = false;
        Assert.Equal(_service.Execute(getFile, own: true), Invoke(getFile, readOnly: true));
        _service.Advance(random);
        Assert.Equal(Errno.Ok, (Errno)BitConverter.ToInt32(Completed(unlink, body)));
        Assert.Equal(_service.Execute(getFile, own: true), Invoke(getFile, readOnly: true));
    }

    /// <summary>Short-lived files do not evict those that stay.</summary>
    [Fact]
    public void Files_that_are_gone_make_room()
    {
        _invoker = new DriveInBytes(_service, maxInodes: 64);
        byte[] made = Invoke(New(FileOp.Mkdir, FileHandle.Root, "directory"), readOnly: false);
        FileHandle directory = new WireReader(made.AsSpan(sizeof(int))).Attributes().Handle;
        for (int i = 0; i < 500; i++)
        {
            Invoke(New(FileOp.Create, directory, $"{i}"), readOnly: false);
            Invoke(TestVolume.Operation(FileOp.Unlink, (ref WireWriter w) =>
            {
                w.Handle(directory);
                w.Name(TestVolume.Bytes($"{i}"));
                w.U16(0);
            }), readOnly: false);
            long answered = _invoker.Hits;
            byte[] missing = Invoke(LookUp(directory, "missing"), readOnly: true);
            Assert.Equal((Errno.ENOENT, answered + 1), ((Errno)BitConverter.ToInt32(missing), _invoker.Hits));
        }
    }

    /// <summary>After a mount, and after a lost lease, existing directories are not cached.</summary>
    [Fact]
    public void Several_misses_in_a_directory_cache_all_its_dentries()
    {
        for (int i = 0; i < 1500; i++)
        {
            Make(FileOp.Create, $"name{i}");
        }
        for (int round = 0; round < 2; round++)
        {
            int asked = 0;
            _service.Executing = () => asked++;
            for (int i = 0; i < 100; i++)
            {
                Invoke(LookUp(FileHandle.Root, $"name{i}"), readOnly: true);
                Invoke(LookUp(FileHandle.Root, $"other{i}"), readOnly: true);
            }
            Assert.InRange(asked, 3, 12);
            _service.Break();
        }
    }

    [Fact]
    public void One_miss_in_a_small_directory_caches_all_its_dentries()
    {
        FileHandle directory = Make(FileOp.Mkdir, "directory");
        for (int i = 0; i < 50; i++)
        {
            _service.Execute(New(FileOp.Create, directory, $"name{i}"), own: true);
        }
        Invoke(LookUp(FileHandle.Root, "directory", uid: 1000), readOnly: true);
        int asked = 0;
        _service.Executing = () => asked++;
        for (int i = 0; i < 100; i++)
        {
            byte[] result = Invoke(LookUp(directory, $"name{i}", uid: 1000), readOnly: true);
            Assert.Equal(i < 50 ? Errno.Ok : Errno.ENOENT, (Errno)BitConverter.ToInt32(result));
        }
        Assert.Equal(1, asked);
    }

    /// <summary>Of a large one, parts come with every few names; if there is no room for all, none do.</summary>
    [Theory]
    [InlineData(1 << 17, 1, 100)]
    [InlineData(4000, 1, 100)]
    [InlineData(1000, 1000, 1000)]
    public void Continued_misses_in_a_large_directory_cache_all_its_dentries(int maxInodes, int least, int most)
    {
        for (int i = 0; i < 5000; i++)
        {
            Make(FileOp.Create, $"name{i}");
        }
        _invoker = new DriveInBytes(_service, maxInodes);
        Invoke(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(FileHandle.Root)), readOnly: true);
        int asked = 0;
        _service.Executing = () => asked++;
        for (int i = 0; i < 1000; i++)
        {
            byte[] result = Invoke(LookUp(FileHandle.Root, $"other{i}"), readOnly: true);
            Assert.Equal(Errno.ENOENT, (Errno)BitConverter.ToInt32(result));
        }
        Assert.InRange(asked, least, most);
    }

    /// <summary>
    /// Its inodes are evicted from time to time, and refetched with their neighbours; its dentries stay.
    /// </summary>
    [Fact]
    public void A_directory_with_more_files_than_cached_inodes_is_cached_completely()
    {
        const int files = 2500;
        _invoker = new DriveInBytes(_service, maxInodes: 1000);
        byte[] made = Invoke(New(FileOp.Mkdir, FileHandle.Root, "directory"), readOnly: false);
        FileHandle directory = new WireReader(made.AsSpan(sizeof(int))).Attributes().Handle;
        for (int i = 0; i < files; i++)
        {
            Invoke(New(FileOp.Create, directory, $"name{i}"), readOnly: false);
        }
        int asked = 0;
        _service.Executing = () => asked++;
        for (int i = 0; i < files; i++)
        {
            byte[] result = Invoke(LookUp(directory, $"other{i}"), readOnly: true);
            Assert.Equal(Errno.ENOENT, (Errno)BitConverter.ToInt32(result));
        }
        Assert.Equal(0, asked);
        Assert.Equal(Errno.Ok, (Errno)BitConverter.ToInt32(Invoke(LookUp(directory, "name0"), readOnly: true)));
        Assert.Equal(1, asked);
    }

    /// <summary>
    /// A user who may search a directory but not list it looks up each name once, and tries the listing only once.
    /// </summary>
    [Fact]
    public void A_directory_that_may_not_be_listed_is_not_asked_for_again()
    {
        FileHandle directory = Make(FileOp.Mkdir, "directory");
        Invoke(TestVolume.Operation(FileOp.SetAttr, (ref WireWriter w) =>
        {
            w.Handle(directory);
            w.U32((uint)SetAttrMask.Mode);
            w.U32(0x1c9);
            w.Reserve(32).Clear();
        }), readOnly: false);
        int asked = 0;
        _service.Executing = () => asked++;
        for (int i = 0; i < 20; i++)
        {
            byte[] result = Invoke(LookUp(directory, $"name{i}", uid: 1000), readOnly: true);
            Assert.Equal(Errno.ENOENT, (Errno)BitConverter.ToInt32(result));
        }
        Assert.Equal(21, asked);
    }

    private static byte[] LookUp(FileHandle directory, string name, uint uid = 0) =>
        TestVolume.Operation(FileOp.Lookup, (ref WireWriter w) =>
    {
        w.Handle(directory);
        w.Name(TestVolume.Bytes(name));
    }, uid);

    private static byte[] New(FileOp op, FileHandle parent, string name) =>
        TestVolume.Operation(op, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(TestVolume.Bytes(name));
        w.U32(0x1ed);
        w.Reserve(op == FileOp.Create ? 1 : 0).Clear();
    });

    private FileHandle Make(FileOp op, string name)
    {
        byte[] result = _service.Execute(New(op, FileHandle.Root, name), own: true);
        var reader = new WireReader(result.AsSpan(sizeof(int) + (op == FileOp.Create ? 1 : 0)));
        return reader.Attributes().Handle;
    }

    private byte[] Invoke(byte[] operation, bool readOnly) =>
        Completed(_invoker.InvokeAsync(operation, readOnly, _body), _body);

    /// <summary>A whole result, status and body, which is there.</summary>
    private static byte[] Completed(ValueTask<InvokeResult> pending, byte[] body)
    {
        Assert.True(pending.IsCompleted);
        InvokeResult result = pending.Result;
        return [.. BitConverter.GetBytes((int)result.Status), .. body.AsSpan(0, result.BodyBytes)];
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
