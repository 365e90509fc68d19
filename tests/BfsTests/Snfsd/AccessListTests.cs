using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>Access control lists, as acl(5) has them.</summary>
public sealed class AccessListTests : IDisposable
{
    private const string Access = "system.posix_acl_access", Default = "system.posix_acl_default";
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _file;

    public AccessListTests() => _file = _volume.NewFile(Root, "file", 0x1a0);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    /// <param name="list">As setfacl takes it, with numbers: "u::6 u:1000:4 g::4 m::6 o::0".</param>
    private static byte[] Parse(string list)
    {
        byte[] value = new byte[1000];
        var writer = new WireWriter(value);
        writer.U32(2);
        foreach (string[] entry in list.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(e => e.Split(':')))
        {
            ushort tag = entry[0] switch { "u" => 1, "g" => 4, "m" => 16, _ => 32 };
            bool isNamed = entry[1].Length > 0;
            writer.U16((ushort)(isNamed ? 2 * tag : tag));
            writer.U16(ushort.Parse(entry[2], null));
            writer.U32(isNamed ? uint.Parse(entry[1], null) : uint.MaxValue);
        }
        return value[..writer.Length];
    }

    private Reply Set(FileHandle file, string name, string list, ExtendedChange change = ExtendedChange.Set) =>
        _volume.Call(FileOp.SetExtended, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Name(TestVolume.Bytes(name));
            w.U8((byte)change);
            w.Bytes(change == ExtendedChange.Remove ? [] : Parse(list));
        });

    /// <returns>Null if there is none.</returns>
    private byte[]? Get(FileHandle file, string name)
    {
        Reply reply = _volume.Call(FileOp.GetExtended, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Name(TestVolume.Bytes(name));
        });
        return reply.Status == Errno.Ok ? reply.Body : null;
    }

    private uint ModeOf(FileHandle file) => _volume.GetAttr(file).Attributes().Mode & ModeBits.Permissions;

    /// <summary>The permissions that a user has on the file.</summary>
    private int RightsOf(uint uid, params uint[] groups)
    {
        (_volume.Uid, _volume.Gid, _volume.Groups) = (uid, uid, groups);
        int rights = new[] { 4u, 2u, 1u }.Sum(r => _volume.Access(_file, r).Status == Errno.Ok ? (int)r : 0);
        (_volume.Uid, _volume.Gid, _volume.Groups) = (0, 0, []);
        return rights;
    }

    [Fact]
    public void ACLs_grant_and_deny_access()
    {
        _volume.SetAttr(_file, SetAttrMask.Uid | SetAttrMask.Gid, uid: 500, gid: 50);
        Assert.Equal(Errno.Ok, Set(_file, Access, "u::7 u:1000:7 u:1001:0 g::4 g:60:2 g:70:1 m::6 o::1").Status);
        Assert.Equal(0x1f1u, ModeOf(_file));
        Assert.Equal((7, 6, 0), (RightsOf(500), RightsOf(1000), RightsOf(1001, 60)));
        // Each right may come from another group, but not all from several; and members are not others.
        Assert.Equal((4, 2, 6, 0, 1),
            (RightsOf(2, 50), RightsOf(2, 60), RightsOf(2, 50, 60), RightsOf(2, 70), RightsOf(2)));
        _volume.Uid = 1000;
        Assert.Equal(Errno.Ok, _volume.Write(_file, 0, [1]).Status);
        Assert.Equal((Errno.EPERM, true), (Set(_file, Access, "u::7 g::7 o::7").Status, Get(_file, Access) != null));
    }

    [Fact]
    public void Chmod_changes_the_mask_of_an_ACL()
    {
        Set(_file, Access, "u::6 u:1000:7 g::4 m::7 o::0");
        _volume.SetAttr(_file, SetAttrMask.Mode, mode: 0x165);
        Assert.Equal(Parse("u::5 u:1000:7 g::4 m::4 o::5"), Get(_file, Access));
        Assert.Equal(4, RightsOf(1000));
    }

    [Fact]
    public void A_minimal_ACL_becomes_the_mode()
    {
        long free = _volume.Service.Volume.Space.BlocksFree;
        Set(_file, Access, "u::6 u:1000:7 g::4 m::7 o::0");
        AttributeFlags both = AttributeFlags.HasExtended | AttributeFlags.HasAccessList;
        Assert.Equal(both, _volume.GetAttr(_file).Attributes().Flags);
        Assert.Equal(AttributeFlags.None, Set(_file, Access, "u::7 g::5 o::1").Attributes().Flags);
        Assert.Equal((0x1e9u, free), (ModeOf(_file), _volume.Service.Volume.Space.BlocksFree));
        Assert.Equal(Errno.Ok, Set(_file, Access, "", ExtendedChange.Remove).Status);
    }

    [Fact]
    public void New_files_inherit_the_default_ACL_instead_of_the_umask()
    {
        FileHandle directory = _volume.NewDirectory(Root, "directory");
        const string list = "u::7 u:1000:7 g::5 m::7 o::5";
        Assert.Equal(Errno.Ok, Set(directory, Default, list).Status);
        // 0666 with a umask of 077.
        const uint mode = 0x180 | (0x36 << ModeBits.WithheldShift);
        FileHandle file = _volume.NewFile(directory, "file", mode);
        Assert.Equal((0x1b4u, 0x180u), (ModeOf(file), ModeOf(_volume.NewFile(Root, "elsewhere", mode))));
        Assert.Equal(Parse("u::6 u:1000:7 g::5 m::6 o::4"), Get(file, Access));
        FileHandle below = _volume.NewDirectory(directory, "below", 0x1c0);
        Assert.Equal(0x1c0u, ModeOf(below));
        Assert.Equal(Parse(list), Get(below, Default));
        Assert.Equal(Parse("u::7 u:1000:7 g::5 m::0 o::0"), Get(below, Access));
        Assert.Null(Get(_volume.Symlink(directory, "link", "target").Handle, Access));
        Assert.Equal(Errno.Ok, Set(directory, Default, "", ExtendedChange.Remove).Status);
        Assert.Equal(0x180u, ModeOf(_volume.NewFile(directory, "other", mode)));
    }

    [Theory]
    [InlineData(ModeBits.CharDevice, false)]
    [InlineData(ModeBits.BlockDevice, false)]
    [InlineData(ModeBits.Fifo, true)]
    [InlineData(ModeBits.Socket, true)]
    public void Special_files_inherit_the_default_ACL_and_devices_since_version_4(uint type, bool alsoBefore)
    {
        FileHandle directory = _volume.NewDirectory(Root, "directory");
        Set(directory, Default, "u::7 u:1000:7 g::5 m::7 o::5");
        const uint mode = 0x180 | (0x36 << ModeBits.WithheldShift);
        FileHandle now = _volume.Mknod(directory, "now", type | mode).Handle;
        byte[] list = Parse("u::6 u:1000:7 g::5 m::6 o::4");
        Assert.Equal(0x1b4u, ModeOf(now));
        Assert.Equal(list, Get(now, Access));
        _volume.Version = 3;
        FileHandle before = _volume.Mknod(directory, "before", type | mode).Handle;
        Assert.Equal(alsoBefore ? 0x1b4u : 0x180u, ModeOf(before));
        Assert.Equal(alsoBefore ? list : null, Get(before, Access));
    }

    [Theory]
    [InlineData("u::7 g::7")]
    [InlineData("u::7 u:1:7 g::7 o::7")]
    [InlineData("g::7 u::7 o::7")]
    [InlineData("u::7 u::7 g::7 o::7")]
    [InlineData("u::8 g::7 o::7")]
    public void Invalid_ACLs_are_refused(string list) =>
        Assert.Equal(Errno.EINVAL, Set(_file, Access, list).Status);

    [Fact]
    public void Version_0_has_no_ACLs_and_files_have_no_default_ACL()
    {
        Assert.Equal(Errno.EACCES, Set(_file, Default, "u::7 g::7 o::7").Status);
        _volume.Version = 0;
        Assert.Equal(Errno.EOPNOTSUPP, Set(_file, Access, "u::7 g::7 o::7").Status);
    }
}
