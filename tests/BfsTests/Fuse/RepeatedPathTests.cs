using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>Repeated calls whose paths contain "..", which the kernel follows without a lookup.</summary>
public sealed class RepeatedPathTests : IDisposable
{
    private readonly KernelMount _mount = new();
    private readonly ulong _project;
    private readonly ulong _source;

    public RepeatedPathTests()
    {
        _project = _mount.MakeDirectoryElsewhere(Root, "project");
        _source = _mount.MakeDirectoryElsewhere(_project, "src");
        _mount.MakeDirectoryElsewhere(_source, "deep");
    }

    public void Dispose() => _mount.Dispose();

    /// <summary>"src/../f" in the project, and "deep/../../f" in src.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_open_through_a_parent_directory_gets_ESTALE_once_only(bool leavesItsStart)
    {
        ulong file = MakeWithFormerName();
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(file));
        (ulong start, string first) = leavesItsStart ? (_source, "deep") : (_project, "src");
        _mount.LookUp(start, first);
        Assert.Equal(Errno.Ok, _mount.TryOpen(_mount.LookUp(_project, "f")));
    }

    [Fact]
    public void An_open_that_met_a_replaced_link_gets_ESTALE_once_only()
    {
        MakeWithFormerName();
        _mount.MakeLinkElsewhere(_project, "link", "old");
        ulong link = _mount.LookUp(_project, "link");
        _mount.MakeLinkElsewhere(_project, "next", "src/../f");
        _mount.RenameElsewhere(_project, "next", "link");
        Assert.Equal(Errno.ESTALE, _mount.Status(FuseOpcode.Readlink, link));
        Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.Readlink, _mount.LookUp(_project, "link")));
        _mount.LookUp(_project, "src");
        Assert.Equal(Errno.Ok, _mount.TryOpen(_mount.LookUp(_project, "f")));
    }

    /// <summary>The kernel follows 40 links before it gives ELOOP.</summary>
    [Fact]
    public void A_link_to_itself_gets_ESTALE_once_only()
    {
        _mount.MakeLinkElsewhere(_project, "former", "loop");
        ulong link = _mount.LookUp(_project, "former");
        _mount.RenameElsewhere(_project, "former", "loop");
        Assert.Equal(Errno.ESTALE, _mount.Status(FuseOpcode.Readlink, link));
        for (int followed = 0; followed < 40; followed++)
        {
            Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.Readlink, _mount.LookUp(_project, "loop")));
        }
    }

    /// <summary>"src/deep/../.." in a working directory that another mount has renamed.</summary>
    [Fact]
    public void A_listing_of_the_parent_gets_ESTALE_once_only()
    {
        _mount.LookUp(Root, "project");
        _mount.RenameElsewhere(Root, "project", "moved");
        Assert.Equal(Errno.ESTALE, _mount.Status(FuseOpcode.OpenDir, _project, Bytes(new FuseOpenIn())));
        _mount.LookUp(_mount.LookUp(_project, "src"), "deep");
        Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.OpenDir, _project, Bytes(new FuseOpenIn())));
    }

    [Fact]
    public void The_open_after_one_that_found_nothing_is_checked_again()
    {
        ulong file = MakeWithFormerName();
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(file));
        Assert.Equal(Errno.ENOENT, _mount.Status(FuseOpcode.Lookup, _project, Name("temporary")));
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(_mount.LookUp(_project, "f")));
    }

    [Fact]
    public void A_repeated_open_succeeds_although_its_own_mount_replaces_the_file_again()
    {
        Array.ForEach(["f", "second", "third"], name => _mount.MakeElsewhere(_project, name, name));
        ulong first = _mount.LookUp(_project, "f");
        ReplaceWith("second");
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(first));
        ulong second = _mount.LookUp(_project, "f");
        ReplaceWith("third");
        ulong handle = _mount.Open(second);
        Assert.Equal("second", _mount.Read(second, handle));
        _mount.Close(second, handle);
        _mount.PassSeconds(1);
        Assert.Equal((0, Errno.ESTALE), (_mount.Stack.OpenInodes, _mount.TryOpen(second)));

        void ReplaceWith(string name) => Assert.Equal(Errno.Ok, _mount.Status(FuseOpcode.Rename, _project,
            Bytes(new FuseRenameIn { NewDirectory = _project }), Name(name), Name("f")));
    }

    /// <summary>The kernel may still have the former name, so the first attempt at any open is refused.</summary>
    private ulong MakeWithFormerName()
    {
        _mount.MakeElsewhere(_project, "temporary");
        _mount.LookUp(_project, "temporary");
        _mount.RenameElsewhere(_project, "temporary", "f");
        return _mount.LookUp(_project, "f");
    }
}
