using BfsClient.Cache;
using BfsClient.Rpc;
using BfsClient.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Vfs;

/// <summary>Starts this mount's session at the replicas.</summary>
/// <param name="self">The credentials of operations without a caller.</param>
internal sealed class MountSession(OrderedRpc rpc, ClientCache cache, Syncer syncer, InodeReader inodeReader,
    Credentials self)
{
    /// <summary>
    /// The mount's first operation: frees the orphans of this client's earlier session, and shows that the replicas
    /// answer.
    /// </summary>
    public async ValueTask<Errno> StartAsync()
    {
        Errno status;
        do
        {
            OpBuffer buffer = rpc.Rent();
            WireWriter writer = buffer.Begin(FileOp.ReclaimOrphans, self);
            writer.U16(FileLimits.Rules);
            status = await rpc.ControlAsync(buffer.Written(writer), call: null);
        }
        while (status == Errno.EAGAIN);
        syncer.NoteUnsynced(UnsyncedKind.Mounting, FileHandle.Root);
        if (status == Errno.Ok && self.Uid == 0 && cache.Validity.HasLease)
        {
            await ProbeRootSquashAsync();
        }
        return status;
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
