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
    private bool _isEncrypted;

    /// <summary>The directory that is mounted, once the session has started.</summary>
    public MountRoot Mounted { get; private set; } = new(FileHandle.Root);

    public FileHandle Root => Mounted.Handle;

    /// <summary>The mount's first operations, which show that the replicas answer.</summary>
    /// <returns>ENOENT if there is no such snapshot; ENOTDIR or EPERM if the directory cannot be mounted.</returns>
    public async ValueTask<Errno> StartAsync()
    {
        Errno status = options.Snapshot is { } name ? await FindSnapshotAsync(name) : await ReclaimAsync();
        if (status == Errno.Ok)
        {
            status = await MountAsync(Root);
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
    private async ValueTask<Errno> ReclaimAsync()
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
        return status;
    }

    private async ValueTask<Errno> MountAsync(FileHandle drive)
    {
        Outcome<Found> found = await FindAsync(drive);
        if (found.Failed)
        {
            return found.Error;
        }
        _isEncrypted = found.Value.IsEncrypted;
        Mounted = new MountRoot(found.Value.Handle);
        if (options.Snapshot is null && Root != drive)
        {
            Mounted.Follow(FindAgainAsync, () => cache.Validity.NowMicros);
        }
        return Errno.Ok;
    }

    /// <summary>
    /// The mount keeps its directory while there is none at the path. It also keeps an encrypted one rather than
    /// follow to a plain one, into which its programs would write their secrets.
    /// </summary>
    private async ValueTask<FileHandle> FindAgainAsync()
    {
        Outcome<Found> found = await FindAsync(FileHandle.Root);
        if (found.Failed || (_isEncrypted && !found.Value.IsEncrypted))
        {
            return Root;
        }
        _isEncrypted = found.Value.IsEncrypted;
        return found.Value.Handle;
    }

    /// <param name="drive">The root of the live drive or of the snapshot.</param>
    private async ValueTask<Outcome<Found>> FindAsync(FileHandle drive)
    {
        Outcome<Found> top = options is { Snapshot: null, Rights.IsConfined: true }
            ? await FindTopAsync() : new Found(drive, IsEncrypted: false);
        return top.Failed ? top : await DescendAsync(top.Value);
    }

    /// <summary>For a confined client, the attributes of the drive's root are those of its own directory.</summary>
    private async ValueTask<Outcome<Found>> FindTopAsync()
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, self, FileHandle.Root);
        byte[] body = new byte[FileAttributes.WireBytes];
        Errno status = (await rpc.ReadAsync(buffer.Written(writer), body, call: null)).Status;
        if (status != Errno.Ok)
        {
            return status == Errno.ESTALE ? Errno.ENOTDIR : status;
        }
        FileAttributes top = new WireReader(body).Attributes();
        return new Found(top.Handle, top.IsEncrypted);
    }

    /// <summary>Follows no symbolic link: its target would be a path of this machine.</summary>
    private async ValueTask<Outcome<Found>> DescendAsync(Found at)
    {
        if (options.Key is not null)
        {
            // No name may be sent before it is known whether the drive's root is encrypted.
            _ = await marks.GetAsync(self, at.Handle, isCurrent: true, call: null);
        }
        foreach (string name in options.Subdirectory.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            Outcome<FileAttributes> found = await names.UseAsync(self, at.Handle, Encoding.UTF8.GetBytes(name),
                adds: false, call: null,
                place => directories.LookUpAsync(self, place.Directory, place.Name, call: null));
            if (found.Error == Errno.ENOKEY)
            {
                return Errno.ENOKEY;
            }
            if (found.Failed || (found.Value.Mode & ModeBits.TypeMask) != ModeBits.Directory)
            {
                return found.Error == Errno.EACCES ? Errno.EPERM : Errno.ENOTDIR;
            }
            marks.Note(found.Value.Encryption);
            at = new Found(found.Value.Handle, found.Value.IsEncrypted);
        }
        return at;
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
        Mounted = new MountRoot(found.Value.Handle);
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

    private readonly record struct Found(FileHandle Handle, bool IsEncrypted);
}
