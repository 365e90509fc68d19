using BfsClient.Cache;
using BfsClient.Rpc;
using BfsClient.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Vfs;

/// <summary>Creates, links, removes and renames directory entries.</summary>
internal sealed class NameOperations(ClientCache cache, Mutator mutator, OpenInodeTable open, PendingRemovals removals,
    AttributeOperations attributes)
{
    public async ValueTask<Outcome<FileAttributes>> CreateAsync(CreateMutation create, CallToken? call)
    {
        Errno status = await mutator.MutateAsync(create, call);
        return status != Errno.Ok ? status : cache.Newest(create.Result.Created);
    }

    public async ValueTask<Outcome<FileAttributes>> LinkAsync(LinkMutation link, CallToken? call)
    {
        Outcome<FileAttributes> linked = await attributes.MutateAsync(link, call);
        if (!linked.Failed)
        {
            // A temporary file has a name now, so its last close must not release it.
            open.Find(link.File)?.NoteLinked();
        }
        return linked;
    }

    /// <param name="op">Unlink or Rmdir.</param>
    public ValueTask<Errno> RemoveAsync(FileOp op, in Credentials cred, FileHandle parent, ReadOnlySpan<byte> name,
        CallToken? call) => UnlinkAsync(new RemoveMutation(op, cred, parent, name.ToArray(), open.Handles), call);

    public ValueTask<Errno> RenameAsync(in Credentials cred, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags, CallToken? call) => UnlinkAsync(
        new RenameMutation(cred, parent, name.ToArray(), newParent, newName.ToArray(), flags, open.Handles), call);

    /// <summary>For mutations that may remove an inode's last name. It is an orphan while it is open here.</summary>
    private async ValueTask<Errno> UnlinkAsync(Mutation mutation, CallToken? call)
    {
        Errno status = await removals.TrackAsync(mutator.MutateAsync(mutation, call));
        if (status == Errno.Ok && mutation.Result.IsOrphaned)
        {
            if (open.Find(mutation.Result.Unlinked) is { } inode)
            {
                inode.NoteOrphaned();
            }
            else
            {
                open.ReleaseOrphan(mutation.Result.Unlinked, mutation.Credentials);
            }
        }
        return status;
    }
}
