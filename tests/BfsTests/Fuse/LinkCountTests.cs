using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>The kernel's link count of a file with three names, of which this mount removes some.</summary>
public sealed class LinkCountTests : IDisposable
{
    private readonly KernelMount _mount = new();
    private readonly ulong _file;

    public LinkCountTests()
    {
        _file = _mount.MakeElsewhere(Root, "a", "text");
        _mount.LinkElsewhere(_file, Root, "b");
        _mount.LinkElsewhere(_file, Root, "c");
        Array.ForEach(["a", "b", "c"], name => _mount.LookUp(Root, name));
    }

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_kernel_discards_the_count_that_a_removal_leaves(bool byRename)
    {
        _mount.Create(Root, "new");
        Assert.Equal(Errno.Ok, byRename
            ? _mount.Status(FuseOpcode.Rename, Root, Bytes(new FuseRenameIn { NewDirectory = Root }), Name("new"),
                Name("c"))
            : _mount.Status(FuseOpcode.Unlink, Root, Name("c")));
        _mount.Kernel.Pid++;
        Assert.Equal((2u, true), LookUp());
        Assert.Equal(2u, _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, _file).Attr.Nlink);
        Assert.True(IsDiscarded);
        Unlink("b");
        Assert.Equal((1u, true), LookUp());
        _mount.PassSeconds(3);
        Assert.Equal((1u, false), LookUp());
    }

    [Fact]
    public void The_kernel_learns_of_a_name_that_another_mount_adds()
    {
        Unlink("c");
        Unlink("b");
        _mount.LinkElsewhere(_file, Root, "d");
        Assert.Equal((2u, false), LookUp());
    }

    [Fact]
    public void The_kernel_learns_of_a_size_that_another_mount_sets()
    {
        Unlink("c");
        _mount.WriteElsewhere(_file, 4, " and more");
        Assert.Equal((2u, false), LookUp());
    }

    [Fact]
    public void A_local_write_does_not_count_as_another_mount_s_change()
    {
        ulong handle = _mount.Open(_file, WriteOnly);
        _mount.Write(_file, handle, 4, " and more");
        _mount.Close(_file, handle);
        Unlink("c");
        Assert.Equal((2u, true), LookUp());
    }

    [Fact]
    public void A_read_gets_its_attributes_applied_with_the_former_count_and_no_timeout()
    {
        FuseGetAttrIn get = new() { Flags = FuseConstants.GetAttrHasHandle, FileHandle = _mount.Open(_file, 0) };
        Unlink("c");
        FuseAttrOut reply = _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, _file, Bytes(get));
        Assert.Equal((3u, 0ul, 0u, false), (reply.Attr.Nlink, reply.AttrValid, reply.AttrValidNanos, IsDiscarded));
    }

    [Fact]
    public void The_next_request_of_the_removing_thread_shows_that_it_has_counted()
    {
        Unlink("c");
        _mount.Kernel.Pid--;
        Assert.Equal((2u, false), LookUp());
    }

    private bool IsDiscarded => IsNotification(_mount.Kernel.Sent[^2]);

    /// <summary>Later requests come from another thread.</summary>
    private void Unlink(string name)
    {
        Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.Unlink, Root, Name(name)));
        _mount.Kernel.Pid++;
    }

    private (uint Links, bool IsDiscarded) LookUp() =>
        (_mount.Reply<FuseEntryOut>(FuseOpcode.Lookup, Root, Name("a")).Attr.Nlink, IsDiscarded);
}
