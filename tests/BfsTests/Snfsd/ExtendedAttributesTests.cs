using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>Extended attributes, as xattr(7) has them.</summary>
public sealed class ExtendedAttributesTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _file;

    public ExtendedAttributesTests() => _file = _volume.NewFile(Root, "file");

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Errno Set(string name, string value, ExtendedChange change = ExtendedChange.Set, FileHandle? file = null) =>
        _volume.Call(FileOp.SetExtended, (ref WireWriter w) =>
        {
            w.Handle(file ?? _file);
            w.Name(TestVolume.Bytes(name));
            w.U8((byte)change);
            w.Bytes(TestVolume.Bytes(value));
        }).Status;

    private string Get(string name, FileHandle? file = null)
    {
        Reply reply = _volume.Call(FileOp.GetExtended, (ref WireWriter w) =>
        {
            w.Handle(file ?? _file);
            w.Name(TestVolume.Bytes(name));
        });
        return reply.Status == Errno.Ok ? Encoding.UTF8.GetString(reply.Body) : reply.Status.ToString();
    }

    private string Names => Encoding.UTF8.GetString(
        _volume.Call(FileOp.ListExtended, (ref WireWriter w) => w.Handle(_file)).Body).Replace('\0', ' ').Trim();

    [Fact]
    public void Values_are_the_last_ones_set_and_removing_all_frees_their_block()
    {
        long free = _volume.Service.Volume.Space.BlocksFree;
        Assert.Equal(Errno.Ok, Set("user.color", "blue"));
        Assert.Equal(Errno.Ok, Set("user.empty", ""));
        Assert.Equal(Errno.Ok, Set("user.color", "dark green"));
        Assert.Equal(("dark green", "", "ENODATA"), (Get("user.color"), Get("user.empty"), Get("user.size")));
        Assert.Equal("user.empty user.color", Names);
        Assert.Equal(AttributeFlags.HasExtended, _volume.GetAttr(_file).Attributes().Flags);
        Assert.Equal(Errno.EEXIST, Set("user.color", "red", ExtendedChange.Create));
        Assert.Equal(Errno.ENODATA, Set("user.size", "1", ExtendedChange.Replace));
        Assert.Equal(Errno.ENODATA, Set("user.size", "", ExtendedChange.Remove));
        Assert.Equal(Errno.Ok, Set("user.color", "", ExtendedChange.Remove));
        Assert.Equal(Errno.Ok, Set("user.empty", "", ExtendedChange.Remove));
        Assert.Equal((AttributeFlags.None, free),
            (_volume.GetAttr(_file).Attributes().Flags, _volume.Service.Volume.Space.BlocksFree));
    }

    [Fact]
    public void Extended_attributes_are_removed_with_their_file_and_have_a_limit()
    {
        long free = _volume.Service.Volume.Space.BlocksFree;
        Assert.Equal(Errno.ENOSPC, Set("user.a", new string('x', FileLimits.MaxExtendedBytes - 8)));
        Assert.Equal(Errno.Ok, Set("user.a", new string('x', FileLimits.MaxExtendedBytes - 9)));
        Assert.Equal(Errno.ENOSPC, Set("user.b", ""));
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "file").Status);
        Assert.Equal(free, _volume.Service.Volume.Space.BlocksFree);
    }

    [Fact]
    public void Capabilities_are_removed_by_any_change_of_content_or_owner()
    {
        Func<Reply>[] changes =
        [
            () => _volume.Write(_file, 0, [1], flags: 2),
            () => _volume.WriteParts(_file, 0, (1, [1])),
            () => _volume.Copy(_file, 0, _file, 5, 1),
            () => _volume.Allocate(_file, 0, 1, AllocateChange.Free),
            () => _volume.SetAttr(_file, SetAttrMask.Size),
            () => _volume.SetAttr(_file, SetAttrMask.Uid, uid: 7),
            () => _volume.SetAttr(_file, SetAttrMask.Gid, gid: 7),
        ];
        Assert.Equal(Errno.Ok, Set("user.stays", ""));
        Assert.All(changes, change =>
        {
            Assert.Equal(Errno.Ok, Set("security.capability", "all"));
            Assert.Equal(AttributeFlags.HasExtended | AttributeFlags.HasCapabilities,
                _volume.SetAttr(_file, SetAttrMask.Mode | SetAttrMask.MtimeNow, mode: 0x1ed).Attributes().Flags);
            Assert.Equal((AttributeFlags.HasExtended, "user.stays"), (change().Attributes().Flags, Names));
        });
    }

    [Fact]
    public void Root_sets_capabilities_since_version_5_and_any_writer_removes_them()
    {
        const string name = "security.capability";
        _volume.SetAttr(_file, SetAttrMask.Uid, uid: 1000);
        _volume.Version = 4;
        Assert.Equal(Errno.EOPNOTSUPP, Set(name, "few"));
        _volume.Version = 5;
        Assert.Equal(Errno.Ok, Set(name, "few"));
        _volume.Uid = 1001;
        Assert.Equal((Errno.EPERM, "few"), (Set(name, "", ExtendedChange.Remove), Get(name)));
        _volume.Uid = 1000;
        Assert.Equal((Errno.EPERM, Errno.Ok), (Set(name, "all"), Set(name, "", ExtendedChange.Remove)));
    }

    [Fact]
    public void Permissions_depend_on_the_namespace()
    {
        _volume.SetAttr(_file, SetAttrMask.Mode, mode: 0x1a4);
        Assert.Equal(Errno.Ok, Set("trusted.overlay.opaque", "y"));
        Assert.Equal(Errno.Ok, Set("security.label", "secret"));
        Assert.Equal(Errno.Ok, Set("user.a", "1"));
        Assert.Equal(Errno.EOPNOTSUPP, Set("system.other", ""));
        _volume.Uid = 1000;
        Assert.Equal("security.label user.a", Names);
        Assert.Equal(("ENODATA", "secret", "1"),
            (Get("trusted.overlay.opaque"), Get("security.label"), Get("user.a")));
        Assert.Equal((Errno.EPERM, Errno.EPERM, Errno.EACCES),
            (Set("trusted.a", ""), Set("security.a", ""), Set("user.a", "")));
        _volume.Uid = 0;
        FileHandle link = _volume.Call(FileOp.Symlink, (ref WireWriter w) =>
        {
            w.Handle(Root);
            w.Name("link"u8);
            w.Name("file"u8);
        }).Handle;
        Assert.Equal((Errno.EPERM, Errno.Ok), (Set("user.a", "", file: link), Set("trusted.a", "", file: link)));
    }

    [Theory]
    [InlineData(ModeBits.CharDevice, 0x103u)]
    [InlineData(ModeBits.BlockDevice, 0x801u)]
    [InlineData(ModeBits.Fifo, 0u)]
    [InlineData(ModeBits.Socket, 0u)]
    public void Special_files_take_only_the_attributes_that_root_sets(uint type, uint number)
    {
        long free = _volume.Service.Volume.Space.BlocksFree;
        FileHandle special = _volume.Mknod(Root, "special", type | 0x1b6, number).Handle;
        Assert.Equal((Errno.Ok, Errno.Ok, Errno.EPERM), (Set("trusted.a", "1", file: special),
            Set("security.a", "2", file: special), Set("user.a", "3", file: special)));
        Assert.Equal(("1", "2"), (Get("trusted.a", special), Get("security.a", special)));
        var attributes = _volume.GetAttr(special).Attributes();
        Assert.Equal((type, number, AttributeFlags.HasExtended),
            (attributes.Mode & ModeBits.TypeMask, attributes.Rdev, attributes.Flags));
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        Set("trusted.a", "", ExtendedChange.Remove, special);
        Set("security.a", "", ExtendedChange.Remove, special);
        Assert.Equal((number, free),
            (_volume.GetAttr(special).Attributes().Rdev, _volume.Service.Volume.Space.BlocksFree));
        Set("trusted.a", "1", file: special);
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "special").Status);
        Assert.Equal(free, _volume.Service.Volume.Space.BlocksFree);
    }

    [Fact]
    public void Devices_have_no_extended_attributes_in_version_3()
    {
        _volume.Version = 3;
        FileHandle device = _volume.Mknod(Root, "device", ModeBits.CharDevice | 0x1b6, 5).Handle;
        Assert.Equal((Errno.EOPNOTSUPP, Errno.EOPNOTSUPP),
            (Set("trusted.a", "1", file: device), Set("system.posix_acl_access", "", file: device)));
    }

    [Theory]
    [InlineData(5, Errno.EPERM)]
    [InlineData(6, Errno.Ok)]
    internal void Whiteouts_need_no_privilege_and_other_devices_need_root(int version, Errno expected)
    {
        _volume.SetAttr(Root, SetAttrMask.Mode, mode: 0x1ff);
        (_volume.Version, _volume.Uid) = (version, 1000);
        Assert.Equal((expected, expected), (_volume.Mknod(Root, "made", ModeBits.CharDevice).Status,
            _volume.Rename(Root, "file", Root, "moved", RenameFlags.Whiteout).Status));
        Assert.Equal((Errno.EPERM, Errno.EPERM), (_volume.Mknod(Root, "null", ModeBits.CharDevice, 0x103).Status,
            _volume.Mknod(Root, "disk", ModeBits.BlockDevice).Status));
    }

    [Fact]
    public void A_rename_can_leave_a_whiteout()
    {
        Assert.Equal(Errno.Ok, _volume.Rename(Root, "file", Root, "moved", RenameFlags.Whiteout).Status);
        var left = _volume.Lookup(Root, "file").Attributes();
        Assert.Equal((ModeBits.CharDevice, 0u), (left.Mode, left.Rdev));
        Assert.Equal(_file, _volume.Lookup(Root, "moved").Handle);
    }
}
