using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>Requests as the kernel encodes them, also short and senseless ones, and the replies to them.</summary>
public sealed class FuseSessionTests : IDisposable
{
    private const uint Changed = 0;
    private const uint Unchanged = FuseConstants.OpenKeepCache;

    private readonly LoopMount _fixture = new();
    private readonly HashSet<uint> _killed = [];
    private readonly List<Action> _later = [];
    private readonly TestKernel _kernel;

    public FuseSessionTests() => _kernel = new TestKernel(_fixture, isKilled: _killed.Contains, later: _later.Add);

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void Init_agrees_on_the_features_of_both_sides()
    {
        (_, byte[] body) =
            Ask(FuseOpcode.Init, 0,
            Bytes(new FuseInitIn { Major = 7, Minor = 45, MaxReadahead = 131072, Flags = 0xFFFFFFFF }),
            Bytes(0xFFFFFFFFu), new byte[44]);
        FuseInitOut init = MemoryMarshal.Read<FuseInitOut>(body);
        Assert.Equal((7u, 39u, 131072u, 1u << 20), (init.Major, init.Minor, init.MaxReadahead, init.MaxWrite));
        Assert.Equal((256, 64, 1u), (init.MaxPages, init.MaxBackground, init.TimeGranularity));
        ulong flags = init.Flags | ((ulong)init.Flags2 << 32);
        const ulong notDone = (1ul << 6) | (1ul << 16) | (1ul << 20) | (1ul << 24) | (1ul << 31);
        Assert.Equal(0ul, flags & notDone);
        Assert.Equal((ulong)FuseInitFlags.DirectIoAllowMmap, flags & (ulong)FuseInitFlags.DirectIoAllowMmap);
    }

    [Fact]
    public void Init_of_an_older_kernel_is_shorter()
    {
        (int error, byte[] body) = Ask(FuseOpcode.Init, 0, Bytes(new FuseInitIn { Major = 7, Minor = 31, Flags = 1 }));
        Assert.Equal(0, error);
        FuseInitOut init = MemoryMarshal.Read<FuseInitOut>(body);
        Assert.Equal((31u, 1u, 0u), (init.Minor, init.Flags, init.Flags2));
    }

    [Fact]
    public void A_file_is_created_written_read_and_released()
    {
        (_, byte[] created) = Ask(FuseOpcode.Create, 1, Bytes(new FuseCreateIn { Flags = 2, Mode = 0x81A4 }),
            Name("a"));
        FuseEntryOut entry = MemoryMarshal.Read<FuseEntryOut>(created);
        ulong handle = MemoryMarshal.Read<FuseOpenOut>(created.AsSpan(128)).FileHandle;
        FileHandle file = _fixture.Drive.Find("a");
        Assert.Equal(((ulong)file.Generation, 1ul, (ulong)file.Inode),
            (entry.Generation, entry.EntryValid, entry.Attr.Inode));
        Assert.Equal(((ulong)file.Generation << 32) | file.Inode, entry.NodeId);
        (_, byte[] written) = Ask(FuseOpcode.Write, entry.NodeId,
            Bytes(new FuseWriteIn { FileHandle = handle, Offset = 3, Size = 4 }), "data"u8.ToArray());
        Assert.Equal(4u, MemoryMarshal.Read<FuseWriteOut>(written).Size);
        Assert.Equal(0, Ask(FuseOpcode.Flush, entry.NodeId, Bytes(new FuseFlushIn { FileHandle = handle })).Error);
        (_, byte[] read) =
            Ask(FuseOpcode.Read, entry.NodeId, Bytes(new FuseReadIn { FileHandle = handle, Size = 100 }));
        Assert.Equal("\0\0\0data"u8.ToArray(), read);
        Assert.Equal(0, Ask(FuseOpcode.Release, entry.NodeId, Bytes(new FuseReleaseIn { FileHandle = handle })).Error);
        Assert.Equal(-9,
            Ask(FuseOpcode.Read, entry.NodeId, Bytes(new FuseReadIn { FileHandle = handle, Size = 100 })).Error);
        Assert.Equal(0, _fixture.Stack.OpenInodes);
        // The kernel said nothing of killing setuid, so the bits are kept.
        Assert.Equal([(3ul, 4, (byte)2)], _fixture.Client.Writes);
    }

    /// <summary>The kernel sends no fsync after a write that bypasses its pages.</summary>
    [Fact]
    public void An_append_with_sync_waits_for_the_disks()
    {
        const uint flags = 1 | 0x400 | 0x1000;
        (_, byte[] created) = Ask(FuseOpcode.Create, 1, Bytes(new FuseCreateIn { Flags = flags, Mode = 0x81A4 }),
            Name("log"));
        ulong handle = MemoryMarshal.Read<FuseOpenOut>(created.AsSpan(128)).FileHandle;
        (_, byte[] written) = Ask(FuseOpcode.Write, MemoryMarshal.Read<FuseEntryOut>(created).NodeId,
            Bytes(new FuseWriteIn { FileHandle = handle, Size = 4, Flags = flags }), "data"u8.ToArray());
        Assert.Equal(4u, MemoryMarshal.Read<FuseWriteOut>(written).Size);
        Assert.Single(_fixture.Client.Writes);
        Assert.Equal(_fixture.Invoker.Submitted.Count, _fixture.Invoker.Durable);
    }

    [Fact]
    public void Syncfs_makes_open_files_durable_and_sends_nothing_if_all_are_clean()
    {
        foreach (string name in (string[])["a", "b"])
        {
            _fixture.Wait(_fixture.Files.WriteAsync(_fixture.Create(name), 0, new byte[4096], keepSetId: true));
        }
        Assert.Equal(0, Ask(FuseOpcode.SyncFs, 1, new byte[8]).Error);
        int operations = _fixture.Invoker.Submitted.Count;
        Assert.Equal((2, operations), (_fixture.Client.Writes.Count, _fixture.Invoker.Durable));
        Assert.Equal(0, Ask(FuseOpcode.SyncFs, 1, new byte[8]).Error);
        Assert.Equal(operations, _fixture.Invoker.Submitted.Count);
    }

    [Fact]
    public void Pages_and_attributes_are_kept_only_if_nothing_changed()
    {
        FileHandle file = _fixture.Create("a").Handle;
        Assert.Equal(Changed, OpenAndRead(file, out bool invalidated));
        Assert.True(invalidated);
        Assert.Equal(Unchanged, OpenAndRead(file, out invalidated));
        Assert.False(invalidated);
        _fixture.Drive.ChangeElsewhere(file, []);
        Assert.Equal(Changed, OpenAndRead(file, out invalidated));
        Assert.True(invalidated);
        Assert.Equal(Unchanged, OpenAndRead(file, out _));
        Forget(file, 1);
        Assert.Equal(Changed, OpenAndRead(file, out _));
    }

    [Fact]
    public void Pages_hold_only_when_a_read_shows_that_they_were_dropped()
    {
        FileHandle file = _fixture.Create("a").Handle;
        ulong first = Open(file).FileHandle;
        ulong late = Open(file).FileHandle;
        Assert.Equal(Changed, Open(file).OpenFlags);
        Read(file, first);
        Assert.Equal(Unchanged, Open(file).OpenFlags);
        _fixture.Drive.ChangeElsewhere(file, []);
        ulong second = Open(file).FileHandle;
        Read(file, first);
        Assert.Equal(Changed, Open(file).OpenFlags);
        Read(file, second);
        Assert.Equal(Unchanged, Open(file).OpenFlags);
        Read(file, late);
        Assert.Equal(Unchanged, Open(file).OpenFlags);
    }

    [Fact]
    public void Attributes_hold_if_the_kernel_can_have_no_older_ones()
    {
        FileHandle file = _fixture.Create("a").Handle;
        Ask(FuseOpcode.Lookup, 1, Name("a"));
        OpenAndRead(file, out bool invalidated);
        Assert.False(invalidated);
        // It may have asked for these before it took others, and then ignores them.
        _fixture.Drive.ChangeElsewhere(file, []);
        Ask(FuseOpcode.Lookup, 1, Name("a"));
        OpenAndRead(file, out invalidated);
        Assert.True(invalidated);
    }

    [Fact]
    public void A_node_is_dropped_when_all_its_lookups_are_forgotten()
    {
        FileHandle file = _fixture.Create("a").Handle;
        Ask(FuseOpcode.Lookup, 1, Name("a"));
        Ask(FuseOpcode.Lookup, 1, Name("a"));
        OpenAndRead(file, out _);
        Forget(file, 1);
        Assert.Equal(Unchanged, OpenAndRead(file, out _));
        Forget(file, 1);
        Assert.Equal(Changed, OpenAndRead(file, out _));
        Ask(FuseOpcode.Forget, file.Packed, new byte[7]);
        Assert.Equal(Unchanged, OpenAndRead(file, out _));
    }

    /// <summary>
    /// Also for a file that was only read: a close ends its process's locks, whoever else has the file open.
    /// </summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void No_open_suppresses_the_kernel_s_flush(uint openedFor)
    {
        const uint noFlush = 1 << 5;
        Assert.Equal(0u, Open(_fixture.Create("a").Handle, openedFor).OpenFlags & noFlush);
    }

    [Fact]
    public void Content_is_asked_for_only_if_the_kernel_has_none_and_reads_through_its_pages()
    {
        const uint directX86 = 0x4000, directArm = 0x10000;
        FileHandle file = _fixture.Create("a").Handle;
        OpenAndRead(file, out _, directX86);
        Forget(file, 1);
        OpenAndRead(file, out _, directArm);
        Forget(file, 1);
        Assert.DoesNotContain(FileOp.Open, _fixture.Client.Log);
        OpenAndRead(file, out _);
        OpenAndRead(file, out _);
        Assert.Single(_fixture.Client.Log, FileOp.Open);
        Forget(file, 1);
        OpenAndRead(file, out _);
        Assert.Equal(2, _fixture.Client.Log.Count(o => o == FileOp.Open));
    }

    [Fact]
    public void Strict_files_bypass_the_page_cache()
    {
        TestKernel strict = new(_fixture, strict: true);
        FileHandle file = _fixture.Create("a").Handle;
        (_, byte[] opened) = strict.Ask(FuseOpcode.Open, file.Packed, Bytes(new FuseOpenIn()));
        Assert.Equal(FuseConstants.OpenDirectIo, MemoryMarshal.Read<FuseOpenOut>(opened).OpenFlags);
    }

    /// <summary>Not so a page that was changed through a map, nor a descriptor that appends no longer.</summary>
    [Fact]
    public void Strict_writes_append_if_the_descriptor_does_now()
    {
        const uint append = 0x400;
        using LoopMount fixture = new(strict: true, attributeMicros: 0);
        TestKernel strict = new(fixture, strict: true);
        FileHandle file = fixture.Create("a").Handle;
        fixture.Drive.ChangeElsewhere(file, new byte[100]);
        ulong handle =
            MemoryMarshal.Read<FuseOpenOut>(strict.Ask(FuseOpcode.Open, file.Packed,
            Bytes(new FuseOpenIn { Flags = append | 2 })).Body).FileHandle;
        Write(new FuseWriteIn { Flags = append });
        Write(new FuseWriteIn { Flags = append, WriteFlags = FuseConstants.WriteCache });
        Write(new FuseWriteIn());
        Assert.Equal([100ul, 0, 0], fixture.Client.Writes.Select(w => w.Item1));

        void Write(FuseWriteIn write) =>
            strict.Ask(FuseOpcode.Write, file.Packed, Bytes(write with { FileHandle = handle, Size = 4 }),
                "data"u8.ToArray());
    }

    [Fact]
    public void A_listing_carries_attributes_and_continues_where_it_was_cut()
    {
        FileHandle file = _fixture.Create("a").Handle;
        ulong handle =
            MemoryMarshal.Read<FuseOpenOut>(Ask(FuseOpcode.OpenDir, 1, Bytes(new FuseOpenIn())).Body).FileHandle;
        (_, byte[] listing) =
            Ask(FuseOpcode.ReadDirPlus, 1, Bytes(new FuseReadIn { FileHandle = handle, Size = 4096 }));
        Assert.Equal(3 * 160, listing.Length);
        Assert.Equal(0ul, MemoryMarshal.Read<FuseEntryOut>(listing).NodeId);
        Assert.Equal(file.Packed, MemoryMarshal.Read<FuseEntryOut>(listing.AsSpan(320)).NodeId);
        FuseDirent dirent = MemoryMarshal.Read<FuseDirent>(listing.AsSpan(320 + 128));
        Assert.Equal(((ulong)file.Inode, FileLimits.EndCookie, 1u, 8u),
            (dirent.Inode, dirent.Offset, dirent.NameLength, dirent.Type));
        // What does not fit comes with the next request.
        (_, byte[] first) = Ask(FuseOpcode.ReadDir, 1, Bytes(new FuseReadIn { FileHandle = handle, Size = 70 }));
        Assert.Equal(64, first.Length);
        (_, byte[] second) =
            Ask(FuseOpcode.ReadDir, 1, Bytes(new FuseReadIn { FileHandle = handle, Size = 70, Offset = 2 }));
        Assert.Equal("a", Encoding.UTF8.GetString(second.AsSpan(24, 1)));
        FuseReadIn atEnd = new() { FileHandle = handle, Size = 70, Offset = dirent.Offset };
        Assert.Empty(Ask(FuseOpcode.ReadDir, 1, Bytes(atEnd)).Body);
    }

    [Fact]
    public void Names_of_more_than_255_bytes_are_too_long()
    {
        Assert.Equal(-2, Ask(FuseOpcode.Lookup, 1, Name(new string('x', 255))).Error);
        Assert.Equal(-36, Ask(FuseOpcode.Lookup, 1, Name(new string('x', 256))).Error);
    }

    [Theory]
    [InlineData(21)]
    [InlineData(22)]
    [InlineData(48)]
    [InlineData(53)]
    [InlineData(9999)]
    public void An_unsupported_request_gives_ENOSYS(uint opcode) =>
        Assert.Equal(-38, Ask((FuseOpcode)opcode, 1, new byte[64]).Error);

    [Fact]
    public void Every_request_cut_short_gets_an_error_or_nothing()
    {
        FuseOpcode[] withBody =
        [
            FuseOpcode.Lookup, FuseOpcode.SetAttr, FuseOpcode.Symlink, FuseOpcode.Mknod, FuseOpcode.Mkdir,
                FuseOpcode.Unlink,
            FuseOpcode.Rmdir, FuseOpcode.Rename, FuseOpcode.Link, FuseOpcode.Open, FuseOpcode.Read, FuseOpcode.Write,
            FuseOpcode.Release, FuseOpcode.Fsync, FuseOpcode.Flush, FuseOpcode.Init, FuseOpcode.OpenDir,
                FuseOpcode.ReadDir,
            FuseOpcode.ReleaseDir, FuseOpcode.FsyncDir, FuseOpcode.Access, FuseOpcode.Create, FuseOpcode.ReadDirPlus,
            FuseOpcode.Rename2,
        ];
        Assert.All(withBody, opcode => Assert.Equal(-22, Ask(opcode, 1, [1, 2, 3]).Error));
        Assert.Equal(0, _kernel.Session.ActiveRequests);
        Receive([]);
        Receive(new byte[39]);
        byte[] wrongLength = Message(FuseOpcode.GetAttr, 1, 500, new byte[16]);
        wrongLength[0]++;
        Receive(wrongLength);
        Ask(FuseOpcode.BatchForget, 1, Bytes(new FuseBatchForgetIn { Count = uint.MaxValue }), new byte[20]);
        Ask(FuseOpcode.Interrupt, 1, [1]);
        Ask(FuseOpcode.Interrupt, 1, Bytes(12345ul));
        Assert.Equal(0, _kernel.Session.ActiveRequests);
    }

    [Fact]
    public void Random_bytes_harm_nothing()
    {
        Random random = new(3);
        for (int i = 0; i < 20_000; i++)
        {
            byte[] body = new byte[random.Next(120)];
            random.NextBytes(body);
            if (random.Next(2) == 0)
            {
                Array.Clear(body, 0, body.Length / 2);
            }
            Receive(Message((FuseOpcode)random.Next(55), (ulong)random.Next(4), (ulong)(i + 10), body));
            if (i % 64 == 0)
            {
                _kernel.Settle();
            }
        }
        _kernel.Settle();
        Assert.Equal(0, _kernel.Session.ActiveRequests);
        Assert.Equal(0, Ask(FuseOpcode.GetAttr, 1, new byte[16]).Error);
    }

    [Fact]
    public void A_signal_ends_a_queued_call_only_if_it_kills()
    {
        _fixture.Invoker.Held = true;
        for (ulong i = 0; i < 65; i++)
        {
            Receive(Message(FuseOpcode.GetAttr, 1, 100 + i, new byte[16]));
        }
        Receive(Message(FuseOpcode.GetAttr, 1, 165, new byte[16], pid: 55));
        Receive(Message(FuseOpcode.Interrupt, 0, 1, Bytes(164ul)));
        Receive(Message(FuseOpcode.Interrupt, 0, 1, Bytes(165ul)));
        Assert.Empty(_kernel.Sent);
        _killed.Add(55);
        Assert.Single(_later)();
        FuseOutHeader reply = MemoryMarshal.Read<FuseOutHeader>(Assert.Single(_kernel.Sent));
        Assert.Equal((165ul, -4), (reply.Unique, reply.Error));
        Assert.Equal(65, _kernel.Session.ActiveRequests);
        _fixture.Invoker.ExecuteAll();
        Assert.Equal(66, _kernel.Sent.Count);
        Assert.All(_kernel.Sent.Skip(1), m => Assert.Equal(0, MemoryMarshal.Read<FuseOutHeader>(m).Error));
    }

    [Fact]
    public void Killed_callers_do_not_wait_for_the_replicas()
    {
        FileHandle file = _fixture.Create("a").Handle;
        _fixture.Invoker.Held = true;
        Receive(Message(FuseOpcode.Open, file.Packed, 100, Bytes(new FuseOpenIn()), pid: 55));
        Receive(Message(FuseOpcode.Lookup, 1, 102, Name("a"), pid: 66));
        Receive(Message(FuseOpcode.Interrupt, 0, 1, Bytes(100ul)));
        Receive(Message(FuseOpcode.Interrupt, 0, 1, Bytes(102ul)));
        Assert.Empty(_kernel.Sent);
        _killed.Add(55);
        Assert.Single(_later)();
        FuseOutHeader reply = MemoryMarshal.Read<FuseOutHeader>(Assert.Single(_kernel.Sent));
        Assert.Equal((100ul, -4), (reply.Unique, reply.Error));
        _fixture.Invoker.ExecuteAll();
        Assert.Equal([100ul, 102ul], _kernel.Sent.Select(m => MemoryMarshal.Read<FuseOutHeader>(m).Unique));
        Assert.Equal(0, _kernel.Session.ActiveRequests);
        // The file that was opened in vain is closed; the one that created it is still open.
        Assert.Equal(1, _fixture.Stack.OpenInodes);
    }

    [Fact]
    public void Times_before_1970_and_beyond_the_range_are_accepted()
    {
        FileHandle file = _fixture.Create("a").Handle;
        FuseSetAttrIn set = new() { Valid = FuseAttrValid.Mtime, Mtime = unchecked((ulong)-2), MtimeNanos = 500 };
        Assert.Equal(0, Ask(FuseOpcode.SetAttr, file.Packed, Bytes(set)).Error);
        set.Mtime = ulong.MaxValue / 2;
        Assert.Equal(0, Ask(FuseOpcode.SetAttr, file.Packed, Bytes(set)).Error);
    }

    private FuseOpenOut Open(FileHandle file, uint flags = 0) =>
        MemoryMarshal.Read<FuseOpenOut>(Ask(FuseOpcode.Open, file.Packed,
            Bytes(new FuseOpenIn { Flags = flags })).Body);

    private void Read(FileHandle file, ulong handle) =>
        Ask(FuseOpcode.Read, file.Packed, Bytes(new FuseReadIn { FileHandle = handle, Size = 4096 }));

    /// <summary>Opens, reads and closes; returns the flags of the open.</summary>
    private uint OpenAndRead(FileHandle file, out bool invalidated, uint flags = 0)
    {
        int before = _kernel.Sent.Count(TestKernel.IsNotification);
        FuseOpenOut reply = Open(file, flags);
        invalidated = _kernel.Sent.Count(TestKernel.IsNotification) > before;
        Read(file, reply.FileHandle);
        Ask(FuseOpcode.Release, file.Packed, Bytes(new FuseReleaseIn { FileHandle = reply.FileHandle }));
        return reply.OpenFlags;
    }

    private void Forget(FileHandle file, ulong lookups) => Ask(FuseOpcode.Forget, file.Packed, Bytes(lookups));

    private (int Error, byte[] Body) Ask(FuseOpcode opcode, ulong node, params byte[][] parts) =>
        _kernel.Ask(opcode, node, parts);

    private void Receive(byte[] message) => _kernel.Receive(message);
}
