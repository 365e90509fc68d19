using BfsClient.Mount.Windows;
using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using BfsReplica.Snfsd;
using BfsTests.Fuse;
using Caller = BfsClient.FileSystem.Caller;

namespace BfsTests.Windows;

/// <summary>A restricted client promises Windows exactly the deletions that the replicas allow it.</summary>
public sealed class EffectiveUserTests
{
    private const long DriveBytes = 64 << 20;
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
        ClientInfo root = new(new ClientId(Limits.FirstClientId), "root", default, RootSquash: false, []);
        ClientInfo client = new(new(root.Id.Value + 1), "pc", default, rootSquash, uids) { AllowedGids = gids };
        using var state = new PagedState(DriveBytes);
        var service = new FileService(new ClusterConfig { Replicas = [], Clients = [root, client] });
        service.Open(state.Window(0, DriveBytes));
        long nanos = 0;
        Executor As(ClientInfo who) => (operation, result) =>
        {
            lock (service)
            {
                state.ReadOnlyGuard = service.IsReadOnly(operation);
                var context = new BfsCore.ExecutionContext(who.Id, ++nanos, state.ReadOnlyGuard)
                {
                    Version = ProtocolVersion.Latest,
                };
                return service.Execute(context, operation, result);
            }
        };
        using FileSystemFixture linux = new(service: As(root)), windows = new(service: As(client));
        var mode = new AttributeChange(SetAttrMask.Mode, GroupWritable, 0, 0, 0, 0, 0);
        Assert.False(linux.Wait(linux.Files.SetAttrAsync(FileSystemFixture.Root, FileHandle.Root, mode)).Failed);
        Assert.False(linux.Wait(
            linux.Files.MkdirAsync(FileSystemFixture.Root, FileHandle.Root, "x"u8.ToArray(), GroupWritable)).Failed);

        var user = new Caller(uid, 0);
        var files = new WindowsFileSystem(windows.Files, EffectiveUser.Of(user, client), () => 0);
        Opening opening = windows.Wait(
            files.OpenAsync(@"\x", AccessRights.Delete, FileMode.Open, options: CreateOptions.DeleteOnClose));
        Assert.Equal(mayDelete ? NtStatus.Success : NtStatus.AccessDenied, opening.Status);
        Assert.Equal(mayDelete ? Errno.Ok : Errno.EACCES,
            windows.Wait(windows.Files.RmdirAsync(user, FileHandle.Root, "x"u8.ToArray())));
    }
}
