using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The restore of version 8, which logs of that version replay: it prunes and copies directory by directory, without a
/// plan. Clients may change the live tree between steps, so each move looks at it again.
/// </summary>
internal sealed class UnplannedRestore(Volume volume, Directory directories, Volume view, SpaceCheck space,
    RestoreClient client, FileRestorer files, TreeRemover remover)
{
    private readonly Directory _oldDirectories = new(view);

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestoreStatus Status => ref volume.ChangeSuper().Snapshots.Restore;

    private bool IsAbovePath => Job.Stage == RestoreStage.Descending;

    public void Move(scoped in Caller caller)
    {
        if (!volume.IsLive(Job.Live))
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
        else if (_oldDirectories.EntryAt(view.PeekInode(Job.Directory), Job.Next) is { } entry)
        {
            Restore(entry, caller);
        }
        else
        {
            files.RestoreAttributes(view.PeekInode(Job.Directory), Job.Live);
            Leave();
        }
    }

    /// <summary>Ancestors that exist stay as they are; missing ones get the snapshot's owner and permissions.</summary>
    private void Descend(scoped in Caller caller)
    {
        ReadOnlySpan<byte> rest = volume.SystemBlock(Job.PathBlock)[Job.PathAt..Job.PathBytes];
        if (rest.IsEmpty)
        {
            files.RestoreAccess(view.PeekInode(Job.Directory), Job.Live);
            if (client.IsOk)
            {
                Job.Stage = RestoreStage.Pruning;
            }
            return;
        }
        byte[] name = rest[..(rest.IndexOf((byte)'/') is >= 0 and var slash ? slash : rest.Length)].ToArray();
        var entry = new DirectoryEntry(name, _oldDirectories.Find(view.PeekInode(Job.Directory), name), default);
        if (name.Length == rest.Length)
        {
            Job.Container = Job.Directory;
            Restore(entry, caller);
            return;
        }
        FileHandle live = directories.HandleOf(Job.Live, name);
        if (live == default)
        {
            Create(entry);
            return;
        }
        client.Fail(volume.PeekInode(live.Inode).IsDirectory ? Errno.Ok : Errno.ENOTDIR);
        if (live == Job.Created)
        {
            files.RestoreAccess(view.PeekInode(entry.Inode), live);
        }
        if (client.IsOk)
        {
            (Job.Directory, Job.Live, Job.PathAt) = (entry.Inode, live, Job.PathAt + name.Length + 1);
        }
    }

    private void Prune()
    {
        if (directories.EntryAt(volume.PeekInode(Job.Live.Inode), Job.Next) is not { } entry)
        {
            (Job.Stage, Job.Next) = (RestoreStage.Copying, default);
        }
        else if (_oldDirectories.Find(view.PeekInode(Job.Directory), entry.Name) == 0)
        {
            remover.Remove(Job.Live, entry.Name, volume.HandleOf(entry.Inode), IsAbovePath);
        }
        else
        {
            Job.Next = entry.Next;
        }
    }

    /// <summary>One move towards the state in which the current directory has this entry of the snapshot.</summary>
    private void Restore(DirectoryEntry entry, scoped in Caller caller)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        FileHandle live = directories.HandleOf(Job.Live, entry.Name);
        FileHandle linked = source.IsDirectory ? default : Job.Inodes.Get<RestoredInode>(volume, entry.Inode).Live;
        if (!volume.IsLive(linked) || !MayLink(linked, live))
        {
            linked = default;
        }
        if (live != default && (linked != default ? live != linked : !CanKeep(entry.Inode, live)))
        {
            remover.Remove(Job.Live, entry.Name, live, IsAbovePath);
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
            files.RestoreAccess(source, live);
            Enter(entry, live, caller);
        }
        else
        {
            RestoreFile(entry, live, hasContent: linked != default, caller);
        }
    }

    private void RestoreFile(DirectoryEntry entry, FileHandle live, bool hasContent, scoped in Caller caller)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        bool isUnchanged = live == view.HandleOf(entry.Inode)
            && volume.PeekInode(live.Inode).CtimeNanos == source.CtimeNanos;
        if (source.IsRegular && !hasContent && !isUnchanged)
        {
            files.Fill(entry.Inode, live);
        }
        if (client.IsOk)
        {
            files.RestoreAttributes(source, live);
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

    private void Enter(DirectoryEntry entry, FileHandle live, scoped in Caller caller)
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
        return files.IsAlike(source, live) && (source.IsDirectory
            || (handle == view.HandleOf(number) && MayOverwrite(source, handle))
            || (live.Nlink == 1 && (live.Uid == source.Uid || handle == Job.Created)));
    }

    /// <summary>A modified file's other names may lie outside the path, and must keep their content.</summary>
    private bool MayOverwrite(in Inode source, FileHandle handle)
    {
        ref readonly Inode live = ref volume.PeekInode(handle.Inode);
        return Job.PathBytes == 0 || live.Nlink == 1 || Job.File == handle
            || (live.Size, live.MtimeNanos) == (source.Size, source.MtimeNanos);
    }

    /// <summary>A quota that was set since the snapshot may separate two names; each then gets a file.</summary>
    private bool MayLink(FileHandle file, FileHandle present) =>
        file == present || volume.PeekInode(file.Inode).Tree == volume.PeekInode(Job.Live.Inode).Tree;

    private void Create(DirectoryEntry entry)
    {
        ref readonly Inode source = ref view.PeekInode(entry.Inode);
        UnprotectDirectory();
        client.Create(Job.Live, entry.Name, source, files.TargetOf(source));
        if (client.IsOk)
        {
            Job.Created = directories.HandleOf(Job.Live, entry.Name);
        }
    }

    /// <summary>Not a directory above the path, which would not get its flags back.</summary>
    private void UnprotectDirectory()
    {
        if (!IsAbovePath)
        {
            client.Unprotect(Job.Live);
        }
    }
}
