using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>Removes a name of the live drive with all below it, one file per move.</summary>
internal sealed class TreeRemover(Volume volume, Directory directories, RestoreClient client)
{
    private bool _hasCheckedEmptied;

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    public void BeginStep() => _hasCheckedEmptied = false;

    /// <param name="isAbovePath">The directory keeps its protection, because it would not get that back.</param>
    public void Remove(FileHandle directory, byte[] name, FileHandle file, bool isAbovePath)
    {
        if (!HasEntries(file))
        {
            if (!isAbovePath)
            {
                client.Unprotect(directory);
            }
            RemoveName(directory, name, file);
            return;
        }
        int steps = WorkBudget.MaxAncestors;
        // A client may have moved it elsewhere since the last step. Going up from there would remove other files.
        if (Job.Removed != file || !volume.IsLive(Job.Emptied)
            || (!_hasCheckedEmptied && volume.IsInside(Job.Emptied.Inode, file.Inode, ref steps) == false))
        {
            (Job.Removed, Job.Emptied) = (file, file);
        }
        _hasCheckedEmptied = true;
        ref readonly Inode emptied = ref volume.PeekInode(Job.Emptied.Inode);
        if (directories.EntryAt(emptied, from: default) is not { } entry)
        {
            Job.Emptied = volume.HandleOf(emptied.Parent);
        }
        else if (HasEntries(volume.HandleOf(entry.Inode)))
        {
            Job.Emptied = volume.HandleOf(entry.Inode);
        }
        else
        {
            client.Unprotect(Job.Emptied);
            RemoveName(Job.Emptied, entry.Name, volume.HandleOf(entry.Inode));
        }
    }

    private void RemoveName(FileHandle directory, byte[] name, FileHandle file) =>
        client.Remove(directory, name, volume.PeekInode(file.Inode).IsDirectory);

    private bool HasEntries(FileHandle file) => volume.PeekInode(file.Inode) is { IsDirectory: true, Entries: > 0 };
}
