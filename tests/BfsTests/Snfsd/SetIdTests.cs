using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>
/// Changing a file's content, owner or group clears setuid and setgid, by Linux's rules since version 4.
/// </summary>
public sealed class SetIdTests : IDisposable
{
    private const uint Owner = 1000, Group = 50, Other = 2000;
    private const uint Both = ModeBits.SetUid | ModeBits.SetGid, Writable = 0x1b6;
    private readonly TestVolume _volume = new();
    private readonly FileHandle _source;

    public SetIdTests() => _source = _volume.NewFile(FileHandle.Root, "source", Writable);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    /// <summary>What becomes of both bits.</summary>
    private uint After(string change, uint uid, uint[] groups, uint execute = 0)
    {
        FileHandle file = _volume.NewFile(FileHandle.Root, "file");
        _volume.Write(_source, 0, [1, 2, 3]);
        _volume.SetAttr(file, SetAttrMask.Uid | SetAttrMask.Gid, uid: Owner, gid: Group);
        _volume.SetAttr(file, SetAttrMask.Mode, mode: Writable | execute | Both);
        (_volume.Uid, _volume.Gid, _volume.Groups) = (uid, uid, groups);
        Reply reply = change switch
        {
            "write" => _volume.Write(file, 0, [1]),
            "truncate" => _volume.SetAttr(file, SetAttrMask.Size),
            "chown" => _volume.SetAttr(file, SetAttrMask.Uid, uid: Owner),
            "copy" => _volume.Call(FileOp.Copy, (ref WireWriter w) =>
            {
                w.Handle(file);
                w.U64(0);
                w.Handle(_source);
                w.U64(0);
                w.U32(3);
            }),
            _ => _volume.Call(FileOp.Allocate, (ref WireWriter w) =>
            {
                w.Handle(file);
                w.U64(0);
                w.U32(1);
                w.U8((byte)Enum.Parse<AllocateChange>(change));
            }),
        };
        (_volume.Uid, _volume.Gid, _volume.Groups) = (0, 0, []);
        Assert.Equal(Errno.Ok, reply.Status);
        uint mode = _volume.GetAttr(file).Attributes().Mode;
        Assert.Equal((mode, Writable | execute), (reply.Attributes().Mode, mode & 0x1ff));
        Assert.Equal(Errno.Ok, _volume.Unlink(FileHandle.Root, "file").Status);
        return mode & Both;
    }

    [Theory]
    [InlineData("write", true)]
    [InlineData("truncate", true)]
    [InlineData("copy", true)]
    [InlineData("chown", true)]
    [InlineData(nameof(AllocateChange.Extend), false)]
    [InlineData(nameof(AllocateChange.KeepSize), false)]
    [InlineData(nameof(AllocateChange.Free), false)]
    public void A_change_clears_both_bits_but_a_group_member_keeps_setgid_without_group_execute(string change,
        bool wasDropped)
    {
        uint who = change == "chown" ? Owner : Other;
        Assert.Equal((0u, 0u), (After(change, who, []), After(change, who, [], ModeBits.GroupExecute)));
        Assert.Equal((ModeBits.SetGid, 0u),
            (After(change, who, [Group]), After(change, who, [Group], ModeBits.GroupExecute)));

        _volume.Version = 3;
        uint earlier = wasDropped ? ModeBits.SetGid : Both;
        Assert.Equal((earlier, earlier), (After(change, who, []), After(change, who, [Group])));
        Assert.Equal(wasDropped ? 0 : Both, After(change, who, [], ModeBits.GroupExecute));
    }

    [Theory]
    [InlineData("write")]
    [InlineData("truncate")]
    [InlineData("copy")]
    [InlineData(nameof(AllocateChange.Extend))]
    [InlineData(nameof(AllocateChange.Free))]
    public void A_change_by_root_keeps_both_bits(string change) =>
        Assert.Equal((Both, Both), (After(change, 0, []), After(change, 0, [], ModeBits.GroupExecute)));

    [Fact]
    public void A_chown_by_root_keeps_setgid_without_group_execute() => Assert.Equal((ModeBits.SetGid, 0u),
        (After("chown", 0, []), After("chown", 0, [], ModeBits.GroupExecute)));
}
