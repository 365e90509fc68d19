using System.Text;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Starts this mount's session at the replicas.</summary>
/// <param name="self">The credentials of operations without a caller.</param>
/// <param name="snapshot">The name of the snapshot to mount; null for the live drive.</param>
internal sealed class MountSession(OrderedRpc rpc, ClientCache cache, Syncer syncer, InodeReader inodeReader,
    DirectoryReader directories, Credentials self, string? snapshot)
{
    /// <summary>The directory that is mounted, once the session has started.</summary>
    public FileHandle Root { get; private set; } = FileHandle.Root;

    /// <summary>
    /// The mount's first operation: frees the orphans of this client's earlier session, and shows that the replicas
    /// answer.
    /// </summary>
    /// <returns>ENOENT if there is no such snapshot.</returns>
    public async ValueTask<Errno> StartAsync()
    {
        if (snapshot is not null)
        {
            return await FindSnapshotAsync(snapshot);
        }
        Errno status;
        do
        {
            OpBuffer buffer = rpc.Rent();
            WireWriter writer = buffer.Begin(FileOp.ReclaimOrphans, self);
            writer.U16(FileLimits.Rules);
            status = await rpc.ControlAsync(buffer.Written(writer), Delivery.Normal);
        }
        while (status == Errno.EAGAIN);
        syncer.NoteUnsynced(UnsyncedKind.Mounting, FileHandle.Root);
        if (status == Errno.Ok && self.Uid == 0 && cache.Validity.HasLease)
        {
            await ProbeRootSquashAsync();
        }
        return status;
    }

    /// <summary>It starts no session, which would keep other mounts from holding the whole drive.</summary>
    private async ValueTask<Errno> FindSnapshotAsync(string name)
    {
        Outcome<FileAttributes> found =
            await directories.LookUpAsync(self, SnapshotWire.Directory, Encoding.UTF8.GetBytes(name), call: null);
        if (found.Failed)
        {
            // Replicas of earlier versions do not know the handle.
            return found.Error == Errno.ESTALE ? Errno.ENOENT : found.Error;
        }
        Root = found.Value.Handle;
        // A power failure must not undo the snapshot in the middle of a backup.
        return await syncer.SyncAsync(self, Root);
    }

    /// <summary>Unless the replicas squash this client's root, the cache can serve root by the files' modes.</summary>
    private async ValueTask ProbeRootSquashAsync()
    {
        Credentials root = new(0, 0, []);
        Outcome<FileAttributes> top = await inodeReader.FetchAttributesAsync(root, FileHandle.Root, call: null);
        if (top.Failed || !AccessCache.DeniesSquashedWrite(top.Value))
        {
            return;
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Access, root, FileHandle.Root);
        writer.U32(AccessMask.Write);
        if ((await rpc.ReadAsync(buffer.Written(writer), buffer.Body, call: null)).Status == Errno.Ok)
        {
            cache.Access.NoteRootUnsquashed();
        }
    }
}
