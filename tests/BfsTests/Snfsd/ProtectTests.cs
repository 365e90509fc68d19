using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>Files that are immutable or may only grow, for root too.</summary>
public sealed class ProtectTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _directory;
    private readonly FileHandle _file;

    public ProtectTests()
    {
        _directory = _volume.NewDirectory(Root, "directory");
        _file = _volume.NewFile(_directory, "file");
        _volume.Write(_file, 0, [1, 2]);
    }

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Errno Protect(FileHandle file, AttributeFlags protection) =>
        _volume.Call(FileOp.Protect, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U32((uint)protection);
        }).Status;

    /// <summary>What changes the file or its name, without success.</summary>
    private Reply[] Attempts() =>
    [
        _volume.Write(_file, 0, [3]),
        _volume.SetAttr(_file, SetAttrMask.Size, size: 1),
        _volume.SetAttr(_file, SetAttrMask.Mode, mode: 0x1ff),
        _volume.Unlink(_directory, "file"),
        _volume.Rename(_directory, "file", Root, "moved"),
        _volume.Rename(Root, "other", _directory, "file"),
        _volume.Link(_file, Root, "link"),
    ];

    [Theory]
    [InlineData(AttributeFlags.IsImmutable, Errno.EPERM)]
    [InlineData(AttributeFlags.IsAppendOnly, Errno.Ok)]
    internal void A_protected_file_cannot_change_until_root_lifts_the_protection(AttributeFlags protection,
        Errno append)
    {
        _volume.NewFile(Root, "other");
        Assert.Equal(Errno.Ok, Protect(_file, protection));
        Assert.Equal(protection, _volume.GetAttr(_file).Attributes().Flags);
        Assert.All(Attempts(), a => Assert.Equal(Errno.EPERM, a.Status));
        Assert.Equal(append, _volume.Write(_file, 0, [3], flags: 1).Status);
        _volume.Uid = 1000;
        Assert.Equal(Errno.EPERM, Protect(_file, AttributeFlags.None));
        _volume.Uid = 0;
        Assert.Equal(Errno.Ok, Protect(_file, AttributeFlags.None));
        Assert.Equal(Errno.Ok, _volume.Unlink(_directory, "file").Status);
    }

    [Theory]
    [InlineData(AttributeFlags.IsImmutable, Errno.EPERM)]
    [InlineData(AttributeFlags.IsAppendOnly, Errno.Ok)]
    internal void A_protected_directory_keeps_its_names(AttributeFlags protection, Errno create)
    {
        Assert.Equal(Errno.Ok, Protect(_directory, protection));
        Assert.Equal((create, Errno.EPERM, Errno.EPERM), (_volume.Create(_directory, "new").Status,
            _volume.Unlink(_directory, "file").Status, _volume.Rename(_directory, "file", Root, "moved").Status));
        Assert.Equal(Errno.Ok, _volume.Write(_file, 0, [3]).Status);
        _volume.Version = 0;
        Assert.Equal(Errno.ENOSYS, Protect(_directory, AttributeFlags.None));
    }
}
