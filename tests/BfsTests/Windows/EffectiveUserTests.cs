using BfsClient.Mount.Rpc;
using BfsClient.Mount.Windows;
using BfsCore;
using BfsDrive.Protocol;
using BfsTests.Fuse;
using Caller = BfsClient.Mount.Vfs.Caller;

namespace BfsTests.Windows;

/// <summary>A restricted client promises Windows exactly the deletions that the replicas allow it.</summary>
public sealed class EffectiveUserTests
{
    private const uint GroupWritable = 0x1FD;

    /// <summary>The folder belongs to root and group 0, which is the default group of Windows' user.</summary>
    [Theory]
    [InlineData(0u, false, new uint[0], new uint[0], true)]
    [InlineData(0u, true, new uint[0], new uint[0], false)]
    [InlineData(1000u, true, new uint[0], new uint[0], true)]
    [InlineData(1000u, false, new uint[] { 1000 }, new uint[0], false)]
    [InlineData(1000u, false, new uint[] { 1000 }, new uint[] { 100 }, false)]
    [InlineData(1000u, false, new uint[] { 1000 }, new uint[] { 100, 0 }, true)]
    public void Delete_on_close_is_accepted_only_if_the_replicas_will_delete(uint uid, bool rootSquash, uint[] uids,
        uint[] gids, bool mayDelete)
    {
        using TestDrive drive = new(TestDrive.SmallBytes);
        ClientInfo client = drive.Other.Rights = new(drive.Other.Id, "pc", default, rootSquash, uids)
        {
            AllowedGids = gids,
        };
        using LoopMount linux = new(drive: drive), windows = new(drive: drive, client: 1);
        var mode = new AttributeChange(SetAttrMask.Mode, GroupWritable, 0, 0, 0, 0, 0);
        Assert.False(linux.Wait(linux.Files.SetAttrAsync(LoopMount.Root, FileHandle.Root, mode)).Failed);
        Assert.False(linux.Wait(
            linux.Files.MkdirAsync(LoopMount.Root, FileHandle.Root, "x"u8.ToArray(), GroupWritable)).Failed);

        var user = new Caller(uid, 0);
        var files = new WindowsFileSystem(windows.Files, EffectiveUser.Of(user, client), () => 0);
        Opening opening = windows.Wait(
            files.OpenAsync(@"\x", AccessRights.Delete, FileMode.Open, options: CreateOptions.DeleteOnClose));
        Assert.Equal(mayDelete ? NtStatus.Success : NtStatus.AccessDenied, opening.Status);
        Assert.Equal(mayDelete ? Errno.Ok : Errno.EACCES,
            windows.Wait(windows.Files.RmdirAsync(user, FileHandle.Root, "x"u8.ToArray())));
    }
}
