using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Access;

/// <summary>
/// Records in each file up to two directories that hold a name of it, for <see cref="Reachability"/>; the same one
/// twice if it holds all of several names. A background scan of all directories finds the parents of files from earlier
/// versions, and of files that have lost their recorded names.
/// </summary>
internal sealed class FileParents(Volume volume, Directory directories, Reachability reachability)
{
    /// <summary>Inodes and names that one step of the scan reads.</summary>
    private const int MaxScanned = 1024;

    private bool IsEnabled => volume.Has(Feature.LimitedClients);

    public bool NeedsScan => volume.Super.Parents is not { WasScanned: true, IsIncomplete: false, NextInode: 0 };

    /// <summary>Before each mutation: a drive that is empty when it gets the feature needs no scan.</summary>
    public void Upgrade()
    {
        ref readonly Superblock super = ref volume.Super;
        if (IsEnabled && !super.Parents.WasScanned && super.InodesFree == super.InodeCount - 1)
        {
            volume.ChangeSuper().Parents.WasScanned = true;
        }
    }

    /// <summary>A file has a new name in a directory; its link count is already updated.</summary>
    public void Add(ref Inode file, uint directory)
    {
        if (!IsEnabled || file.IsDirectory)
        {
            return;
        }
        if (file.FirstParent == 0)
        {
            file.FirstParent = directory;
        }
        else if (directory == file.FirstParent ? file.Nlink == 2 : TakesSecondPlace(file, directory))
        {
            file.SecondParent = directory;
        }
    }

    /// <summary>A name has moved from one directory to another, or within one.</summary>
    public void Move(ref Inode file, uint from, uint to)
    {
        if (IsEnabled && !file.IsDirectory && (from != to || !IsRecorded(file, to)))
        {
            bool wasRecorded = IsRecorded(file, from);
            Unrecord(ref file, from);
            Add(ref file, to);
            // The displaced directory may hold another name, and be the only public one.
            NoteIfIncomplete(file, wasRecorded && !IsRecorded(file, from) && file.HasUnrecordedNames);
        }
    }

    /// <summary>A file has lost a name; its link count is already updated.</summary>
    public void Remove(ref Inode file, uint directory)
    {
        if (!IsEnabled || file.IsDirectory || (file.HasAllNamesInOneDirectory && file.Nlink > 1))
        {
            return;
        }
        Unrecord(ref file, directory);
        NoteIfIncomplete(file);
    }

    private void NoteIfIncomplete(in Inode file, bool wasDisplaced = false)
    {
        if (wasDisplaced || (file.Nlink > 0 && file.FirstParent == 0) || (file.Nlink > 1 && file.SecondParent == 0))
        {
            volume.ChangeSuper().Parents.IsIncomplete = true;
        }
    }

    private static bool IsRecorded(in Inode file, uint directory) =>
        file.FirstParent == directory || file.SecondParent == directory;

    private static void Unrecord(ref Inode file, uint directory)
    {
        if (file.SecondParent == directory)
        {
            file.SecondParent = 0;
        }
        else if (file.FirstParent == directory)
        {
            (file.FirstParent, file.SecondParent) = (file.SecondParent, 0);
        }
    }

    /// <summary>Among more than two parents, one that every user can reach is preferred.</summary>
    private bool TakesSecondPlace(in Inode file, uint directory) => !IsRecorded(file, directory)
        && (file.SecondParent == 0 || file.HasAllNamesInOneDirectory
            || (IsPublic(directory) && !IsPublic(file.FirstParent) && !IsPublic(file.SecondParent)));

    private bool IsPublic(uint directory) => reachability.HiddenBy(directory, group: 0) == InodeFlags.None;

    public void Scan()
    {
        ref ParentScan scan = ref volume.ChangeSuper().Parents;
        if (scan.NextInode == 0)
        {
            (scan.NextInode, scan.IsIncomplete) = (1, false);
        }
        for (int left = MaxScanned; left > 0 && scan.NextInode <= volume.Super.InodeCount; left--)
        {
            uint free = volume.InodesFreeFrom(scan.NextInode);
            if (free == 0 && volume.PeekInode(scan.NextInode).IsDirectory
                && ScanNames(scan.NextInode, scan.NextKey, ref left) is { } key)
            {
                scan.NextKey = key;
                return;
            }
            (scan.NextInode, scan.NextKey) = (scan.NextInode + Math.Max(free, 1), 0);
        }
        if (scan.NextInode > volume.Super.InodeCount)
        {
            (scan.NextInode, scan.WasScanned) = (0, true);
        }
    }

    /// <returns>The key at which to continue; null at the end of the directory.</returns>
    private ulong? ScanNames(uint directory, ulong from, ref int left) =>
        directories.VisitSome(volume.PeekInode(directory), from, ref left, number =>
        {
            ref readonly Inode file = ref volume.PeekInode(number);
            if (file.IsDirectory || IsRecorded(file, directory))
            {
                return 1;
            }
            // Choosing among more than two parents walks up from each.
            long before = volume.InodeReads;
            if (TakesSecondPlace(file, directory))
            {
                Add(ref volume.ChangeBookkeeping(number), directory);
            }
            return 1 + (int)(volume.InodeReads - before);
        });
}
