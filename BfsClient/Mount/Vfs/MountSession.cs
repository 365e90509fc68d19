using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Starts this mount's session at the replicas.</summary>
/// <param name="self">The credentials of operations without a caller.</param>
internal sealed class MountSession(OrderedRpc rpc, ClientCache cache, Syncer syncer, InodeReader inodeReader,
    DirectoryReader directories, EncryptionMarks marks, StoredNames names, Credentials self, MountStackOptions options,
    Action<TimeSpan, Action> after)
{
    /// <summary>How often an ephemeral client shows within its silence that it is alive.</summary>
    private const int SignsOfLife = 4;

    private readonly BackgroundWork _work = new();

    /// <summary>The directory that is mounted, once the session has started.</summary>
    public FileHandle Root { get; private set; } = FileHandle.Root;

    /// <summary>The mount's first operations, which show that the replicas answer.</summary>
    /// <returns>ENOENT if there is no such snapshot; ENOTDIR or EPERM if the directory cannot be mounted.</returns>
    public async ValueTask<Errno> StartAsync()
    {
        Errno status = options.Snapshot is { } name ? await FindSnapshotAsync(name) : await ReclaimAsync();
        if (status == Errno.Ok && options is { Snapshot: null, Rights.IsConfined: true })
        {
            status = await FindTopAsync();
        }
        if (status == Errno.Ok)
        {
            status = await DescendAsync();
        }
        if (status == Errno.Ok && options.Snapshot is null && self.Uid == 0 && cache.Validity.HasLease)
        {
            await ProbeRootSquashAsync();
        }
        if (status == Errno.Ok && options.SilenceSeconds > 0)
        {
            _work.Start(StayAliveAsync());
        }
        return status;
    }

    /// <summary>Frees what this client's earlier session has held, and has the session noted.</summary>
    public async ValueTask<Errno> ReclaimAsync()
    {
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
        return status;
    }

    /// <summary>For a confined client, the attributes of the drive's root are those of its own directory.</summary>
    private async ValueTask<Errno> FindTopAsync()
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, self, FileHandle.Root);
        byte[] body = new byte[FileAttributes.WireBytes];
        Errno status = (await rpc.ReadAsync(buffer.Written(writer), body, call: null)).Status;
        Root = status == Errno.Ok ? new WireReader(body).Attributes().Handle : Root;
        return status == Errno.ESTALE ? Errno.ENOTDIR : status;
    }

    /// <summary>Follows no symbolic link: its target would be a path of this machine.</summary>
    private async ValueTask<Errno> DescendAsync()
    {
        if (options.Key is not null)
        {
            // No name may be sent before it is known whether the drive's root is encrypted.
            _ = await marks.GetAsync(self, Root, isCurrent: true, call: null);
        }
        foreach (string name in options.Subdirectory.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            Outcome<FileAttributes> found = await names.UseAsync(self, Root, Encoding.UTF8.GetBytes(name), adds: false,
                call: null, place => directories.LookUpAsync(self, place.Directory, place.Name, call: null));
            if (found.Error == Errno.ENOKEY)
            {
                return Errno.ENOKEY;
            }
            if (found.Failed || (found.Value.Mode & ModeBits.TypeMask) != ModeBits.Directory)
            {
                return found.Error == Errno.EACCES ? Errno.EPERM : Errno.ENOTDIR;
            }
            marks.Note(found.Value.Encryption);
            Root = found.Value.Handle;
        }
        return Errno.Ok;
    }

    /// <summary>Any ordered request counts, whatever its result.</summary>
    private async ValueTask StayAliveAsync()
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Statfs, self, FileHandle.Root);
        await rpc.ControlAsync(buffer.Written(writer), Delivery.Priority | Delivery.NoRecall);
        after(TimeSpan.FromSeconds(Math.Min(options.SilenceSeconds, 86_400)) / SignsOfLife,
            () => _work.Start(StayAliveAsync()));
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
        Outcome<FileAttributes> top = await inodeReader.FetchAttributesAsync(root, Root, call: null);
        if (top.Failed || !AccessCache.DeniesSquashedWrite(top.Value))
        {
            return;
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Access, root, Root);
        writer.U32(AccessMask.Write);
        if ((await rpc.ReadAsync(buffer.Written(writer), buffer.Body, call: null)).Status == Errno.Ok)
        {
            cache.Access.NoteRootUnsquashed();
        }
    }
}
