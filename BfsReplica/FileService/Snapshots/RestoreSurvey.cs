using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The first walk of a planned restore, through the present tree. It notes which of the snapshot's files are still
/// within the path: only those may be moved back.
/// </summary>
/// <param name="source">The snapshot to restore.</param>
/// <param name="present">The snapshot that the restore has taken.</param>
internal sealed class RestoreSurvey(Volume volume, Volume source, Volume present, RestoreClient client)
{
    private readonly RestoreWalk _walk = new(volume, present);
    private readonly Directory _sourceDirectories = new(source);
    private readonly RestoreKeyrings _keyrings = new(volume, source, present, client);

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    /// <summary>Follows the path as far as it exists.</summary>
    public void Locate()
    {
        ReadOnlySpan<byte> path = RestoreJobs.PathOf(volume);
        (uint container, uint at) = (FileHandle.Root.Inode, FileHandle.Root.Inode);
        foreach (Range part in path.IsEmpty ? default : path.Split((byte)'/'))
        {
            if (!present.PeekInode(at).IsDirectory)
            {
                client.Fail(Job.Top == 0 ? Errno.ENOENT : Errno.ENOTDIR);
                return;
            }
            (container, at) = (at, _walk.Directories.Find(present.PeekInode(at), path[part]));
            if (at == 0)
            {
                Job.MissingAncestors = path[part.End..].Count((byte)'/');
                volume.ChangeSuper().RestorePlan.UndoPathBytes = part.End.Value;
                break;
            }
        }
        (Job.PresentContainer, Job.PresentTop) = (container, at);
        if (Job.Top == 0 && (at == 0 || present.PeekInode(container).IsProtected))
        {
            client.Fail(at == 0 ? Errno.ENOENT : Errno.EPERM);
            return;
        }
        ref RestoreCost cost = ref Job.Cost;
        cost.AddDirectory(present.PeekInode(container));
        (cost.NewInodes, cost.AddedNames) = (Job.MissingAncestors, Job.MissingAncestors);
        (cost.Directories, cost.XattrBlocks) = (cost.Directories + Job.MissingAncestors, Job.MissingAncestors);
        _keyrings.CheckAncestors();
        _walk.Begin(RestoreStage.Surveying);
    }

    public void Move()
    {
        if (_walk.Current(Job.PresentTop) is { } entry)
        {
            _keyrings.CheckPresentRoot(entry);
            Note(entry);
            _walk.Pass(entry);
        }
        else if (_walk.IsAtTop)
        {
            _walk.Begin(RestoreStage.Planning);
        }
        else
        {
            _walk.Leave();
        }
    }

    private void Note(DirectoryEntry entry)
    {
        ref readonly Inode file = ref present.PeekInode(entry.Inode);
        Job.Cost.AddPresentName(entry.Inode);
        if (file.IsDirectory)
        {
            Job.Cost.AddDirectory(file);
        }
        // Most files have one name, and are where they were. Records of them would only take space.
        if (file.IsDirectory || (source.IsLive(present.HandleOf(entry.Inode))
            && (file.Nlink > 1 || source.PeekInode(entry.Inode).Nlink > 1 || HasMoved(entry))))
        {
            ref PlannedInode record = ref _walk.Change(entry.Inode);
            (record.PresentNames, record.LiveKey) = (record.PresentNames + 1, entry.Next.Key);
        }
    }

    private bool HasMoved(DirectoryEntry entry) => _walk.IsAtTop || !source.IsLive(present.HandleOf(Job.Directory))
        || _sourceDirectories.Find(source.PeekInode(Job.Directory), entry.Name) != entry.Inode;
}
