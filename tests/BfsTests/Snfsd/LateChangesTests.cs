using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsSim;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>
/// A client was cut off while it held the delegation, which another client then revoked. The first client's changes
/// arrive late, and must not undo the other's.
/// </summary>
public sealed class LateChangesTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _directory;
    private readonly FileHandle _file;
    private readonly FileHandle _other;
    private FileHandle[] _reserved = [];
    private long _givenNanos;

    public LateChangesTests()
    {
        _directory = As(1).NewDirectory(Root, "directory");
        _file = _volume.NewFile(Root, "file");
        _other = _volume.NewFile(Root, "other");
        _volume.Write(_file, 0, TestVolume.Bytes("old"));
    }

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private TestVolume As(int client)
    {
        _volume.Client = client;
        return _volume;
    }

    /// <summary>
    /// The first client gets the delegation and is not heard of any more; the second has it taken away.
    /// </summary>
    private void LoseTheHolder()
    {
        Reply given = As(0).Delegate(8);
        Assert.Equal(Errno.Ok, given.Status);
        _givenNanos = new WireReader(given.Body).I64();
        _reserved = TestVolume.Reserved(given);
        As(1).Revoke();
    }

    /// <summary>What the first client did meanwhile arrives.</summary>
    private Errno[] Late(params Change[] changes)
    {
        byte[] operation = TestVolume.ChangesOperation(changes);
        const int callerBytes = 12;
        Assert.Equal(ulong.MaxValue, BitConverter.ToUInt64(operation, callerBytes));
        BitConverter.TryWriteBytes(operation.AsSpan(callerBytes), FileLimits.Late + (ulong)_givenNanos);
        Reply reply = As(0).Execute(operation);
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body);
        reader.U64();
        var statuses = new Errno[changes.Length];
        for (int i = 0; i < statuses.Length; i++)
        {
            statuses[i] = (Errno)reader.I32();
            reader.Name();
        }
        return statuses;
    }

    private Errno Late(byte[] operation, FileHandle made = default) => Late(new Change(0, made, operation))[0];

    private static byte[] Create(FileHandle parent, string name) => TestVolume.Operation(FileOp.Create,
        (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(TestVolume.Bytes(name));
        w.U32(0x1a4);
        w.U8(0);
    });

    private static byte[] Write(FileHandle file, string text) => TestVolume.Operation(FileOp.Write,
        (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(0);
        w.U8(0);
        w.Bytes(TestVolume.Bytes(text));
    });

    private static byte[] Unlink(FileHandle parent, string name) => TestVolume.Operation(FileOp.Unlink,
        (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(TestVolume.Bytes(name));
        w.U16(0);
    });

    private static byte[] Rename(string from, string to) => Rename(Root, from, Root, to);

    private static byte[] Rename(FileHandle parent, string from, FileHandle newParent, string to) =>
        TestVolume.Operation(FileOp.Rename, (ref WireWriter w) =>
        {
            w.Handle(parent);
            w.Name(TestVolume.Bytes(from));
            w.Handle(newParent);
            w.Name(TestVolume.Bytes(to));
            w.U32(0);
            w.U16(0);
        });

    private static byte[] ChangeMode(FileHandle file) => TestVolume.Operation(FileOp.SetAttr, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U32((uint)SetAttrMask.Mode);
        w.U32(0x1c0);
        w.Reserve(32).Clear();
    });

    private string ContentOf(string name) =>
        System.Text.Encoding.UTF8.GetString(_volume.Open(_volume.Lookup(Root, name).Handle, 100).Content);

    [Fact]
    public void A_late_change_does_not_overwrite_later_writes_of_other_clients()
    {
        LoseTheHolder();
        As(1).Write(_file, 0, TestVolume.Bytes("new"));
        Assert.Equal(Errno.EOUTDATED, Late(Write(_file, "late")));
        Assert.Equal(Errno.EOUTDATED, Late(ChangeMode(_file)));
        Assert.Equal(Errno.EOUTDATED, Late(Unlink(Root, "file")));
        Assert.Equal(Errno.EOUTDATED, Late(Rename("other", "file")));
        Assert.Equal(Errno.EOUTDATED, Late(Rename("file", "moved")));
        Assert.Equal("new", ContentOf("file"));
    }

    [Fact]
    public void A_late_change_applies_to_files_that_other_clients_left_alone()
    {
        LoseTheHolder();
        As(1).Write(_other, 0, TestVolume.Bytes("new"));
        Assert.Equal(Enumerable.Repeat(Errno.Ok, 8), Late(
            new Change(0, default, Write(_file, "late")),
            new Change(0, default, ChangeMode(_file)),
            new Change(0, _reserved[0], Create(Root, "made")),
            new Change(0, default, Write(_reserved[0], "made late")),
            new Change(0, default, Rename("made", "file")),
            new Change(0, _reserved[1], Create(_directory, "made")),
            new Change(0, default, Rename(_directory, "made", Root, "second")),
            new Change(0, default, Unlink(Root, "second"))));
        Assert.Equal(("made late", "new"), (ContentOf("file"), ContentOf("other")));
    }

    /// <summary>What was written to a file that could not be made is lost with it, and said to be.</summary>
    [Fact]
    public void A_name_that_another_client_has_taken_is_not_replaced()
    {
        LoseTheHolder();
        FileHandle theirs = As(1).NewFile(Root, "name");
        Assert.Equal([Errno.EEXIST, Errno.EOUTDATED, Errno.EOUTDATED, Errno.EOUTDATED], Late(
            new Change(0, _reserved[0], Create(Root, "name")),
            new Change(0, default, Write(_reserved[0], "late")),
            new Change(0, default, ChangeMode(_reserved[0])),
            new Change(0, default, Unlink(Root, "name"))));
        Assert.Equal(theirs, _volume.Lookup(Root, "name").Handle);
    }

    [Fact]
    public void A_file_that_others_have_replaced_or_removed_is_not_changed_in_place_of_theirs()
    {
        LoseTheHolder();
        As(1).Rename(Root, "other", Root, "file");
        Assert.Equal(Errno.EOUTDATED, Late(Write(_file, "late")));
        Assert.Equal(Errno.EOUTDATED, Late(Unlink(Root, "file")));
        As(1).Unlink(Root, "file");
        Assert.Equal(Errno.ENOENT, Late(Unlink(Root, "file")));
    }

    /// <summary>
    /// Names in one directory have nothing to do with each other, but the directory's own attributes are one thing.
    /// </summary>
    [Fact]
    public void A_directory_takes_late_names_and_keeps_other_clients_changes()
    {
        LoseTheHolder();
        As(1).NewFile(_directory, "theirs");
        As(1).SetAttr(_directory, SetAttrMask.Mode, mode: 0x1ff);
        Assert.Equal(Errno.Ok, Late(Create(_directory, "late"), _reserved[0]));
        Assert.Equal(Errno.EOUTDATED, Late(ChangeMode(_directory)));
        Assert.Equal(0x41ffu, _volume.GetAttr(_directory).Attributes().Mode);
        Assert.Equal(4, _volume.ListAll(_directory).Count);
    }

    /// <summary>
    /// Files that an earlier release changed last have no recorded writer; none can have changed since the delegation
    /// was granted.
    /// </summary>
    [Fact]
    public void Earlier_changes_of_other_clients_do_not_block_a_late_change()
    {
        As(1).Write(_file, 0, TestVolume.Bytes("before"));
        LoseTheHolder();
        Assert.Equal(Errno.Ok, Late(Write(_file, "late")));
        Assert.Equal("latere", ContentOf("file"));
    }

    /// <summary>
    /// Whatever both did: each name that the other client has touched last stands for what it made of it.
    /// </summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Random_late_changes_lose_no_work_of_the_other_client(ulong seed)
    {
        var random = new SimRandom(seed);
        for (int round = 0; round < 100; round++)
        {
            using var test = new LateChangesTests();
            test.Mix(random);
        }
    }

    private void Mix(SimRandom random)
    {
        string[] names = ["file", "other", "a", "b", "c"];
        string Any() => names[random.Below(names.Length)];
        LoseTheHolder();
        As(1);
        var theirs = new HashSet<string>();
        for (int i = random.Below(8); i > 0; i--)
        {
            (string name, string second) = (Any(), Any());
            Reply found = _volume.Lookup(Root, name);
            switch (random.Below(4))
            {
                case 0 when found.Status == Errno.Ok:
                    _volume.Write(found.Handle, 0, TestVolume.Bytes($"theirs {i}"));
                    theirs.Add(name);
                    break;
                case 1 when found.Status == Errno.Ok && name != second:
                    _volume.Rename(Root, name, Root, second);
                    theirs.Add(second);
                    theirs.Remove(name);
                    break;
                case 2 when found.Status == Errno.Ok:
                    _volume.Unlink(Root, name);
                    theirs.Remove(name);
                    break;
                default:
                    _volume.Create(Root, name);
                    if (found.Status == Errno.ENOENT)
                    {
                        theirs.Add(name);
                    }
                    break;
            }
        }
        (string Name, FileAttributes Attributes, string Content)[] before =
            [.. theirs.Select(n => (n, _volume.Lookup(Root, n).Attributes(), ContentOf(n)))];
        int made = 0;
        FileHandle[] known = [_file, _other, .. _reserved];
        for (int i = 0; i < 12; i++)
        {
            FileHandle free = made < _reserved.Length ? _reserved[made] : default;
            byte[] change = random.Below(5) switch
            {
                0 => Create(Root, Any()),
                1 => Write(known[random.Below(known.Length)], "late"),
                2 => ChangeMode(known[random.Below(known.Length)]),
                3 => Unlink(Root, Any()),
                _ => Rename(Any(), Any()),
            };
            bool makes = change[0] == (byte)FileOp.Create && free != default;
            if (Late(change, makes ? free : default) == Errno.Ok && makes)
            {
                made++;
            }
        }
        Assert.Equal(before, theirs.Select(n => (n, _volume.Lookup(Root, n).Attributes(), ContentOf(n))));
    }
}
