using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Quotas;

/// <summary>
/// Background work that charges existing files to a new quota. It visits every inode once, incrementally, while the
/// drive is in use; until it ends, the quota applies to what has been counted. No delegation is granted meanwhile,
/// because its holder must know the remaining quota.
/// </summary>
internal sealed class QuotaScan(Volume volume, Directory directories, QuotaTable quotas, QuotaUsage usage,
    QuotaTrees trees, DirectoryQueue uncounted)
{
    /// <summary>Inodes and names per step: a few milliseconds of work.</summary>
    private const int MaxPerStep = 2048;

    /// <summary>
    /// Only the client that has set the quota can have a partial delegation, and its mount predicts nothing more. If it
    /// has died, that delegation may never be recalled.
    /// </summary>
    public bool IsDue => quotas.IsCounting && volume.Super.DelegatedTo == 0;

    public void Step()
    {
        for (int left = MaxPerStep; left > 0 && IsDue; left--)
        {
            if (!(volume.Super.Uncounted.First != 0 ? TryMarkQueued(ref left) : TryCountNext(ref left)))
            {
                return;
            }
            if (!quotas.IsCounting)
            {
                // A client that moved a file during the scan has not cached the file's tree.
                volume.Touched?.ChangeAll();
            }
        }
    }

    /// <returns>False if the step ended within a directory.</returns>
    private bool TryCountNext(ref int left)
    {
        uint number = quotas.NextToCount;
        uint free = volume.InodesFreeFrom(number);
        if (free == 0)
        {
            ushort tree = volume.Has(Feature.TopDownQuotaScan) ? trees.StoredTreeOf(number) : trees.TreeOf(number);
            if (MarkEntries(number, tree, volume.Super.CountedNames, ref left) is { } key)
            {
                volume.ChangeSuper().CountedNames = key;
                return false;
            }
            if (volume.GetInode(number).Tree != tree)
            {
                volume.ChangeAccounting(number).Tree = tree;
            }
            usage.CountExisting(number);
        }
        ref Superblock super = ref volume.ChangeSuper();
        (super.Counted, super.CountedNames) = (super.Counted + Math.Max(free, 1), 0);
        return true;
    }

    /// <inheritdoc cref="TryCountNext"/>
    private bool TryMarkQueued(ref int left)
    {
        QueuedDirectories queue = volume.Super.Uncounted;
        if (MarkEntries(queue.First, trees.StoredTreeOf(queue.First), queue.NextKey, ref left) is { } key)
        {
            volume.ChangeSuper().Uncounted.NextKey = key;
            return false;
        }
        uncounted.Remove(queue.First);
        return true;
    }

    /// <returns>The key at which to continue; null if no entry is left.</returns>
    private ulong? MarkEntries(uint directory, ushort tree, ulong from, ref int left) =>
        tree == 0 || !volume.GetInode(directory).IsDirectory ? null
            : directories.VisitSome(volume.GetInode(directory), from, ref left, target =>
            {
                // A file with a hard link in another tree stays in that one.
                if (trees.StoredTreeOf(target) == 0)
                {
                    trees.Join(target, tree);
                }
                return 1;
            });
}
