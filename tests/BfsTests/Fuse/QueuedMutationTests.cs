using BfsClient.FileSystem;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.FileProtocol;
using BfsSim;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>
/// Mutations that were acknowledged and are still queued: what is read meanwhile, and what happens if the replicas
/// refuse them.
/// </summary>
public sealed class QueuedMutationTests : IDisposable
{
    private readonly LeasingService _service;
    private readonly ManualTimers _timers;
    private readonly List<LostMutation?> _lost = [];
    private DriveInBytes _invoker;

    public QueuedMutationTests()
        : this(rootSquash: false)
    {
    }

    private QueuedMutationTests(bool rootSquash)
    {
        _service = new LeasingService(rootSquash) { StepNanos = 1000 };
        _timers = new ManualTimers(() => _service.TimeNanos);
        _service.Pass(TimeSpan.FromHours(1));
        _invoker = NewInvoker(1000);
    }

    private DriveInBytes NewInvoker(int maxInodes)
    {
        DriveInBytes invoker = new(_service, maxInodes, _timers);
        EventPump.Drain(invoker.Stack.Mutator.Mispredictions, _lost.Add);
        return invoker;
    }

    public void Dispose() => _service.Dispose();

    private static byte[] Create(string name) => Create(name, FileHandle.Root);

    private static byte[] Create(string name, FileHandle parent) =>
        TestVolume.Operation(FileOp.Create, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(TestVolume.Bytes(name));
        w.U32(0x1a4);
        w.U8(0);
    });

    private static byte[] Unlink(string name) => TestVolume.Operation(FileOp.Unlink, (ref WireWriter w) =>
    {
        w.Handle(FileHandle.Root);
        w.Name(TestVolume.Bytes(name));
        w.U16(0);
    });

    private static byte[] Write(FileHandle file) => TestVolume.Operation(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(0);
        w.U8(0);
        w.U32(1);
    });

    private static byte[] Lookup(string name, uint uid) => TestVolume.Operation(FileOp.Lookup, (ref WireWriter w) =>
    {
        w.Handle(FileHandle.Root);
        w.Name(TestVolume.Bytes(name));
    }, uid);

    private Task<InvokeResult> Begin(byte[] operation, byte[] body) =>
        _invoker.InvokeAsync(operation, _service.IsReadOnly(operation), body).AsTask();

    private WireReader Invoke(byte[] operation)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        Task<InvokeResult> pending = Begin(operation, body);
        Assert.Equal((true, Errno.Ok), (pending.IsCompleted, pending.Result.Status));
        return new WireReader(body.AsSpan(0, pending.Result.BodyBytes));
    }

    private FileHandle Make(string name)
    {
        // A create is predicted only with a negative dentry.
        Begin(Lookup(name, 0), new byte[200]);
        Invoke(Create(name));
        return Invoke(Lookup(name, 0)).Attributes().Handle;
    }

    /// <summary>From now on changes are answered before the replicas know of them.</summary>
    private void GetDelegation()
    {
        LeasingService.RunContinuationsHere();
        for (int i = 0; i < 5; i++)
        {
            Make($"first{i}");
        }
        Assert.NotEqual(0, _invoker.Predicted);
    }

    private void CompleteAll()
    {
        for (int i = 0; i < 10; i++)
        {
            _service.CompleteInAnyOrder(new SimRandom(1));
            _service.Pass(TimeSpan.FromMilliseconds(1));
            _timers.Run();
        }
    }

    [Fact]
    public async Task A_snapshot_follows_the_queue_and_the_write_buffers_and_leaves_the_delegation()
    {
        GetDelegation();
        FileHandle file = Make("a");
        FileOperations files = _invoker.Stack.Files;
        OpenFile open = (await files.OpenAsync(new Caller(0, 0), file, OpenMode.Write)).Value;
        _service.Holds = true;
        Invoke(Write(file));
        Assert.Equal(Errno.Ok, await files.WriteAsync(open, 4, "buffered"u8, keepSetId: false));

        Task<RawReply> taking = _invoker.Stack.Snapshots.InvokeAsync(
            TestVolume.Operation(FileOp.CreateSnapshot, (ref WireWriter w) => w.Name("s"u8)), new CallToken());
        while (!taking.IsCompleted)
        {
            _service.CompleteLast();
        }

        FileHandle kept = SnapshotWire.HandleOf((await taking).Reader.U32(), file.Inode);
        byte[] result =
            _service.Execute(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(kept)), own: true);
        Assert.Equal(12UL, new WireReader(result.AsSpan(sizeof(int))).Attributes().SizeBytes);
        Assert.True(_invoker.Stack.Mutator.HoldsDrive);
    }

    /// <summary>
    /// The read request waits for the first mutation. The second comes after that, and the replicas do not have it when
    /// they reply.
    /// </summary>
    [Fact]
    public void A_reply_that_predates_a_mutation_does_not_replace_the_cached_attributes()
    {
        GetDelegation();
        FileHandle first = Make("a"), second = Make("b");
        _service.Holds = true;
        Invoke(Write(first));
        Task<InvokeResult> question = Begin(Lookup("b", uid: 1000), new byte[200]);
        long told = Invoke(Write(second)).Attributes().CtimeNanos;
        _service.CompleteLast();
        Assert.False(question.IsCompleted);
        _service.CompleteLast();
        Assert.True(question.IsCompleted);
        _service.Holds = false;
        Assert.Equal(told, Invoke(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(second)))
            .Attributes().CtimeNanos);
    }

    /// <summary>Unleased results invalidate the cache; a file's change time then confirms its cached data.</summary>
    [Fact]
    public void Contents_are_not_asked_for_again_when_the_lease_was_lost()
    {
        GetDelegation();
        FileHandle file = Make("a");
        Invoke(Write(file));
        _service.MayBeKept = false;
        CompleteAll();
        _service.Break();
        _service.MayBeKept = true;
        Invoke(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file)));
        long answered = _invoker.Hits;
        WireReader content = Invoke(TestVolume.Operation(FileOp.Read, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U64(0);
            w.U32(100);
        }));
        Assert.Equal((1u, answered + 1), (content.U32(), _invoker.Hits));
    }

    /// <summary>
    /// With some of these numbers of files room is made between a change and the news that it could not be made.
    /// </summary>
    [Fact]
    public void A_refused_mutation_is_invalidated_even_after_an_eviction()
    {
        for (int maxInodes = 10; maxInodes < 20; maxInodes++)
        {
            using var mount = new QueuedMutationTests();
            mount._invoker = mount.NewInvoker(maxInodes);
            mount.LoseAFile();
        }
    }

    private void LoseAFile()
    {
        // In a directory of their own, so that they are not listed before.
        byte[] directory = TestVolume.Operation(FileOp.Mkdir, (ref WireWriter w) =>
        {
            w.Handle(FileHandle.Root);
            w.Name("d"u8);
            w.U32(0x1ed);
        });
        FileHandle parent = new WireReader(_service.Execute(directory, own: false).AsSpan(sizeof(int)))
            .Attributes().Handle;
        FileHandle[] others = [.. Enumerable.Range(0, 12).Select(i =>
            new WireReader(_service.Execute(Create($"other{i}", parent), own: false).AsSpan(sizeof(int) + 1))
                .Attributes().Handle)];
        GetDelegation();
        for (int i = 0; i < 3; i++)
        {
            Begin(Unlink($"first{i}"), new byte[200]);
        }
        Begin(Lookup("a", 0), new byte[200]);
        CompleteAll();
        _service.Holds = true;
        byte[] body = new byte[200];
        Begin(Create("a"), body);
        FileHandle made = new WireReader(body.AsSpan(1)).Attributes().Handle;
        _service.Pass(TimeSpan.FromMilliseconds(6));
        _timers.Run();
        _service.Holds = false;
        foreach (FileHandle other in others)
        {
            Begin(GetAttr(other), new byte[200]);
        }
        // A name that the cache lacks, though no other mount created it: no lease breaks, and yet all is invalidated.
        _service.Executing = () =>
        {
            _service.Executing = null;
            _service.Execute(Create("a"), own: true);
        };
        CompleteAll();
        Assert.Equal(("/a", Errno.EIO), (_lost.Single()!.Value.Path, _lost[0]!.Value.Status));
        byte[] question = TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(made));
        byte[] expected = _service.Execute(question, own: true);
        InvokeResult result = Begin(question, body).Result;
        byte[] known = [.. BitConverter.GetBytes((int)result.Status), .. body.AsSpan(0, result.BodyBytes)];
        Assert.Equal(expected, known);
    }

    /// <summary>
    /// Another user is not accepted yet, so the request goes to the replicas: after the file's mutations, but not after
    /// all others.
    /// </summary>
    [Fact]
    public void A_read_request_waits_for_the_mutations_of_its_file_and_for_no_others()
    {
        GetDelegation();
        FileHandle old = Make("a");
        Begin(Lookup("b", 0), new byte[200]);
        CompleteAll();
        _service.Holds = true;
        FileHandle made = Make("b");
        byte[] body = new byte[200];
        Task<InvokeResult> first = Begin(GetAttr(old), body), second = Begin(GetAttr(made), body);
        Invoke(Write(old));
        Task<InvokeResult> third = Begin(GetAttr(old), body);
        _service.CompleteLast();
        Assert.Equal((false, false), (second.IsCompleted, third.IsCompleted));
        CompleteAll();
        Assert.All([first, second, third], t => Assert.Equal((true, Errno.Ok), (t.IsCompleted, t.Result.Status)));
        Assert.Equal((0, 0), (_invoker.Mispredicted, _lost.Count));
    }

    private static byte[] GetAttr(FileHandle file) =>
        TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file), 1000);

    /// <summary>This mount was cut off, and another one did not wait for it.</summary>
    [Fact]
    public void A_file_that_was_made_where_another_mount_made_one_too_is_lost_with_an_error()
    {
        GetDelegation();
        Begin(Lookup("a", 0), new byte[200]);
        CompleteAll();
        _service.Holds = true;
        Invoke(Create("a"));
        byte[] recall = new Credentials(0, 0, []).Encode(FileOp.Recall);
        _service.Execute(recall, own: false);
        _service.Pass(TimeSpan.FromSeconds(3));
        _service.Execute(recall, own: false);
        Assert.Equal(0, BitConverter.ToInt32(_service.Execute(Create("a"), own: false)));
        CompleteAll();
        Assert.Equal(("/a", Errno.EEXIST), (_lost.Single()!.Value.Path, _lost[0]!.Value.Status));
    }

    /// <summary>
    /// Finding a file of root's is no mutation: nothing shows that the replicas let this mount act as root.
    /// </summary>
    [Fact]
    public void Nothing_is_predicted_for_a_squashed_root()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed.FindThenChangeMode();
    }

    /// <summary>What anybody may write shows nothing either.</summary>
    [Fact]
    public void Nor_where_it_has_written_what_anybody_may_write()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed.WriteThenChangeMode();
    }

    private void WriteThenChangeMode()
    {
        LeasingService.RunContinuationsHere();
        FileHandle file = new WireReader(_service.Execute(Create("a"), own: false).AsSpan(sizeof(int) + 1)).Handle();
        _service.Execute(ChangeMode(file, 0x1b6), own: false);
        for (int i = 0; i < 10; i++)
        {
            Invoke(Write(file));
        }
        Assert.Equal((Errno.EPERM, 0L), (Begin(ChangeMode(file, 0), new byte[200]).Result.Status, _invoker.Predicted));
    }

    /// <summary>As after mounting: emptying a tree of root's need not wait for each file.</summary>
    [Fact]
    public void That_root_may_act_as_root_shows_when_it_removes_what_others_may_not() =>
        Assert.InRange(RemoveThenChangeMode(Errno.Ok), 1, 20);

    [Fact]
    public void But_not_when_anybody_may_remove_it()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed._service.Execute(ChangeMode(FileHandle.Root, 0x1ff), own: false);
        Assert.Equal(0, squashed.RemoveThenChangeMode(Errno.EPERM));
    }

    /// <returns>How many of the mutations were predicted.</returns>
    private long RemoveThenChangeMode(Errno expected)
    {
        LeasingService.RunContinuationsHere();
        FileHandle file = new WireReader(_service.Execute(Create("a"), own: false).AsSpan(sizeof(int) + 1)).Handle();
        for (int i = 0; i < 20; i++)
        {
            _service.Execute(Create($"b{i}"), own: false);
        }
        for (int i = 0; i < 20; i++)
        {
            Invoke(Lookup($"b{i}", 0));
            Invoke(Unlink($"b{i}"));
        }
        long predicted = _invoker.Predicted;
        Assert.Equal(expected, Begin(ChangeMode(file, 0), new byte[200]).Result.Status);
        return predicted;
    }

    private static byte[] ChangeMode(FileHandle file, uint mode) =>
        TestVolume.Operation(FileOp.SetAttr, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U32((uint)SetAttrMask.Mode);
            w.U32(mode);
            w.Reserve(32).Clear();
        });

    private void FindThenChangeMode()
    {
        LeasingService.RunContinuationsHere();
        _service.Execute(Create("a"), own: false);
        FileHandle file = default;
        for (int i = 0; i < 6; i++)
        {
            WireReader found = Invoke(Create("a"));
            Assert.Equal(1, found.U8());
            file = found.Attributes().Handle;
        }
        Assert.Equal(Errno.EPERM, Begin(ChangeMode(file, 0), new byte[200]).Result.Status);
    }

    /// <summary>
    /// Large files are written by unpredicted operations, whose results do not report the free blocks.
    /// </summary>
    [Fact]
    public void Nothing_is_promised_on_a_drive_that_large_files_have_filled()
    {
        GetDelegation();
        FileHandle large = Make("large"), small = Make("small");
        byte[] data = new byte[FileLimits.MaxTransferBytes];
        ulong offset = 1 << 20;
        while (StatusOf(Write(large, offset, data)) == Errno.Ok)
        {
            offset += (ulong)data.Length;
        }
        Assert.Equal(Errno.ENOSPC, StatusOf(Write(small, 0, data)));
        CompleteAll();
        Assert.Empty(_lost);
        // It is noticed when there is room again.
        StatusOf(Unlink("large"));
        _service.Pass(TimeSpan.FromSeconds(3));
        long predicted = _invoker.Predicted;
        for (int i = 0; i < 8; i++)
        {
            Assert.Equal(Errno.Ok, StatusOf(Write(small, 0, data)));
        }
        CompleteAll();
        Assert.Empty(_lost);
        Assert.NotEqual(predicted, _invoker.Predicted);
    }

    private Errno StatusOf(byte[] operation)
    {
        Task<InvokeResult> pending = Begin(operation, new byte[200]);
        Assert.True(pending.IsCompleted);
        return pending.Result.Status;
    }

    private static byte[] Write(FileHandle file, ulong offset, byte[] data) =>
        TestVolume.Operation(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(offset);
        w.U8(0);
        w.Bytes(data);
    });
}
