using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>Files that are made without a name, and may get one later.</summary>
public sealed class UnnamedFilesTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Reply Make(FileHandle parent, uint mode = 0x180) => _volume.Call(FileOp.CreateUnnamed, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.U32(mode);
    });

    [Fact]
    public void A_linked_unnamed_file_stays_when_it_is_closed()
    {
        Reply made = Make(Root);
        Assert.Equal((ModeBits.Regular | 0x180, 0u), (made.Attributes().Mode, made.Attributes().Nlink));
        _volume.Write(made.Handle, 0, [1, 2, 3]);
        Assert.Equal(1u, _volume.Link(made.Handle, Root, "name").Attributes().Nlink);
        Assert.Equal(Errno.EINVAL, _volume.ReleaseOrphan(made.Handle).Status);
        _volume.ReclaimOrphans();
        Assert.Equal(made.Handle, _volume.Lookup(Root, "name").Handle);
        Assert.Equal([1, 2, 3], _volume.Read(made.Handle, 0, 10).Body);
        // Now it is a file like others.
        _volume.Unlink(Root, "name", made.Handle);
        Assert.Equal(Errno.ENOENT, _volume.Link(made.Handle, Root, "again").Status);
    }

    [Fact]
    public void Unnamed_files_are_freed_when_they_are_closed_or_their_mount_dies()
    {
        // A file that had a name would be retained for a client that may have it open.
        _volume.Client = 1;
        _volume.KeepOpen();
        _volume.Client = 0;
        (ulong Blocks, ulong Inodes) free = _volume.Free();
        FileHandle closed = Make(Root).Handle, left = Make(Root).Handle;
        _volume.Write(left, 0, new byte[10_000]);
        Assert.Equal(Errno.Ok, _volume.ReleaseOrphan(closed).Status);
        Assert.Equal(Errno.ESTALE, _volume.GetAttr(closed).Status);
        Assert.Equal(Errno.Ok, _volume.ReclaimOrphans().Status);
        Assert.Equal(free, _volume.Free());
    }

    [Fact]
    public void An_unnamed_file_needs_write_permission_and_only_its_client_links_it()
    {
        FileHandle directory = _volume.NewDirectory(Root, "directory", 0x5ff);
        _volume.SetAttr(directory, SetAttrMask.Mode | SetAttrMask.Gid, mode: 0x5ff, gid: 7);
        (_volume.Uid, _volume.Gid) = (1000, 1000);
        Assert.Equal(Errno.EACCES, Make(Root).Status);
        Reply made = Make(directory);
        Assert.Equal((1000u, 7u), (made.Attributes().Uid, made.Attributes().Gid));
        _volume.Client = 1;
        Assert.Equal(Errno.ENOENT, _volume.Link(made.Handle, directory, "stolen").Status);
        _volume.Client = 0;
        Assert.Equal(Errno.Ok, _volume.Link(made.Handle, directory, "name").Status);
        _volume.Version = 0;
        Assert.Equal(Errno.ENOSYS, Make(directory).Status);
    }
}
