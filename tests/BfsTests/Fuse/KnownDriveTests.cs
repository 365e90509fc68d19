using BfsClient.Rpc;
using BfsCore;
using BfsCore.FileProtocol;
using BfsSim;
using BfsSim.Nodes;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>
/// What is answered from kept results is what the replicas would answer, byte for byte, whatever this mount and others
/// change in between.
/// </summary>
public sealed class KnownDriveTests : IDisposable
{
    private readonly LeasingService _service = new();
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private DriveInBytes _invoker;

    public KnownDriveTests() => _invoker = new DriveInBytes(_service);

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
            // Handles that others made are known to this mount too, since names are few.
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
        Assert.InRange(_invoker.Answered, 2000, 30_000);
    }

    [Theory]
    [InlineData(1, 1000, 2000)]
    [InlineData(2, 1000, 2000)]
    [InlineData(3, 20, 100)]
    [InlineData(4, 9, 100)]
    [InlineData(5, 5, 10)]
    public void After_operations_that_overtook_each_other_answers_are_right(ulong seed, int mostFiles,
        int leastAnswered)
    {
        _invoker = new DriveInBytes(_service, mostFiles);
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
        Assert.InRange(_invoker.Answered, leastAnswered, 40_000);
    }

    /// <summary>
    /// There is room for two inodes: to take note of the directory, all others are forgotten, but not the file that is
    /// being linked.
    /// </summary>
    [Fact]
    public void What_is_being_changed_is_not_forgotten_for_want_of_room()
    {
        _invoker = new DriveInBytes(_service, mostFiles: 2);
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
    /// Who asks for a file between the removal of one of its names and the result of that gets the attributes of
    /// afterwards.
    /// </summary>
    [Fact]
    public void A_name_is_not_lost_twice()
    {
        FileHandle file = Make(FileOp.Create, "a");
        byte[] getFile = TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file));
        foreach (string name in new[] { "b", "c" })
        {
            // By another mount, so that nothing is known of the file.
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

    /// <summary>Files that come and go do not push out what is known of those that stay.</summary>
    [Fact]
    public void Files_that_are_gone_make_room()
    {
        _invoker = new DriveInBytes(_service, mostFiles: 64);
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
            long answered = _invoker.Answered;
            byte[] missing = Invoke(LookUp(directory, "missing"), readOnly: true);
            Assert.Equal((Errno.ENOENT, answered + 1), ((Errno)BitConverter.ToInt32(missing), _invoker.Answered));
        }
    }

    /// <summary>
    /// After a mount, and when a lease was lost, nothing is known of directories that were there before.
    /// </summary>
    [Fact]
    public void Who_asks_for_several_names_in_a_directory_gets_to_know_all()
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
    public void Who_looks_up_a_name_in_a_small_directory_gets_to_know_all()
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
    public void Who_goes_on_asking_for_names_in_a_large_directory_gets_to_know_all(int mostFiles, int least, int most)
    {
        for (int i = 0; i < 5000; i++)
        {
            Make(FileOp.Create, $"name{i}");
        }
        _invoker = new DriveInBytes(_service, mostFiles);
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
    /// What is known of its files is forgotten from time to time, and comes again with its neighbours'; its names stay.
    /// </summary>
    [Fact]
    public void A_directory_with_more_files_than_are_remembered_is_known_whole()
    {
        const int files = 2500;
        _invoker = new DriveInBytes(_service, mostFiles: 1000);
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
    /// Who may search a directory but not list it asks for each name once, and for the listing once in all.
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
    /// The workload numbers its operations by the caller's group; what is kept of a directory is for one caller.
    /// </summary>
    internal static byte[] SameCaller(byte[] operation)
    {
        const int groupAt = 12;
        operation.AsSpan(groupAt, sizeof(uint)).Clear();
        return operation;
    }
}
