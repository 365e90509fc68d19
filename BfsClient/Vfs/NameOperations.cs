using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Operations that change names.
public sealed partial class RemoteFileSystem
{
    private readonly PendingRemovals _removals = new();

    /// <summary>Counts this mount's unlinks and renames; see <see cref="PinAsync"/>.</summary>
    internal long Removals => _removals.Ended;

    public ValueTask<Outcome<FileAttributes>> MknodAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode, uint rdev) =>
        MakeAsync(new CreateMutation(FileOp.Mknod, AskerOf(caller), parent, name.ToArray(), mode, rdev), caller.Call);

    public ValueTask<Outcome<FileAttributes>> MkdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        uint mode) =>
        MakeAsync(new CreateMutation(FileOp.Mkdir, AskerOf(caller), parent, name.ToArray(), mode), caller.Call);

    public ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> target) => target.Length > FileLimits.MaxSymlinkBytes ? new(Errno.ENAMETOOLONG)
        : MakeAsync(new CreateMutation(FileOp.Symlink, AskerOf(caller), parent, name.ToArray(), mode: 0,
            target: target.ToArray()), caller.Call);

    private async ValueTask<Outcome<FileAttributes>> MakeAsync(CreateMutation file, CallToken? call)
    {
        Errno status = await _drive.ChangeAsync(file, call);
        return status != Errno.Ok ? status : _drive.Newest(file.Result.Created);
    }

    public ValueTask<Outcome<FileAttributes>> LinkAsync(in Caller caller, FileHandle file, FileHandle parent,
        ReadOnlySpan<byte> name) =>
        LinkAsync(new LinkMutation(AskerOf(caller), file, parent, name.ToArray()), caller.Call);

    private async ValueTask<Outcome<FileAttributes>> LinkAsync(LinkMutation link, CallToken? call)
    {
        Outcome<FileAttributes> linked = await ChangedAttributesAsync(link, call);
        if (!linked.Failed && _nodes.TryGetValue(link.File.Packed, out OpenInode? node))
        {
            // What was made without a name has one: it need not be released when it is closed.
            node.Orphaned = false;
        }
        return linked;
    }

    public ValueTask<Errno> UnlinkAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name) =>
        LoseNameAsync(new RemoveMutation(FileOp.Unlink, AskerOf(caller), parent, name.ToArray(), _nodes.Keys),
            caller.Call);

    public ValueTask<Errno> RmdirAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name) =>
        LoseNameAsync(new RemoveMutation(FileOp.Rmdir, AskerOf(caller), parent, name.ToArray(), _nodes.Keys),
            caller.Call);

    public ValueTask<Errno> RenameAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags) =>
        LoseNameAsync(new RenameMutation(AskerOf(caller), parent, name.ToArray(), newParent, newName.ToArray(), flags,
            _nodes.Keys), caller.Call);

    /// <summary>
    /// A change that may take an inode's last name; the inode then lives on while it is open here.
    /// </summary>
    private async ValueTask<Errno> LoseNameAsync(Mutation change, CallToken? call)
    {
        Errno status = await _removals.TrackAsync(_drive.ChangeAsync(change, call));
        if (status == Errno.Ok && change.Result.IsOrphaned)
        {
            if (_nodes.TryGetValue(change.Result.Unlinked.Packed, out OpenInode? node))
            {
                node.Orphaned = true;
            }
            else
            {
                ReleaseOrphan(change.Result.Unlinked, change.Credentials);
            }
        }
        return status;
    }

    private void ReleaseOrphan(FileHandle file, in Credentials by) =>
        _work.Start(ForgetStatusAsync(_drive.ChangeAsync(new OpaqueMutation(FileOp.ReleaseOrphan, by, file, []), null)));

    private static async ValueTask ForgetStatusAsync(ValueTask<Errno> pending) => await pending;
}
