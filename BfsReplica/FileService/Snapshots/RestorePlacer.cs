using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The third walk of a planned restore, which gives each of the snapshot's names its file, from the top down. A file
/// that is in the way and may still be needed is only moved aside. Clients may change the live tree between steps, so
/// each move looks at it again, and advances only when all its operations have succeeded.
/// </summary>
internal sealed class RestorePlacer(Volume volume, Directory directories, Volume source, RestoreClient client,
    FileRestorer files, TreeRemover remover, RestoreBoundary boundary)
{
    private readonly RestoreWalk _walk = new(volume, source);
    private bool _hasRenamed;

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestoreStatus Status => ref volume.ChangeSuper().Snapshots.Restore;

    public void BeginStep() => _hasRenamed = false;

    /// <summary>Ancestors that exist stay as they are; missing ones get the snapshot's owner and permissions.</summary>
    public void Descend()
    {
        uint root = FileHandle.Root.Inode;
        if (source.PeekInode(root).IsEncrypted != volume.PeekInode(root).IsEncrypted)
        {
            client.Fail(Errno.EXDEV);
            return;
        }
        ReadOnlySpan<byte> rest = RestoreJobs.PathOf(volume)[Job.PathAt..];
        if (!volume.IsLive(Job.Live) || rest.IndexOf((byte)'/') is not (>= 0 and var slash))
        {
            _walk.Begin(RestoreStage.Placing);
            return;
        }
        byte[] name = rest[..slash].ToArray();
        uint number = _walk.Directories.Find(source.PeekInode(Job.Directory), name);
        FileHandle live = directories.HandleOf(Job.Live, name);
        if (live == default)
        {
            Create(Job.Live, name, number);
            return;
        }
        client.Fail(volume.PeekInode(live.Inode).IsDirectory ? Errno.Ok : Errno.ENOTDIR);
        if (!source.PeekInode(number).Encryption.IsAlike(volume.PeekInode(live.Inode).Encryption))
        {
            // The names below it would be encrypted for another directory.
            client.Fail(Errno.EXDEV);
        }
        if (live == Job.Created)
        {
            files.RestoreAccess(source.PeekInode(number), live);
        }
        if (client.IsOk)
        {
            (Job.Directory, Job.Live, Job.PathAt, Job.Created) = (number, live, Job.PathAt + slash + 1, default);
        }
    }

    public void Move()
    {
        FileHandle home = _walk.IsAtTop ? Job.Live : _walk[Job.Directory].Live;
        DirectoryEntry? entry = _walk.Current(Job.Top);
        if (entry is not null && volume.IsLive(home))
        {
            Place(entry, home);
        }
        else if (!_walk.IsAtTop)
        {
            // If a client has removed the directory meanwhile, that counts as later than the restore.
            (Job.File, Job.Created) = (default, default);
            _walk.Leave();
        }
        else if (entry is null)
        {
            _walk.Begin(RestoreStage.Sweeping);
        }
        else
        {
            client.Fail(Errno.ENOENT);
        }
    }

    private void Place(DirectoryEntry entry, FileHandle home)
    {
        FileHandle occupant = entry.Name.Length == 0 ? FileHandle.Root : directories.HandleOf(home, entry.Name);
        FileHandle wanted = WantedFor(entry.Inode, occupant, home);
        if (occupant != default && occupant == wanted)
        {
            Fill(entry, wanted);
        }
        else if (occupant != default)
        {
            Displace(home, entry.Name, occupant);
        }
        else if (wanted == default)
        {
            Create(home, entry.Name, entry.Inode);
        }
        else if (volume.PeekInode(wanted.Inode).IsDirectory)
        {
            MoveBack(wanted, home, entry.Name);
        }
        else
        {
            // The sweep removes the name that it has now, so that need not be known.
            Unprotect(home);
            client.Unprotect(wanted);
            client.Link(wanted, home, entry.Name);
            GiveUpIfRefused(wanted);
        }
    }

    /// <returns>The file that the plan has chosen, if it can still be had; the default for a new one.</returns>
    private FileHandle WantedFor(uint number, FileHandle occupant, FileHandle home)
    {
        PlannedInode record = _walk[number];
        FileHandle chosen = record.IsDecided ? record.Live : source.HandleOf(number);
        bool isBegun = record.IsPlaced || chosen == Job.File;
        if (!isBegun && volume.IsLive(chosen) && boundary.MayBeOutside(chosen, hasItsName: occupant == chosen))
        {
            Job.Unreachable = chosen;
        }
        if (occupant != default && (occupant == Job.Created || (occupant == chosen && chosen != Job.Unreachable)))
        {
            return occupant;
        }
        // Another file than the snapshot's was chosen only for the name that it had.
        if (!record.IsDecided || !(record.IsPlaced || chosen == source.HandleOf(number))
            || !volume.IsLive(chosen) || chosen == Job.Unreachable)
        {
            return default;
        }
        ref readonly Inode file = ref volume.PeekInode(chosen.Inode);
        return file.IsDirectory || file.Tree == volume.PeekInode(home.Inode).Tree ? chosen : default;
    }

    private void Displace(FileHandle home, byte[] name, FileHandle occupant)
    {
        ref readonly Inode file = ref volume.PeekInode(occupant.Inode);
        Unprotect(home);
        if (!file.IsDirectory && (file.Nlink > 1 || !source.IsLive(occupant)))
        {
            client.Remove(home, name, isDirectory: false);
            return;
        }
        if (_walk.IsAtTop && _walk.TopAsideName(directories) is not null)
        {
            // A client has taken the name again. Above the path, the sweep finds only one file.
            remover.Remove(home, name, occupant, isAbovePath: true);
            return;
        }
        byte[] aside = _walk.NextAsideName();
        if (directories.HandleOf(home, aside) != default)
        {
            return;
        }
        client.Unprotect(occupant);
        client.Rename(home, name, home, aside);
        if (client.IsOk && _walk[occupant.Inode].PresentNames > 0)
        {
            _walk.Change(occupant.Inode).LiveKey = NameHash.KeyOf(aside);
        }
        if (client.IsOk && _walk.IsAtTop)
        {
            (Job.TopAside, Job.TopAsideKey) = (occupant, NameHash.KeyOf(aside));
        }
    }

    private void MoveBack(FileHandle directory, FileHandle home, byte[] name)
    {
        FileHandle parent = volume.HandleOf(volume.PeekInode(directory.Inode).Parent);
        if (directories.NameOf(volume.PeekInode(parent.Inode), _walk[directory.Inode].LiveKey, directory.Inode)
            is not { } present)
        {
            Job.Unreachable = directory;
            return;
        }
        Unprotect(parent);
        Unprotect(home);
        client.Unprotect(directory);
        client.Rename(parent, present, home, name);
        if (client.Status == Errno.ELOOP && _hasRenamed)
        {
            // The renames of one step share a budget for visiting parents.
            client.Resume();
            client.Fail(Errno.EAGAIN);
        }
        _hasRenamed = true;
        GiveUpIfRefused(directory);
    }

    /// <summary>A client has moved the file since the plan. The name then gets a new file.</summary>
    private void GiveUpIfRefused(FileHandle file)
    {
        if (client.Status is Errno.EXDEV or Errno.ELOOP or Errno.EINVAL)
        {
            client.Resume();
            Job.Unreachable = file;
        }
    }

    private void Create(FileHandle home, byte[] name, uint number)
    {
        ref readonly Inode like = ref source.PeekInode(number);
        Unprotect(home);
        client.Create(home, name, like, files.TargetOf(like));
        if (client.IsOk)
        {
            Job.Created = directories.HandleOf(home, name);
        }
    }

    /// <summary>The file has its name. A directory gets its times and flags from the sweep.</summary>
    private void Fill(DirectoryEntry entry, FileHandle live)
    {
        ref readonly Inode wanted = ref source.PeekInode(entry.Inode);
        PlannedInode record = _walk[entry.Inode];
        bool isUnchanged = live == source.HandleOf(entry.Inode)
            && volume.PeekInode(live.Inode).CtimeNanos == wanted.CtimeNanos;
        if (wanted.IsRegular && !isUnchanged && !(record.IsPlaced && record.Live == live))
        {
            files.Fill(entry.Inode, live);
        }
        if (wanted.IsDirectory)
        {
            files.RestoreAccess(wanted, live);
        }
        else if (client.IsOk)
        {
            files.RestoreAttributes(wanted, live);
        }
        if (!client.IsOk)
        {
            return;
        }
        if (record is { IsDecided: true, IsPlaced: false })
        {
            ref PlannedInode placed = ref _walk.Change(entry.Inode);
            (placed.Live, placed.IsPlaced) = (live, true);
        }
        (Job.File, Job.Created, Job.Unreachable) = (default, default, default);
        Status = Status with { Files = Status.Files + (entry.Name.Length == 0 ? 0 : 1) };
        _walk.Pass(entry);
    }

    /// <summary>Not a directory above the path, which would not get its flags back.</summary>
    private void Unprotect(FileHandle directory)
    {
        if (Job.PathBytes == 0 || directory != Job.Live)
        {
            client.Unprotect(directory);
        }
    }
}
