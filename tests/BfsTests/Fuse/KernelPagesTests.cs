using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>What locks and opens do to cached content and sizes, the kernel's and the mount's.</summary>
public sealed class KernelPagesTests : IDisposable
{
    private const uint Shared = 0;
    private const uint Exclusive = 1;
    private const uint Unlocked = 2;
    private const uint Append = 0x400;

    private readonly KernelMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Fact]
    public void Locks_wait_for_one_invalidation_of_a_file_that_changed()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.WriteElsewhere(file, 0, "longer");
        _mount.Invalidating = new Latch();
        _mount.Kernel.Sent.Clear();
        Lock(_mount, file, handle, Shared, owner: 1);
        Lock(_mount, file, handle, Shared, owner: 2);
        Assert.Empty(_mount.Kernel.Sent);
        _mount.Invalidating.Set();
        Assert.Equal([0, 0], _mount.Kernel.Sent.Select(reply => MemoryMarshal.Read<FuseOutHeader>(reply).Error));
        Assert.Equal([6ul], _mount.Invalidations);
        Assert.Equal("longer", _mount.Read(file, handle));
    }

    [Fact]
    public void Attributes_that_the_kernel_was_sent_do_not_replace_the_invalidation()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.WriteElsewhere(file, 0, "longer");
        Assert.Equal(6ul, _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, _mount.LookUp(Root, "f")).Attr.Size);
        _mount.Open(file);
        Assert.Equal([6ul], _mount.Invalidations);
        _mount.WriteElsewhere(file, 0, "LONGER");
        _mount.LookUp(Root, "f");
        Lock(_mount, file, handle, Shared);
        Assert.Equal([6ul, 6ul], _mount.Invalidations);
    }

    [Fact]
    public void Locking_an_unchanged_file_invalidates_nothing()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        _mount.Kernel.Sent.Clear();
        Lock(_mount, file, handle, Shared);
        Lock(_mount, file, handle, Unlocked);
        Assert.Empty(_mount.Invalidations);
        Assert.DoesNotContain(_mount.Kernel.Sent, IsNotification);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Mapped_pages_are_written_back_before_another_mount_can_have_the_lock(bool delegates)
    {
        using KernelMount mount = new(delegates);
        mount.MakeElsewhere(Root, "f", "old");
        ulong file = mount.LookUp(Root, "f"), handle = mount.Open(file, ReadWrite);
        Lock(mount, file, handle, Exclusive);
        mount.Invalidating = new Latch();
        Lock(mount, file, handle, Unlocked);
        Task shared = delegates ? mount.Stack.LockRenewer.PrepareDelegationReturnAsync().AsTask() : Task.CompletedTask;
        Assert.Single(mount.Invalidations);
        mount.Write(file, handle, 0, "new");
        Assert.True(delegates ? !shared.IsCompleted : mount.Kernel.Session.ActiveRequests == 1);
        mount.Invalidating.Set();
        Assert.Equal((true, 0, 0L), (shared.IsCompleted, mount.Kernel.Session.ActiveRequests, mount.Stack.DirtyBytes));
    }

    /// <summary>The replicas learn of this unlock at once, so no token would fence a later write-back.</summary>
    [Fact]
    public void Mapped_pages_are_written_back_at_the_unlock_if_the_lock_is_older_than_the_delegation()
    {
        (ulong file, ulong handle) = OpenAndRead("old");
        Lock(_mount, file, handle, Exclusive);
        _mount.Delegates = true;
        Lock(_mount, file, handle, Unlocked);
        Assert.Single(_mount.Invalidations);
    }

    [Theory]
    [InlineData(false, 0ul)]
    [InlineData(true, 1ul)]
    public void Attributes_that_the_kernel_may_take_late_are_cached_only_under_the_delegation(bool delegates,
        ulong seconds)
    {
        using KernelMount mount = new(delegates);
        ulong file = mount.Create(Root, "f").Node;
        Assert.Equal(seconds, mount.Reply<FuseAttrOut>(FuseOpcode.SetAttr, file,
            Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Mode, Mode = 0x180 })).AttrValid);
        Assert.Equal(seconds, mount.Reply<FuseEntryOut>(FuseOpcode.Link, Root,
            Bytes(new FuseLinkIn { OldNodeId = file }), Name("g")).AttrValid);
    }

    [Fact]
    public void An_open_shows_what_another_mount_wrote_between_two_writes_of_this_one()
    {
        (ulong file, ulong handle) = _mount.Create(Root, "f", WriteOnly);
        _mount.Write(file, handle, 0, "......");
        _mount.Flush(file, handle);
        _mount.WriteElsewhere(file, 0, "BB");
        _mount.Write(file, handle, 4, "AA");
        _mount.Close(file, handle);
        Assert.Equal("BB..AA", _mount.Read(file, _mount.Open(file)));
    }

    /// <summary>The kernel's pages count as the version after both writes, so later opens would keep them.</summary>
    [Fact]
    public void An_open_shows_the_writes_of_both_mounts_that_overtook_it()
    {
        const ulong unique = 1;
        _mount.MakeElsewhere(Root, "f");
        ulong file = _mount.LookUp(Root, "f"), writer = _mount.Open(file, WriteOnly);
        _mount.WriteElsewhere(file, 0, "......");
        _mount.Drive.Own.IsCutOff = true;
        _mount.Kernel.Receive(Message(FuseOpcode.Open, file, unique, Bytes(new FuseOpenIn { Flags = ReadWrite })));
        _mount.Drive.Own.IsCutOff = false;

        // As a prefetch does. This content is newer than the open, and takes the change time of the local write.
        Task fetched = _mount.Stack.InodeReader
            .OpenAsync(new Credentials(0, 0, []), FileHandle.Unpack(file), withContent: true, null).AsTask();
        Assert.Equal((true, 1), (fetched.IsCompletedSuccessfully, _mount.Drive.Own.Outstanding));
        _mount.WriteElsewhere(file, 0, "BB");
        _mount.Write(file, writer, 4, "AA");

        byte[] reply = _mount.Kernel.Sent.Single(sent => MemoryMarshal.Read<FuseOutHeader>(sent).Unique == unique);
        ulong reader = MemoryMarshal.Read<FuseOpenOut>(reply.AsSpan(Marshal.SizeOf<FuseOutHeader>())).FileHandle;
        Assert.Equal("BB..AA", _mount.Read(file, reader));
    }

    [Fact]
    public void A_lock_shows_what_another_mount_wrote_between_two_writes_of_this_one()
    {
        (ulong file, ulong handle) = OpenAndRead("......");
        _mount.WriteElsewhere(file, 0, "BB");
        _mount.Write(file, handle, 4, "AA");
        Lock(_mount, file, handle, Shared);
        Assert.Equal("BB..AA", _mount.Read(file, handle));
    }

    [Fact]
    public void Content_that_is_fetched_while_a_write_is_queued_is_not_cached()
    {
        // A write that ends with a page waits for the next.
        string page = new('n', 4096);
        _mount.MakeElsewhere(Root, "f", new string('o', page.Length));
        ulong file = _mount.LookUp(Root, "f"), handle = _mount.Open(file, WriteOnly);
        _mount.Write(file, handle, 0, page);
        Assert.Equal(page.Length, _mount.Stack.DirtyBytes);
        // As a prefetch does.
        Task fetched = _mount.Stack.InodeReader
            .OpenAsync(new Credentials(0, 0, []), FileHandle.Unpack(file), withContent: true, null).AsTask();
        Assert.True(fetched.IsCompletedSuccessfully);
        _mount.Close(file, handle);
        Assert.Equal(page, _mount.Read(file, _mount.Open(file)));
    }

    [Fact]
    public void Only_a_write_at_an_offset_that_may_be_the_kernel_s_end_appends()
    {
        (ulong file, ulong handle) = _mount.Create(Root, "f", WriteOnly | Append);
        _mount.Write(file, handle, 0, "aaaa", Append);
        _mount.Flush(file, handle);
        _mount.WriteElsewhere(file, 4, "bb");
        _mount.LookUp(Root, "f");
        _mount.Write(file, handle, 4, "cc", Append);
        _mount.Write(file, handle, 1, "N", Append);
        _mount.Close(file, handle);
        Assert.Equal("aNaabbcc", _mount.Read(file, _mount.Open(file)));
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1ul << 31, 6)]
    public void Punching_skips_holes_and_stops_at_the_end(ulong offset, int mostOperations)
    {
        const uint punch = 3;
        (ulong file, ulong handle) = OpenAndRead("data");
        _mount.WriteElsewhere(file, offset, "data");
        _mount.Operations.Clear();
        Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.Fallocate, file,
            Bytes(new FuseFallocateIn { FileHandle = handle, Length = 1ul << 32, Mode = punch })));
        Assert.InRange(_mount.Operations.Count, 1, mostOperations);
        Assert.Equal(new byte[4], _mount.Kernel.Ask(FuseOpcode.Read, file,
            Bytes(new FuseReadIn { FileHandle = handle, Offset = offset, Size = 4096 })).Body);
    }

    private static void Lock(KernelMount mount, ulong file, ulong handle, uint type, ulong owner = 1) =>
        Assert.Equal(Errno.Ok, mount.Status(FuseOpcode.SetLock, file, Bytes(new FuseLockIn
        {
            FileHandle = handle,
            Owner = owner,
            Lock = new FuseFileLock { Type = type, End = long.MaxValue },
        })));

    private (ulong File, ulong Handle) OpenAndRead(string content)
    {
        _mount.MakeElsewhere(Root, "f", content);
        ulong file = _mount.LookUp(Root, "f"), handle = _mount.Open(file, ReadWrite);
        Assert.Equal(content, _mount.Read(file, handle));
        return (file, handle);
    }
}
