using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The kernel walks through cached dentries that another mount may have changed. A call that must not use a stale one
/// gets ESTALE; the kernel then retries it once, looking up every name. That retry must succeed.
/// </summary>
/// <param name="later">Runs an action after about a second.</param>
internal sealed class PathResolver(FileOperations files, FuseSessionOptions options, RequestTable requests,
    KernelDentries dentries, KernelLinkCounts linkCounts, Action<Action> later)
{
    /// <summary>
    /// Bounds the lookups of a name that keeps being replaced before its link can be read or its file pinned.
    /// </summary>
    private const int MaxLookups = 64;

    private bool _isTicking;

    // Requests that were in progress at the last tick.
    private ulong[] _activeAtTick = [];

    public StaleRetries Retries { get; } = new(files.Unpin);

    /// <summary>
    /// Dentries are not cached while a call may be retried, because only lookups distinguish a thread's next call from
    /// its retry.
    /// </summary>
    public bool CachesDentries => options.EntryMicros > 0 && Retries.IsEmpty;

    /// <summary>ESTALE if the call may have reached its node through a stale dentry.</summary>
    public ValueTask<Errno> CheckAsync(FuseRequest request) =>
        Retries.Reached(request.Caller.Pid, request.Node.Packed)
            ? new(Errno.Ok) : dentries.CheckAsync(request.Caller, request.Node);

    /// <summary>A lookup of a retried call. What it finds must stay usable, as there is no third attempt.</summary>
    public async ValueTask<Outcome<FileAttributes>> LookUpForRetryAsync(Caller caller, FileHandle parent, byte[] name)
    {
        if (!parent.IsOfSnapshot())
        {
            await files.RetainRemovedFilesAsync();
        }
        for (int attempt = 1; ; attempt++)
        {
            long removals = files.Removals;
            Outcome<FileAttributes> found = await files.LookupAsync(caller, parent, name);
            if (found.Failed)
            {
                return found;
            }
            byte[]? target = null;
            if ((found.Value.Mode & ModeBits.TypeMask) == ModeBits.Symlink)
            {
                // The replicas retain only regular files after their removal.
                target = new byte[FileLimits.MaxSymlinkBytes];
                Outcome<int> length = await files.ReadlinkAsync(caller, found.Value.Handle, target);
                if (length.Error == Errno.ESTALE && attempt < MaxLookups)
                {
                    continue;
                }
                target = length.Failed ? null : target[..length.Value];
            }
            // A file survives this mount's own removals only while it is in use here.
            OpenInode? pinned = null;
            if ((found.Value.Mode & ModeBits.TypeMask) == ModeBits.Regular
                && (pinned = await files.PinAsync(caller, found.Value.Handle, removals)) is null
                && attempt < MaxLookups)
            {
                continue;
            }
            Retries.Finds(caller.Pid, found.Value, target, pinned);
            return found;
        }
    }

    /// <summary>
    /// Chooses the error for a lookup in a directory that another mount has removed or moved. If the directory now at
    /// that path lacks the name too, that is ENOENT, because the kernel does not retry after ESTALE for a name that it
    /// is about to create. Otherwise it is ESTALE, and never the entry: a program that has the old directory open would
    /// see the new one's files, and might remove them.
    /// </summary>
    /// <param name="error">ESTALE if the directory was removed, else ENOENT.</param>
    public async ValueTask<Errno> LookUpInSuccessorAsync(Caller caller, FileHandle directory, byte[] name, Errno error)
    {
        Outcome<FileHandle> now = await dentries.ResolveAgainAsync(caller, directory);
        if (now.Failed || now.Value == directory)
        {
            return now.Error == Errno.ESTALE ? Errno.ESTALE : error;
        }
        Outcome<FileAttributes> found = await files.LookupAsync(caller, now.Value, name);
        return found.Error == Errno.ENOENT ? Errno.ENOENT : Errno.ESTALE;
    }

    /// <summary>
    /// Looks up "." or "..", with which the kernel finds a file by its handle (open_by_handle_at). The handle may be
    /// forged, or its directory moved: a directory that is not below the mounted one gives ESTALE.
    /// </summary>
    public async ValueTask<Outcome<FileAttributes>> LookUpDotsAsync(Caller caller, FileHandle node, bool isParent)
    {
        FileHandle root = options.Root.Handle;
        // The node need not be a directory.
        Outcome<FileAttributes> found = await (isParent && node != root
            ? files.LookupAsync(caller, node, ".."u8) : files.GetAttrAsync(caller, node));
        if (found.Failed || root == FileHandle.Root || !FileTypes.IsDirectory(found.Value))
        {
            return found;
        }
        for (FileHandle at = found.Value.Handle; at != root;)
        {
            Outcome<FileAttributes> parent = await files.LookupAsync(caller, at, ".."u8);
            if (parent.Failed || parent.Value.Handle == at)
            {
                return parent.Failed ? parent.Error : Errno.ESTALE;
            }
            at = parent.Value.Handle;
        }
        return found;
    }

    /// <summary>The kernel's dentries lead into a directory that programs must no longer use.</summary>
    public void DistrustDentries()
    {
        dentries.Distrust();
        KeepTicking();
    }

    public async ValueTask<Outcome<int>> ReadTargetAsync(FuseRequest request, Memory<byte> target)
    {
        Errno path = await CheckAsync(request);
        if (Retries.Follows(request.Caller.Pid, request.Node.Packed) is { } known)
        {
            known.CopyTo(target);
            return known.Length;
        }
        return path != Errno.Ok ? path : await files.ReadlinkAsync(request.Caller, request.Node, target);
    }

    public void NoteDentry(FileHandle parent, byte[] name, FileHandle file, long stamp)
    {
        dentries.NoteSent(new KernelDentries.Place(parent, name, stamp), file, CachesDentries);
        KeepTicking();
    }

    /// <summary>If the file is gone, a retried call gets the attributes that its lookup found.</summary>
    public Outcome<FileAttributes> OrAsFound(FuseRequest request, in Outcome<FileAttributes> outcome) =>
        outcome.Error == Errno.ESTALE && Retries.Found(request.Caller.Pid, request.Node.Packed) is { } found
            ? found : outcome;

    /// <returns>What to reply in place of ESTALE.</returns>
    public Errno NoteStale(FuseRequest request)
    {
        if (IsOnDescriptor(request.Opcode))
        {
            // The kernel retries only calls on paths, so the thread's next call is no retry.
            return Errno.ESTALE;
        }
        options.Root.Expire();
        if (request.AcceptsRemoved && !request.Node.IsOfSnapshot()
            && request.Opcode is not (FuseOpcode.Open or FuseOpcode.Create or FuseOpcode.Link))
        {
            // The file was removed during the call. Answer as a local file system would.
            return request.Opcode == FuseOpcode.GetXattr ? Errno.ENODATA : Errno.ENOENT;
        }
        Retries.Fails(request.Caller.Pid, request.Node.Packed, request.Opcode);
        KeepTicking();
        return Errno.ESTALE;
    }

    public static bool IsOnDescriptor(FuseOpcode opcode) => opcode is FuseOpcode.Read or FuseOpcode.Write
        or FuseOpcode.Flush or FuseOpcode.Fsync or FuseOpcode.FsyncDir or FuseOpcode.Fallocate
        or FuseOpcode.CopyFileRange or FuseOpcode.Lseek or FuseOpcode.Ioctl
        or FuseOpcode.GetLock or FuseOpcode.SetLock or FuseOpcode.SetLockWait
        or FuseOpcode.ReadDir or FuseOpcode.ReadDirPlus;

    public void KeepTicking()
    {
        if (!_isTicking)
        {
            _isTicking = true;
            later(Tick);
        }
    }

    /// <summary>
    /// Ages the entries by a second, unless a request has been waiting since the last tick. A thread may be halfway
    /// through a path while the relay is suspended or waits for the replicas, so that time must not count.
    /// </summary>
    private void Tick()
    {
        _isTicking = false;
        ulong[] active = [.. requests.All.Where(r => r.Opcode != FuseOpcode.SetLockWait).Select(r => r.Unique)];
        if (!_activeAtTick.Any(unique => requests.Find(unique) is not null))
        {
            dentries.Tick();
            Retries.Tick(isBusy: active.Length > 0);
            linkCounts.Tick();
        }
        _activeAtTick = active;
        if (!dentries.IsEmpty || !Retries.IsEmpty || linkCounts.HasRemovals)
        {
            KeepTicking();
        }
    }
}
