using BfsCore;
using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>A caller with capabilities gets what its client could get by naming the file's owner, no more.</summary>
public sealed class CapableCallerTests
{
    private static readonly FileHandle Root = FileHandle.Root;

    [Theory]
    [InlineData(6, Errno.EACCES, Errno.EPERM)]
    [InlineData(7, Errno.Ok, Errno.Ok)]
    internal void Capabilities_count_from_version_7_on(int version, Errno access, Errno ownership)
    {
        using var volume = new TestVolume(version: version);
        FileHandle closed = volume.NewDirectory(Root, "closed", 0), sticky = volume.NewDirectory(Root, "sticky", 0x3ff);
        FileHandle file = volume.NewFile(sticky, "file", 0);
        BecomeCapable(volume);
        Assert.All([volume.Create(closed, "made"), volume.Write(file, 0, [1]), volume.Read(file, 0, 1)],
            reply => Assert.Equal(access, reply.Status));
        Assert.All([volume.SetAttr(file, SetAttrMask.Uid, uid: 7), volume.SetAttr(file, SetAttrMask.Mode, 0x1a4),
            volume.Mknod(sticky, "null", ModeBits.CharDevice, 0x103), volume.Unlink(sticky, "file")],
            reply => Assert.Equal(ownership, reply.Status));
    }

    [Fact]
    public void A_capable_caller_owns_its_new_files_and_cannot_change_protected_ones()
    {
        using var volume = new TestVolume();
        FileHandle file = volume.NewFile(Root, "file");
        Assert.Equal(Errno.Ok, Protect(volume, file, AttributeFlags.IsImmutable));
        BecomeCapable(volume);
        Assert.Equal(1000u, volume.GetAttr(volume.NewFile(Root, "made")).Attributes().Uid);
        Assert.Equal((Errno.EPERM, Errno.EPERM, Errno.EPERM), (volume.Unlink(Root, "file").Status,
            Protect(volume, file, AttributeFlags.None), volume.SetQuota(Root, 1000, 1, 1).Status));
    }

    [Theory]
    [InlineData(true, new uint[0], 0)]
    [InlineData(false, new uint[] { 1000, 1001 }, 0)]
    [InlineData(false, new uint[] { 1000, 1001 }, 1002)]
    public void Capabilities_reach_only_users_whom_the_client_may_act_as(bool rootSquash, uint[] allowed, uint beyond)
    {
        using var volume = new TestVolume();
        FileHandle near = volume.NewFile(Root, "near", 0), far = volume.NewFile(Root, "far", 0);
        volume.SetAttr(near, SetAttrMask.Uid, uid: 1001);
        volume.SetAttr(far, SetAttrMask.Uid, uid: beyond);
        volume.SetAttr(Root, SetAttrMask.Mode, 0x3ff);
        volume.Rights = new ClientInfo(new ClientId(Limits.FirstClientId), "limited", default, rootSquash, allowed);
        BecomeCapable(volume);
        Assert.Equal((Errno.Ok, Errno.EACCES), (volume.Access(near, 6).Status, volume.Access(far, 4).Status));
        Assert.All([volume.SetAttr(far, SetAttrMask.Uid, uid: 1000), volume.SetAttr(far, SetAttrMask.Mode, 0x1ff),
            volume.SetAttr(near, SetAttrMask.Uid, uid: beyond), volume.Unlink(Root, "far"),
            volume.Mknod(Root, "null", ModeBits.CharDevice, 0x103)], reply => Assert.Equal(Errno.EPERM, reply.Status));
        Assert.Equal(Errno.Ok, volume.SetAttr(near, SetAttrMask.Uid, uid: 1000).Status);
    }

    [Theory]
    [InlineData(7, true, 0x8ded)]
    [InlineData(7, false, 0x81ed)]
    [InlineData(6, true, 0x81ed)]
    public void Only_a_file_that_has_had_no_name_keeps_setuid_with_another_owner(int version, bool unnamed, uint mode)
    {
        using var volume = new TestVolume(version: version);
        FileHandle file = !unnamed ? volume.NewFile(Root, "file") : volume.Call(FileOp.CreateUnnamed,
            (ref WireWriter w) =>
            {
                w.Handle(Root);
                w.U32(0);
            }).Handle;
        volume.SetAttr(file, SetAttrMask.Mode, 0xded);
        Reply given = volume.SetAttr(file, SetAttrMask.Uid | SetAttrMask.KeepPrivileges, uid: 7);
        Assert.Equal(mode, given.Attributes().Mode);
    }

    private static void BecomeCapable(TestVolume volume) =>
        (volume.Uid, volume.Gid, volume.Groups) = (1000, 1000, [FileLimits.CapableGroup]);

    private static Errno Protect(TestVolume volume, FileHandle file, AttributeFlags protection) =>
        volume.Call(FileOp.Protect, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U32((uint)protection);
        }).Status;
}
