using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Starts this mount's session at the replicas.</summary>
/// <param name="self">The credentials of operations without a caller.</param>
internal sealed class MountSession(OrderedRpc rpc, ClientCache cache, Syncer syncer, InodeReader inodeReader,
    DirectoryReader directories, EncryptionMarks marks, KeyTable keys, PinnedRoots pins, StoredNames names,
    Credentials self, MountStackOptions options, Action<TimeSpan, Action> after)
{
    /// <summary>How many keep-alives an ephemeral client sends within its allowed time of silence.</summary>
    private const int SignsOfLife = 4;

    private readonly BackgroundWork _work = new();

    /// <summary>The directory that is mounted, once the session has started.</summary>
    public MountRoot Mounted { get; private set; } = new(FileHandle.Root);

    public FileHandle Root => Mounted.Handle;

    /// <summary>The mount's first operations, which show that the replicas answer.</summary>
    /// <returns>
    /// ENOENT if there is no such snapshot; ENOTDIR or EPERM if the directory cannot be mounted; EXDEV if it has taken
    /// the place of an encrypted one.
    /// </returns>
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

    /// <summary>Frees what this client's earlier session held, and registers the new session.</summary>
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
        Outcome<FileHandle> found = await FindAsync(drive);
        if (found.Failed)
        {
            return found.Error;
        }
        Mounted = new MountRoot(found.Value);
        if (options.Snapshot is null && Root != drive)
        {
            Mounted.Follow(FindAgainAsync, () => cache.Validity.NowMicros);
        }
        return Errno.Ok;
    }

    /// <summary>
    /// Looks up the mounted path again. If nothing or an impostor is there, keeps the current directory.
    /// </summary>
    private async ValueTask<FileHandle> FindAgainAsync() =>
        await FindAsync(FileHandle.Root) is { Failed: false } found ? found.Value : Root;

    /// <param name="drive">The root of the live drive or of the snapshot.</param>
    private async ValueTask<Outcome<FileHandle>> FindAsync(FileHandle drive)
    {
        Outcome<FileHandle> top = options is { Snapshot: null, Rights.IsConfined: true } ? await FindTopAsync() : drive;
        return top.Failed ? top : await DescendAsync(top.Value);
    }

    /// <summary>For a confined client, the attributes of the drive's root are those of its own directory.</summary>
    private async ValueTask<Outcome<FileHandle>> FindTopAsync()
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, self, FileHandle.Root);
        byte[] body = new byte[FileAttributes.WireBytes];
        Errno status = (await rpc.ReadAsync(buffer.Written(writer), body, call: null)).Status;
        if (status != Errno.Ok)
        {
            return status == Errno.ESTALE ? Errno.ENOTDIR : status;
        }
        return new WireReader(body).Attributes().Handle;
    }

    /// <summary>
    /// Walks down to the subdirectory. Follows no symbolic link, whose target would be a path on this machine.
    /// </summary>
    private async ValueTask<Outcome<FileHandle>> DescendAsync(FileHandle at)
    {
        // No name may be sent before it is known whether the drive's root is encrypted.
        Outcome<EncryptionMark> top = options.Key is null ? default
            : await marks.GetAsync(self, at, isCurrent: true, call: null);
        if (top.Error is Errno.EIO or Errno.ESTALE)
        {
            return top.Error;
        }
        pins.NoticeTop(at, top.Value);
        Errno status = await EnterAsync(at, top.Value);
        foreach (string name in options.Subdirectory.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            if (status != Errno.Ok)
            {
                return status;
            }
            Outcome<FileAttributes> found = await names.UseAsync(self, at, Encoding.UTF8.GetBytes(name), adds: false,
                call: null, place => directories.LookUpAsync(self, place.Directory, place.Name, call: null));
            pins.Notice(at, Encoding.UTF8.GetBytes(name), found);
            if (found.Error == Errno.ENOKEY)
            {
                return Errno.ENOKEY;
            }
            if (found.Failed || (found.Value.Mode & ModeBits.TypeMask) != ModeBits.Directory)
            {
                return found.Error == Errno.EACCES ? Errno.EPERM : Errno.ENOTDIR;
            }
            at = found.Value.Handle;
            status = await EnterAsync(at, found.Value.Encryption);
        }
        return status != Errno.Ok ? status : at;
    }

    /// <summary>Unlocks a root, so that it is pinned before anything can replace it.</summary>
    private async ValueTask<Errno> EnterAsync(FileHandle directory, EncryptionMark mark)
    {
        // Ignore the error, which recurs when a program uses the directory.
        _ = await keys.GetAsync(self, directory, mark, call: null);
        Errno status = await pins.CheckAsync(self, directory);
        return status == Errno.ENOKEY ? Errno.EXDEV : status;
    }

    /// <summary>Sends keep-alives. Any ordered request counts as one, whatever its result.</summary>
    private async ValueTask StayAliveAsync()
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Statfs, self, FileHandle.Root);
        await rpc.ControlAsync(buffer.Written(writer), Delivery.Priority | Delivery.NoRecall);
        after(TimeSpan.FromSeconds(Math.Min(options.SilenceSeconds, 86_400)) / SignsOfLife,
            () => _work.Start(StayAliveAsync()));
    }

    /// <summary>
    /// Finds the snapshot to mount. Starts no session, as that would keep other mounts from holding the whole drive.
    /// </summary>
    private async ValueTask<Errno> FindSnapshotAsync(string name)
    {
        Outcome<FileAttributes> found =
            await directories.LookUpAsync(self, SnapshotWire.Directory, Encoding.UTF8.GetBytes(name), call: null);
        if (found.Failed)
        {
            return found.Error;
        }
        Mounted = new MountRoot(found.Value.Handle);
        // A power failure must not undo the snapshot in the middle of a backup.
        return await syncer.SyncAsync(self, Root);
    }

    /// <summary>
    /// Tests whether the replicas squash this client's root. If not, the cache can check root's access by file modes.
    /// </summary>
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
