using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Tells which of the plan's files clients may have taken out of the path since. The restore leaves those alone: what
/// was written to them is in no snapshot.
/// </summary>
/// <param name="present">Reads the snapshot that the restore has taken.</param>
internal sealed class RestoreBoundary(Volume volume, Volume present)
{
    /// <summary>A deeper directory counts as inside, so that a step's work is bounded.</summary>
    private const int MaxLevels = 64;

    private bool _hasSnapshot;

    public void BeginStep() => _hasSnapshot = present.TrySelect(volume.Super.Snapshots.Restore.Undo);

    /// <param name="hasItsName">The file has the name that the restore is about to give it.</param>
    public bool MayBeOutside(FileHandle live, bool hasItsName)
    {
        ref readonly Inode file = ref volume.PeekInode(live.Inode);
        if (file.IsDirectory)
        {
            return !hasItsName && IsOutside(live.Inode);
        }
        // A file does not know all its names, so any change by a client counts.
        return (!hasItsName || file.Nlink > 1) && file.ChangedBy != Caller.ReplicasClient + 1 && _hasSnapshot
            && present.IsLive(live) && present.PeekInode(live.Inode).CtimeNanos != file.CtimeNanos;
    }

    /// <summary>The restore may have replaced the path's directory, and both then hold its files.</summary>
    private bool IsOutside(uint directory)
    {
        ref readonly RestoreJob job = ref RestoreJobs.Get(volume);
        uint placedTop = job.Inodes.Get<PlannedInode>(volume, job.Top).Live.Inode;
        return !MayBeInside(directory, job.PresentTop) && !MayBeInside(directory, placedTop);
    }

    private bool MayBeInside(uint directory, uint top)
    {
        int levels = MaxLevels;
        return top != 0 && volume.PeekInode(top).IsDirectory && volume.IsInside(directory, top, ref levels) != false;
    }
}
