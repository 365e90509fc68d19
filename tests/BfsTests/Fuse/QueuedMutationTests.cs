using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>
/// Mutations that were acknowledged and are still queued: what is read meanwhile, and what happens if the replicas
/// refuse them.
/// </summary>
public sealed class QueuedMutationTests : IDisposable
{
    private readonly TestDrive _drive;
    private readonly List<Conflict> _lost = [];
    private EncodedMount _mount;

    public QueuedMutationTests()
        : this(rootSquash: false)
    {
    }

    private QueuedMutationTests(bool rootSquash)
    {
        _drive = TestDrive.Started(rootSquash: rootSquash);
        _drive.Skip(TimeSpan.FromHours(1));
        _mount = NewMount(1000);
    }

    private EncodedMount NewMount(int maxInodes)
    {
        EncodedMount mount = new(_drive, maxInodes, delegates: true);
        EventPump.Drain(mount.Stack.Conflicts, _lost.Add);
        return mount;
    }

    public void Dispose() => _drive.Dispose();

    private static byte[] Create(string name) => Ops.Create(FileHandle.Root, name);

    private static byte[] Unlink(string name) => Ops.Unlink(FileHandle.Root, name);

    private static byte[] Write(FileHandle file) => Ops.Write(file, 0, [1, 0, 0, 0]);

    private static byte[] Lookup(string name, uint uid) => Ops.Lookup(FileHandle.Root, name).By(uid);

    private Task<InvokeResult> Begin(byte[] operation, byte[] body) => _mount.InvokeAsync(operation, body).AsTask();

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
        for (int i = 0; i < 5; i++)
        {
            Make($"first{i}");
        }
        Assert.NotEqual(0, _mount.Predicted);
    }

    private void CompleteAll()
    {
        for (int i = 0; i < 10; i++)
        {
            _drive.Own.CompleteInAnyOrder(new SimRandom(1));
            _drive.Pass(TimeSpan.FromMilliseconds(1));
        }
    }

    [Fact]
    public async Task A_snapshot_follows_the_queue_and_the_write_buffers_and_leaves_the_delegation()
    {
        GetDelegation();
        FileHandle file = Make("a");
        FileOperations files = _mount.Stack.Files;
        OpenFile open = (await files.OpenAsync(new Caller(0, 0), file, OpenMode.Write)).Value;
        _drive.Own.IsCutOff = true;
        Invoke(Write(file));
        Assert.Equal(Errno.Ok, await files.WriteAsync(open, 4, "buffered"u8, keepSetId: false));

        Task<RawReply> taking = _mount.Stack.Snapshots.InvokeAsync(
            Ops.Of(FileOp.CreateSnapshot, Ops.Name("s")), new CallToken());
        while (!taking.IsCompleted)
        {
            _drive.Own.CompleteLast();
        }

        FileHandle kept = SnapshotWire.HandleOf((await taking).Reader.U32(), file.Inode);
        byte[] result = _drive.Own.Execute(Ops.GetAttr(kept));
        Assert.Equal(12UL, new WireReader(result.AsSpan(sizeof(int))).Attributes().SizeBytes);
        Assert.True(_mount.Stack.Mutator.HoldsDrive);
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
        _drive.Own.IsCutOff = true;
        Invoke(Write(first));
        Task<InvokeResult> question = Begin(Lookup("b", uid: 1000), new byte[200]);
        long told = Invoke(Write(second)).Attributes().CtimeNanos;
        _drive.Own.CompleteLast();
        Assert.False(question.IsCompleted);
        _drive.Own.CompleteLast();
        Assert.True(question.IsCompleted);
        _drive.Own.IsCutOff = false;
        Assert.Equal(told, Invoke(Ops.GetAttr(second)).Attributes().CtimeNanos);
    }

    /// <summary>Unleased results invalidate the cache; a file's change time then confirms its cached data.</summary>
    [Fact]
    public void Contents_are_not_asked_for_again_when_the_lease_was_lost()
    {
        GetDelegation();
        FileHandle file = Make("a");
        Invoke(Write(file));
        _drive.Own.AreResultsLeased = false;
        CompleteAll();
        _drive.Own.BreakLease();
        _drive.Own.AreResultsLeased = true;
        Invoke(Ops.GetAttr(file));
        long answered = _mount.Hits;
        WireReader content = Invoke(Ops.Read(file, 0, 100));
        Assert.Equal((1u, answered + 1), (content.U32(), _mount.Hits));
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
            mount._mount = mount.NewMount(maxInodes);
            mount.LoseAFile();
        }
    }

    private void LoseAFile()
    {
        // In a directory of their own, so that they are not listed before.
        FileHandle parent = _drive.Other.HandleFrom(Ops.Mkdir(FileHandle.Root, "d"));
        FileHandle[] others =
            [.. Enumerable.Range(0, 12).Select(i => _drive.Other.HandleFrom(Ops.Create(parent, $"other{i}")))];
        GetDelegation();
        for (int i = 0; i < 3; i++)
        {
            Begin(Unlink($"first{i}"), new byte[200]);
        }
        Begin(Lookup("a", 0), new byte[200]);
        CompleteAll();
        _drive.Own.IsCutOff = true;
        byte[] body = new byte[200];
        Begin(Create("a"), body);
        FileHandle made = new WireReader(body.AsSpan(1)).Attributes().Handle;
        _drive.Pass(TimeSpan.FromMilliseconds(6));
        _drive.Own.IsCutOff = false;
        foreach (FileHandle other in others)
        {
            Begin(GetAttr(other), new byte[200]);
        }
        // A name that the cache lacks, though no other mount created it: no lease breaks, and yet all is invalidated.
        _drive.Own.Executing = () =>
        {
            _drive.Own.Executing = null;
            _drive.Own.Execute(Create("a"));
        };
        CompleteAll();
        Assert.Equal(("/a", Resolution.Diverted), (_lost.Single().Path, _lost[0].Resolution));
        Assert.Equal(_drive.Own.Execute(Ops.GetAttr(made)), _mount.Execute(Ops.GetAttr(made)));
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
        _drive.Own.IsCutOff = true;
        FileHandle made = Make("b");
        byte[] body = new byte[200];
        Task<InvokeResult> first = Begin(GetAttr(old), body), second = Begin(GetAttr(made), body);
        Invoke(Write(old));
        Task<InvokeResult> third = Begin(GetAttr(old), body);
        _drive.Own.CompleteLast();
        Assert.Equal((false, false), (second.IsCompleted, third.IsCompleted));
        CompleteAll();
        Assert.All([first, second, third], t => Assert.Equal((true, Errno.Ok), (t.IsCompleted, t.Result.Status)));
        Assert.Equal((0, 0), (_mount.Mispredicted, _lost.Count));
    }

    private static byte[] GetAttr(FileHandle file) => Ops.GetAttr(file).By(1000);

    /// <summary>
    /// Finding a file of root's is no mutation: nothing shows that the replicas let this mount act as root.
    /// </summary>
    [Fact]
    public void A_squashed_root_gets_no_prediction()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed.FindThenChangeMode();
    }

    /// <summary>What anybody may write shows nothing either.</summary>
    [Fact]
    public void A_squashed_root_gets_no_prediction_after_writing_a_public_file()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed.WriteThenChangeMode();
    }

    private void WriteThenChangeMode()
    {
        FileHandle file = _drive.Other.HandleFrom(Create("a"));
        _drive.Other.Execute(ChangeMode(file, 0x1b6));
        for (int i = 0; i < 10; i++)
        {
            Invoke(Write(file));
        }
        Assert.Equal((Errno.EPERM, 0L), (Begin(ChangeMode(file, 0), new byte[200]).Result.Status, _mount.Predicted));
    }

    /// <summary>As after mounting: emptying a tree of root's need not wait for each file.</summary>
    [Fact]
    public void A_privileged_removal_shows_that_root_is_not_squashed() =>
        Assert.InRange(RemoveThenChangeMode(Errno.Ok), 1, 20);

    [Fact]
    public void A_removal_in_a_public_directory_shows_nothing_about_root()
    {
        using var squashed = new QueuedMutationTests(rootSquash: true);
        squashed._drive.Other.Execute(ChangeMode(FileHandle.Root, 0x1ff));
        Assert.Equal(0, squashed.RemoveThenChangeMode(Errno.EPERM));
    }

    /// <returns>How many of the mutations were predicted.</returns>
    private long RemoveThenChangeMode(Errno expected)
    {
        FileHandle file = _drive.Other.HandleFrom(Create("a"));
        for (int i = 0; i < 20; i++)
        {
            _drive.Other.Execute(Create($"b{i}"));
        }
        for (int i = 0; i < 20; i++)
        {
            Invoke(Lookup($"b{i}", 0));
            Invoke(Unlink($"b{i}"));
        }
        long predicted = _mount.Predicted;
        Assert.Equal(expected, Begin(ChangeMode(file, 0), new byte[200]).Result.Status);
        return predicted;
    }

    private static byte[] ChangeMode(FileHandle file, uint mode) => Ops.SetAttr(file, SetAttrMask.Mode, mode);

    private void FindThenChangeMode()
    {
        _drive.Other.Execute(Create("a"));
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
    public void Prediction_stops_on_a_drive_that_large_files_have_filled()
    {
        GetDelegation();
        FileHandle large = Make("large"), small = Make("small");
        byte[] data = new byte[FileLimits.MaxTransferBytes];
        ulong offset = 1 << 20;
        while (StatusOf(Ops.Write(large, offset, data)) == Errno.Ok)
        {
            offset += (ulong)data.Length;
        }
        Assert.Equal(Errno.ENOSPC, StatusOf(Ops.Write(small, 0, data)));
        CompleteAll();
        Assert.Empty(_lost);
        // It is noticed when there is room again.
        StatusOf(Unlink("large"));
        _drive.Skip(TimeSpan.FromSeconds(3));
        long predicted = _mount.Predicted;
        for (int i = 0; i < 8; i++)
        {
            Assert.Equal(Errno.Ok, StatusOf(Ops.Write(small, 0, data)));
        }
        CompleteAll();
        Assert.Empty(_lost);
        Assert.NotEqual(predicted, _mount.Predicted);
    }

    private Errno StatusOf(byte[] operation) => Ops.StatusOf(_mount.Execute(operation));
}
