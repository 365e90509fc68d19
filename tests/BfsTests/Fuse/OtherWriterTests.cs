using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>The kernel shows neither zeros nor old pages of an open file that another mount changes.</summary>
public sealed class OtherWriterTests : IDisposable
{
    private const uint PageBytes = 4096;
    private const uint Direct = 0x4000;

    private readonly KernelMount _mount;
    private long _wallNanos = long.MaxValue / 2;

    public OtherWriterTests() => _mount = new KernelMount(wallNanos: () => _wallNanos);

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData("lookup")]
    [InlineData("getattr")]
    [InlineData("statx")]
    [InlineData("chmod")]
    [InlineData("link")]
    [InlineData("create")]
    public void A_reply_with_a_greater_size_waits_until_the_padded_page_is_gone(string call)
    {
        (ulong file, _) = OpenAndRead("old");
        AppendElsewhere(file);
        _mount.Invalidating = new Latch();

        _ = call switch
        {
            "lookup" => _mount.Status(FuseOpcode.Lookup, Root, Name("f")),
            "getattr" => _mount.Status(FuseOpcode.GetAttr, file),
            "statx" => _mount.Status(FuseOpcode.Statx, file),
            "chmod" => _mount.Status(FuseOpcode.SetAttr, file,
                Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Mode, Mode = 0x180 })),
            "link" => _mount.Status(FuseOpcode.Link, Root, Bytes(new FuseLinkIn { OldNodeId = file }), Name("g")),
            _ => _mount.Status(FuseOpcode.Create, Root, Bytes(new FuseCreateIn { Mode = 0x81A4 }), Name("f")),
        };

        Assert.Equal([6ul], _mount.Invalidations);
        Assert.Equal(1, _mount.Kernel.Session.ActiveRequests);
        _mount.Invalidating.Set();
        Assert.Equal(0, _mount.Kernel.Session.ActiveRequests);
    }

    [Theory]
    [InlineData(0u, 0)]
    [InlineData(1u, 1)]
    public void Pages_that_another_thread_has_read_beside_a_write_go_before_the_next_attributes(uint away, int drops)
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.Kernel.Pid += away;
        _mount.Write(file, handle, 0, "new");
        _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, file);
        _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, file);
        Assert.Equal(drops, _mount.Invalidations.Count);
    }

    [Fact]
    public void A_listing_has_no_attributes_of_an_open_file_that_has_grown()
    {
        (ulong file, _) = OpenAndRead("old");
        Assert.True(ListsAttributesOf(file));
        AppendElsewhere(file);
        Assert.False(ListsAttributesOf(file));
    }

    [Fact]
    public void The_growth_of_a_closed_file_invalidates_nothing_and_its_next_open_uses_the_pages()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.Close(file, handle);
        _mount.WriteElsewhere(file, 3, "new");
        _mount.LookUp(Root, "f");
        Assert.Empty(_mount.Invalidations);
        Assert.False(OpenBypassesPages(file));
    }

    [Fact]
    public void An_open_bypasses_the_pages_while_another_mount_resizes_the_file()
    {
        (ulong file, _) = OpenAndRead("old");
        Assert.False(OpenBypassesPages(file));
        _mount.WriteElsewhere(file, 3, "new");
        Assert.True(OpenBypassesPages(file));
    }

    [Fact]
    public void Writes_of_this_mount_leave_the_pages_in_use()
    {
        (ulong file, ulong handle) = _mount.Create(Root, "f");
        _mount.Write(file, handle, 0, "own");
        _wallNanos = MtimeOf(file);
        Assert.False(OpenBypassesPages(file));
        Assert.Empty(_mount.Invalidations);
    }

    [Fact]
    public void The_first_open_of_a_small_file_bypasses_the_pages_if_another_mount_has_just_written_it()
    {
        ulong file = _mount.MakeElsewhere(Root, "f", "new");
        _mount.LookUp(Root, "f");
        _wallNanos = MtimeOf(file);
        Assert.True(OpenBypassesPages(file));
        _wallNanos += 3_000_000_000;
        Assert.False(OpenBypassesPages(file));
    }

    [Fact]
    public void A_readahead_past_a_truncation_fails_and_a_single_page_shows_the_end()
    {
        (ulong file, ulong handle) = OpenAndRead(new string('o', 3 * (int)PageBytes));
        _mount.Reply<FuseAttrOut>(FuseOpcode.SetAttr, file,
            Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Size, Size = 3 }));

        Assert.Equal(Errno.ESTALE,
            _mount.Status(FuseOpcode.Read, file, Bytes(new FuseReadIn { FileHandle = handle, Size = 3 * PageBytes })));
        Assert.Equal("ooo", _mount.Read(file, handle));
    }

    [Fact]
    public void The_size_is_never_less_than_what_a_read_past_the_pages_has_returned()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.WriteElsewhere(file, 3, "new");
        FuseReadIn read = new()
        {
            FileHandle = _mount.Open(file, Direct),
            Size = PageBytes,
            ReadFlags = FuseConstants.ReadLockOwner,
        };
        _mount.Close(file, handle);
        _mount.WriteElsewhere(file, 6, "est");
        _mount.Kernel.Sent.Clear();

        Assert.Equal("oldnewest", Encoding.UTF8.GetString(_mount.Kernel.Ask(FuseOpcode.Read, file, Bytes(read)).Body));

        Assert.Contains(_mount.Kernel.Sent, IsNotification);
        Assert.Equal(9ul, _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, file).Attr.Size);
    }

    [Fact]
    public void An_append_drops_the_pages_only_if_a_program_has_read_some_since_the_last()
    {
        const uint Appending = WriteOnly | OpenFlagBits.Append;
        (ulong file, _) = OpenAndRead("old");
        ulong appender = _mount.Open(file, Appending);
        _mount.Write(file, appender, 3, "new", Appending);
        _mount.Write(file, appender, 6, "est", Appending);
        Assert.Single(_mount.Invalidations);
    }

    [Fact]
    public void Maps_and_sendfile_follow_another_mount_without_a_call()
    {
        (ulong file, _) = OpenAndRead("old");
        _mount.Operations.Clear();
        _mount.PassSeconds(2);
        Assert.Equal((0, 0), (_mount.Operations.Count, _mount.Invalidations.Count));

        _mount.WriteElsewhere(file, 3, "new");
        _mount.PassSeconds(2);
        Assert.Equal([6ul], _mount.Invalidations);
    }

    [Theory]
    [InlineData(0x41u, FuseConstants.OpenDirectIo)]
    [InlineData(0x42u, 0u)]
    public void A_creation_bypasses_the_pages_if_it_cannot_read(uint flags, uint expected)
    {
        (_, byte[] reply) = _mount.Kernel.Ask(FuseOpcode.Create, FuseConstants.RootId,
            Bytes(new FuseCreateIn { Flags = flags, Mode = 0x81A4 }), Name("new"));
        FuseOpenOut opened = MemoryMarshal.Read<FuseOpenOut>(reply.AsSpan(Marshal.SizeOf<FuseEntryOut>()));
        Assert.Equal(expected, opened.OpenFlags & FuseConstants.OpenDirectIo);
    }

    /// <summary>A lookup in the background has brought the new size into the mount's cache.</summary>
    private void AppendElsewhere(ulong file)
    {
        _mount.WriteElsewhere(file, 3, "new");
        Assert.True(_mount.Files.GetCurrentAttrAsync(LoopMount.Root, FileHandle.Unpack(file)).AsTask().IsCompleted);
    }

    private bool ListsAttributesOf(ulong file)
    {
        ulong directory = _mount.Reply<FuseOpenOut>(FuseOpcode.OpenDir, Root, Bytes(new FuseOpenIn())).FileHandle;
        byte[] listing = _mount.Kernel
            .Ask(FuseOpcode.ReadDirPlus, Root, Bytes(new FuseReadIn { FileHandle = directory, Size = PageBytes })).Body;
        return MemoryMarshal.Cast<byte, ulong>(listing).Contains(file);
    }

    private long MtimeOf(ulong file)
    {
        FuseAttr attributes = _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, file).Attr;
        return ((long)attributes.Mtime * 1_000_000_000) + attributes.MtimeNanos;
    }

    private bool OpenBypassesPages(ulong file) =>
        (_mount.Reply<FuseOpenOut>(FuseOpcode.Open, file, Bytes(new FuseOpenIn())).OpenFlags
            & FuseConstants.OpenDirectIo) != 0;

    private (ulong File, ulong Handle) OpenAndRead(string content)
    {
        _mount.MakeElsewhere(Root, "f", content);
        ulong file = _mount.LookUp(Root, "f"), handle = _mount.Open(file);
        Assert.StartsWith(_mount.Read(file, handle), content, StringComparison.Ordinal);
        return (file, handle);
    }
}
