using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// What a plan checks about encrypted directories, so that the restored files are readable and no plain directory
/// takes a root's path unasked. All are refusals before the restore has changed anything.
/// </summary>
/// <param name="source">The snapshot to restore.</param>
/// <param name="present">The snapshot that the restore has taken.</param>
internal sealed class RestoreKeyrings(Volume volume, Volume source, Volume present, RestoreClient client)
{
    /// <summary>A deeper root counts as moved, so that the work for one is bounded.</summary>
    private const int MaxDepth = 256;

    private readonly RestoreWalk _survey = new(volume, present);
    private readonly Directory _sourceDirectories = new(source);

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private bool Applies => volume.Has(Feature.LastingKeyrings);

    /// <summary>The directories above the path, which the restore keeps, or creates if they are missing.</summary>
    public void CheckAncestors()
    {
        ReadOnlySpan<byte> rest = RestoreJobs.PathOf(volume);
        uint wanted = FileHandle.Root.Inode, kept = FileHandle.Root.Inode;
        while (Applies && Job.Top != 0 && !rest.IsEmpty && client.IsOk)
        {
            if (kept != 0 && !source.PeekInode(wanted).Encryption.IsAlike(present.PeekInode(kept).Encryption))
            {
                client.Fail(Errno.EXDEV);
            }
            else if (source.PeekInode(wanted).Encryption.IsRoot)
            {
                CheckRoot(wanted, kept, isAbovePath: true);
            }
            if (rest.IndexOf((byte)'/') is not (>= 0 and var slash))
            {
                return;
            }
            wanted = _sourceDirectories.Find(source.PeekInode(wanted), rest[..slash]);
            kept = kept == 0 ? 0 : _survey.Directories.Find(present.PeekInode(kept), rest[..slash]);
            rest = rest[(slash + 1)..];
        }
    }

    /// <summary>A root of the present tree must stay at its path, or programs would write plaintext there.</summary>
    /// <param name="entry">At the survey's position.</param>
    public void CheckPresentRoot(DirectoryEntry entry)
    {
        EncryptionMark mark = present.PeekInode(entry.Inode).Encryption;
        if (Applies && mark.IsRoot && (Job.Options & RestoreOptions.Force) == 0
            && !(CounterpartOf(entry) is not 0 and var number && source.PeekInode(number).Encryption.IsAlike(mark)))
        {
            client.Fail(Errno.EXDEV);
        }
    }

    /// <summary>
    /// A root that stays must have all keys of the snapshot's: ENOKEY. One that is created must not exist elsewhere,
    /// because two copies would get different keys: EEXIST.
    /// </summary>
    /// <param name="wanted">A root in the snapshot.</param>
    /// <param name="kept">The present root that is to take its place; 0 if that is created.</param>
    /// <returns>Whether it gets the snapshot's keyring, because no later one is known.</returns>
    public bool CheckRoot(uint wanted, uint kept, bool isAbovePath = false)
    {
        if (!Applies)
        {
            return false;
        }
        ref readonly Inode root = ref source.PeekInode(wanted);
        KeyringLayout earlier = XattrEntries.KeyringOf(source, root);
        if (kept != 0 && XattrEntries.KeyringOf(present, present.PeekInode(kept)) is { IsWellFormed: true } later)
        {
            client.Fail(later.Continues(earlier) ? Errno.Ok : Errno.ENOKEY);
            return false;
        }
        if (kept != 0 && isAbovePath)
        {
            // A cancelled restore has left it without a keyring, and this one would not add that.
            client.Fail(Errno.ENOKEY);
        }
        else if (volume.Keyrings.RootsOf(root.Encryption).Any(copy => isAbovePath || !IsWithinPath(copy)))
        {
            client.Fail(Errno.EEXIST);
        }
        Job.Cost.XattrBlocks += KeyringTable.MaxNewBlocks;
        return !volume.Keyrings.Successor(root.Encryption, earlier).IsWellFormed;
    }

    /// <summary>The survey has noted each directory within the path. The sweep removes the unwanted ones.</summary>
    private bool IsWithinPath(FileHandle directory) =>
        present.IsLive(directory) && _survey[directory.Inode].PresentNames > 0;

    /// <returns>The snapshot's inode at the path of an entry of the present tree; 0 if there is none.</returns>
    private uint CounterpartOf(DirectoryEntry entry)
    {
        if (_survey.IsAtTop || Job.Depth > MaxDepth)
        {
            return _survey.IsAtTop ? Job.Top : 0;
        }
        uint at = Job.Top;
        foreach (byte[] name in _survey.NamesUpwards().Reverse().Append(entry.Name))
        {
            at = at != 0 && source.PeekInode(at).IsDirectory ? _sourceDirectories.Find(source.PeekInode(at), name) : 0;
        }
        return at;
    }
}
