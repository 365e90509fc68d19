using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The last walk of a planned restore, through the live directories that it has placed. It removes the names that the
/// snapshot lacks, and then gives each directory its times and flags.
/// </summary>
internal sealed class RestoreSweeper(Volume volume, Directory directories, Volume source, QuotaTable quotas,
    RestoreClient client, FileRestorer files, TreeRemover remover)
{
    private readonly RestoreWalk _walk = new(volume, source);

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    public void Move()
    {
        if (_walk.IsAtTop)
        {
            SweepTop();
            return;
        }
        FileHandle home = _walk[Job.Directory].Live;
        if (!volume.IsLive(home))
        {
            _walk.Leave();
        }
        else if (directories.EntryAt(volume.PeekInode(home.Inode), Job.Next) is { } entry)
        {
            Sweep(home, entry);
        }
        else
        {
            Finish(home);
        }
    }

    private void SweepTop()
    {
        byte[]? name = Job.Top == 0 ? _walk.TopName : _walk.TopAsideName(directories);
        if (name is not null && volume.IsLive(Job.Live) && directories.HandleOf(Job.Live, name) is var extra
            && extra != default)
        {
            remover.Remove(Job.Live, name, extra, isAbovePath: true);
        }
        else if (_walk.Current(Job.Top) is { } top)
        {
            _walk.Pass(top);
        }
        else
        {
            if (Job.PathBytes > 0 && Job.Top != 0 && IsExceeded(QuotaOf(Job.Live)))
            {
                _walk.Note(RestoreNoteKind.OverQuota, name: null);
            }
            RestoreJobs.End(volume, Errno.Ok);
        }
    }

    private void Sweep(FileHandle home, DirectoryEntry entry)
    {
        uint number = _walk.Directories.Find(source.PeekInode(Job.Directory), entry.Name);
        FileHandle live = volume.HandleOf(entry.Inode);
        if (number == 0)
        {
            remover.Remove(home, entry.Name, live, isAbovePath: false);
        }
        else if (_walk[number] is { IsPlaced: true } record && record.Live == live)
        {
            _walk.Pass(entry with { Inode = number });
        }
        else
        {
            Job.Next = entry.Next;
        }
    }

    private void Finish(FileHandle home)
    {
        files.RestoreAttributes(source.PeekInode(Job.Directory), home);
        if (!client.IsOk)
        {
            return;
        }
        if (QuotaOf(home).Directory == home.Inode && IsExceeded(QuotaOf(home)))
        {
            _walk.Note(RestoreNoteKind.OverQuota, name: null);
        }
        _walk.Leave();
    }

    private Quota QuotaOf(FileHandle directory) => quotas.OfTree(volume.PeekInode(directory.Inode).Tree);

    private static bool IsExceeded(Quota quota) => (quota.MaxBlocks > 0 && quota.Blocks > quota.MaxBlocks)
        || (quota.MaxInodes > 0 && quota.Inodes > quota.MaxInodes);
}
