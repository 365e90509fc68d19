using BfsCore.FileProtocol;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsReplica.Snfsd;

/// <summary>
/// Background work that makes a path of the live drive equal to a snapshot's, as rsync would. It walks the snapshot's
/// tree, which cannot change. Clients may change the live one between steps, so each move looks at it again, and
/// advances the <see cref="RestoreJob"/> only when all its operations have succeeded.
/// </summary>
internal sealed class Restorer(Volume volume, Directory directories, Volume view, SpaceCheck space,
    RestoreClient client)
{
    private const int MaxFreedPerStep = 512;

    private readonly Directory _oldDirectories = new(view);
    private readonly FileRestorer _files = new(volume, view, client);
    private bool _hasCheckedEmptied;

    private sealed record Entry(byte[] Name, uint Inode, NameCursor Next);

    public bool IsDue => volume.Super.Snapshots.RestoreBlock != 0;

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestoreStatus Status => ref volume.ChangeSuper().Snapshots.Restore;

    public void Step(in ExecutionContext context)
    {
        if (Job.Stage == RestoreStage.Ending)
        {
            Free();
            return;
        }
        if (volume.Catalog.Find(Status.Undo) is >= 0 and var undo
            && volume.Catalog[undo].Flags == SnapshotFlags.Pending)
        {
            return;
        }
        Status = Status with { Phase = RestorePhase.Running };
        // The requester's final Fsync reads this too, so its reply waits until no mount caches what the step changes.
        volume.Touched?.ReadObject(SnapshotWire.Directory.Inode);
        client.BeginStep(context);
        int place = volume.Catalog.FindReadable(Status.Source);
        client.Fail(place < 0 ? Errno.ESTALE : Errno.Ok);
        (view.Version, _hasCheckedEmptied) = (volume.Version, false);
        while (Job.Stage != RestoreStage.Ending && client.Spend())
        {
            view.Select(volume.Catalog[place]);
            Move(Caller.ForReplicas(volume, context));
        }
        if (client.Status is not (Errno.Ok or Errno.EAGAIN))
        {
            RestoreJobs.End(volume, client.Status);
        }
    }

    private void Move(scoped in Caller caller)
    {
        if (!IsLive(Job.Live))
        {
            // A client has removed it meanwhile, which counts as later than the restore.
            Leave();
        }
        else if (Job.Stage == RestoreStage.Descending)
        {
            Descend(caller);
        }
        else if (Job.Stage == RestoreStage.Pruning)
        {
            Prune();
        }
        else if (NextEntry(_oldDirectories, view.PeekInode(Job.Directory), Job.Next) is { } entry)
        {
            Restore(entry, caller);
        }
        else
        {
            _files.RestoreAttributes(view.PeekInode(Job.Directory), Job.Live);
            Leave();
        }
    }

    /// <summary>Ancestors that exist stay as they are; missing ones get the snapshot's owner and permissions.</summary>
    private void Descend(scoped in Caller caller)
    {
        ReadOnlySpan<byte> rest = volume.SystemBlock(Job.PathBlock)[Job.PathAt..Job.PathBytes];
        if (rest.IsEmpty)
        {
            _files.RestoreAccess(view.PeekInode(Job.Directory), Job.Live);
            Job.Stage = client.IsOk ? RestoreStage.Pruning : Job.Stage;
            return;
        }
        byte[] name = rest[..(rest.IndexOf((byte)'/') is >= 0 and var slash ? slash : rest.Length)].ToArray();
        var entry = new Entry(name, _oldDirectories.Find(view.PeekInode(Job.Directory), name), Next: default);
        if (name.Length == rest.Length)
        {
            Job.Container = Job.Directory;
            Restore(entry, caller);
            return;
        }
        FileHandle live = Find(Job.Live, name);
        if (live == default)
        {
            Create(entry);
            return;
        }
        client.Fail(volume.PeekInode(live.Inode).IsDirectory ? Errno.Ok : Errno.ENOTDIR);
        if (live == Job.Created)
        {
            _files.RestoreAccess(view.PeekInode(entry.Inode), live);
        }
        if (client.IsOk)
        {
            (Job.Directory, Job.Live, Job.PathAt) = (entry.Inode, live, Job.PathAt + name.Length + 1);
        }
    }

    private void Prune()
    {
        if (NextEntry(directories, volume.PeekInode(Job.Live.Inode), Job.Next) is not { } entry)
        {
            (Job.Stage, Job.Next) = (RestoreStage.Copying, default);
        }
        else if (_oldDirectories.Find(view.PeekInode(Job.Directory), entry.Name) == 0)
        {
            Remove(entry.Name, HandleOf(entry.Inode));
        }
        else
        {
            Job.Next = entry.Next;
        }
    }

    /// <summary>One move towards the state in which the current directory has this entry of the snapshot.</summary>
    private void Restore(Entry entry, scoped in Caller caller)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        FileHandle live = Find(Job.Live, entry.Name);
        FileHandle linked = source.IsDirectory ? default : Job.Inodes.Get<RestoredInode>(volume, entry.Inode).Live;
        linked = IsLive(linked) && MayLink(linked, live) ? linked : default;
        if (live != default && (linked != default ? live != linked : !CanKeep(entry.Inode, live)))
        {
            Remove(entry.Name, live);
        }
        else if (live == default && linked != default)
        {
            UnprotectDirectory();
            client.Unprotect(linked);
            client.Link(linked, Job.Live, entry.Name);
        }
        else if (live == default)
        {
            Create(entry);
        }
        else if (source.IsDirectory)
        {
            _files.RestoreAccess(source, live);
            Enter(entry, live, caller);
        }
        else
        {
            RestoreFile(entry, live, hasContent: linked != default, caller);
        }
    }

    private void RestoreFile(Entry entry, FileHandle live, bool hasContent, scoped in Caller caller)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        bool isUnchanged = IsSame(entry.Inode, live) && volume.PeekInode(live.Inode).CtimeNanos == source.CtimeNanos;
        if (source.IsRegular && !hasContent && !isUnchanged)
        {
            if (Job.File != live)
            {
                _files.RestoreAccess(source, live);
                (Job.File, Job.Offset) = (client.IsOk ? live : default, 0);
            }
            long written = _files.RestoreContent(source, live, ref Job.Offset);
            Status = Status with { Bytes = Status.Bytes + written };
        }
        if (client.IsOk)
        {
            _files.RestoreAttributes(source, live);
        }
        if (source.Nlink > 1)
        {
            Remember(entry.Inode, new RestoredInode(live, Next: default), caller);
        }
        if (client.IsOk)
        {
            (Job.Next, Job.File) = (entry.Next, default);
            CountFile();
        }
    }

    private void Enter(Entry entry, FileHandle live, scoped in Caller caller)
    {
        Remember(Job.Directory, new RestoredInode(Job.Live, entry.Next), caller);
        if (client.IsOk)
        {
            (Job.Directory, Job.Live, Job.Next, Job.Stage) = (entry.Inode, live, default, RestoreStage.Pruning);
        }
    }

    private void Leave()
    {
        if (!client.IsOk)
        {
            return;
        }
        if (Job.Stage == RestoreStage.Descending || Job.Directory == FileHandle.Root.Inode)
        {
            RestoreJobs.End(volume, Job.Stage == RestoreStage.Descending ? Errno.ENOENT : Errno.Ok);
            return;
        }
        Job.Directory = view.PeekInode(Job.Directory).Parent;
        (Job.Live, Job.Next) = Job.Inodes.Get<RestoredInode>(volume, Job.Directory);
        Job.Stage = RestoreStage.Copying;
        CountFile();
    }

    /// <summary>An entry of the current directory is restored.</summary>
    private void CountFile()
    {
        Status = Status with { Files = Status.Files + 1 };
        if (Job.Directory == Job.Container)
        {
            RestoreJobs.End(volume, Errno.Ok);
        }
    }

    private void Remember(uint inode, RestoredInode restored, scoped in Caller caller)
    {
        if (client.IsOk && Job.Inodes.Get<RestoredInode>(volume, inode) != restored)
        {
            client.Fail(space.HasBlocks(1 + BlockMap.MaxIndirect, caller, forName: true, Reach.Wide)
                ? Errno.Ok : Errno.ENOSPC);
            if (client.IsOk)
            {
                Job.Inodes.Change<RestoredInode>(volume, inode) = restored;
            }
        }
    }

    /// <summary>
    /// Whether a live file can become the snapshot's, which saves the space of their equal blocks. Another file must
    /// have no other name, and no other owner who may have it open.
    /// </summary>
    private bool CanKeep(uint number, FileHandle handle)
    {
        ref readonly Inode source = ref view.PeekInode(number);
        ref readonly Inode live = ref volume.PeekInode(handle.Inode);
        return _files.IsAlike(source, live) && (source.IsDirectory
            || (IsSame(number, handle) && MayOverwrite(source, handle))
            || (live.Nlink == 1 && (live.Uid == source.Uid || handle == Job.Created)));
    }

    /// <summary>A modified file's other names may lie outside the path, and must keep their content.</summary>
    private bool MayOverwrite(in Inode source, FileHandle handle)
    {
        ref readonly Inode live = ref volume.PeekInode(handle.Inode);
        return Job.PathBytes == 0 || live.Nlink == 1 || Job.File == handle
            || (live.Size, live.MtimeNanos) == (source.Size, source.MtimeNanos);
    }

    private bool IsSame(uint number, FileHandle live) =>
        live == new FileHandle(number, view.PeekInode(number).Generation);

    /// <summary>A quota that was set since the snapshot may separate two names; each then gets a file.</summary>
    private bool MayLink(FileHandle file, FileHandle present) =>
        file == present || volume.PeekInode(file.Inode).Tree == volume.PeekInode(Job.Live.Inode).Tree;

    private void Create(Entry entry)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        UnprotectDirectory();
        client.Create(Job.Live, entry.Name, source, _files.TargetOf(source));
        Job.Created = client.IsOk ? Find(Job.Live, entry.Name) : Job.Created;
    }

    /// <summary>One move towards removing an entry of the current directory, with all below it.</summary>
    private void Remove(byte[] name, FileHandle file)
    {
        if (!HasEntries(file))
        {
            UnprotectDirectory();
            RemoveName(Job.Live, name, file);
            return;
        }
        int steps = WorkBudget.MaxAncestors;
        // A client may have moved it elsewhere since the last step. Going up from there would remove other files.
        if (Job.Removed != file || !IsLive(Job.Emptied)
            || (!_hasCheckedEmptied && volume.IsInside(Job.Emptied.Inode, file.Inode, ref steps) == false))
        {
            (Job.Removed, Job.Emptied) = (file, file);
        }
        _hasCheckedEmptied = true;
        ref readonly Inode emptied = ref volume.PeekInode(Job.Emptied.Inode);
        if (NextEntry(directories, emptied, from: default) is not { } entry)
        {
            Job.Emptied = HandleOf(emptied.Parent);
        }
        else if (HasEntries(HandleOf(entry.Inode)))
        {
            Job.Emptied = HandleOf(entry.Inode);
        }
        else
        {
            client.Unprotect(Job.Emptied);
            RemoveName(Job.Emptied, entry.Name, HandleOf(entry.Inode));
        }
    }

    private void RemoveName(FileHandle directory, byte[] name, FileHandle file) =>
        client.Remove(directory, name, volume.PeekInode(file.Inode).IsDirectory);

    /// <summary>Not a directory above the path, which would not get its flags back.</summary>
    private void UnprotectDirectory()
    {
        if (Job.Stage != RestoreStage.Descending)
        {
            client.Unprotect(Job.Live);
        }
    }

    private void Free()
    {
        Job.Inodes.Free(volume, MaxFreedPerStep);
        if (Job.Inodes.Blocks == 0)
        {
            ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
            volume.FreeSystemBlock(Job.PathBlock);
            volume.FreeSystemBlock(state.RestoreBlock);
            (state.RestoreBlock, Status) = (0, Status with { Phase = RestorePhase.Ended });
        }
    }

    private bool HasEntries(FileHandle file) => volume.PeekInode(file.Inode) is { IsDirectory: true, Entries: > 0 };

    private bool IsLive(FileHandle file) =>
        volume.PeekInode(file.Inode) is { Nlink: > 0 } inode && inode.Generation == file.Generation;

    private FileHandle HandleOf(uint number) =>
        number == 0 ? default : volume.HandleOf(number, volume.PeekInode(number));

    private FileHandle Find(FileHandle directory, byte[] name) =>
        HandleOf(directories.Find(volume.PeekInode(directory.Inode), name));

    private static Entry? NextEntry(Directory of, in Inode directory, NameCursor from)
    {
        (NameCursor From, long Skipped, Entry? Found) search = (from, 0, null);
        of.Visit(directory, from.Key, ref search, static (ref (NameCursor From, long Skipped, Entry? Found) s,
            ulong key, uint inode, scoped ReadOnlySpan<byte> name) =>
        {
            if (key == s.From.Key && s.Skipped++ < s.From.Skipped)
            {
                return true;
            }
            s.Found = new Entry(name.ToArray(), inode, new NameCursor(key, key == s.From.Key ? s.Skipped : 1));
            return false;
        });
        return search.Found;
    }
}
