using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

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
    /// <param name="seen">The file that the front end last saw under the name; zero if unknown.</param>
    public ValueTask<Errno> RemoveAsync(FileOp op, in Credentials cred, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle seen, CallToken? call)
    {
        FilesInUse spared = Spare(parent, name, seen);
        return UnlinkAsync(new RemoveMutation(op, cred, parent, name.ToArray(), spared), spared, call);
    }

    /// <param name="seen">The file that the front end last saw under the new name; zero if unknown.</param>
    public ValueTask<Errno> RenameAsync(in Credentials cred, FileHandle parent, ReadOnlySpan<byte> name,
        FileHandle newParent, ReadOnlySpan<byte> newName, RenameFlags flags, FileHandle seen, CallToken? call)
    {
        FilesInUse spared = Spare(newParent, newName, seen);
        RenameMutation rename = new(cred, parent, name.ToArray(), newParent, newName.ToArray(), flags, spared);
        return UnlinkAsync(rename, spared, call);
    }

    /// <summary>
    /// The files that a removal must retain, and the file that the name is expected to lead to. A wrong expectation
    /// costs one more operation, which releases the orphan.
    /// </summary>
    private FilesInUse Spare(FileHandle parent, ReadOnlySpan<byte> name, FileHandle seen) =>
        new(open.Handles, cache.Inodes.TryFindName(parent, name, out FileHandle cached) ? cached : seen);

    /// <summary>
    /// Runs a mutation that may remove an inode's last name. Such an inode is an orphan while it is open here.
    /// </summary>
    private async ValueTask<Errno> UnlinkAsync(Mutation mutation, FilesInUse spared, CallToken? call)
    {
        Errno status = await removals.TrackAsync(mutator.MutateAsync(mutation, call), spared);
        if (status == Errno.Ok && mutation.Result.IsOrphaned)
        {
            open.NoteOrphan(mutation.Result.Unlinked, mutation.Credentials);
        }
        return status;
    }
}
