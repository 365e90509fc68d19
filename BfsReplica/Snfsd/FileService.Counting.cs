namespace BfsReplica.Snfsd;

/// <summary>
/// Counts what is older than a limit: chores look at all inodes once, some at a time, whatever changes meanwhile. Until
/// then a limit holds back by what is counted already. Nobody has the delegation as long as that lasts: who has it must
/// know what limits leave.
/// </summary>
public sealed partial class FileService
{
    /// <summary>Inodes and names that one chore looks at: what takes it a few milliseconds.</summary>
    private const int MostCounted = 2048;

    private bool MayCount => _quotas.IsCounting && _volume.Super.DelegatedTo == 0;

    private void CountExisting()
    {
        for (int left = MostCounted; left > 0 && MayCount; left--)
        {
            if (!(_volume.Super.Uncounted.First != 0 ? TryMarkQueued(ref left) : TryCountNext(ref left)))
            {
                return;
            }
            if (!_quotas.IsCounting)
            {
                // Whoever moved a file meanwhile does not know in which limited directory it is.
                _volume.Touched?.ChangeAll();
            }
        }
    }

    /// <returns>False if there are more names in a directory than may be looked at now.</returns>
    private bool TryCountNext(ref int left)
    {
        uint number = (uint)(_volume.Super.Counted % _volume.Super.InodeCount) + 1;
        uint free = _volume.InodesFreeFrom(number);
        if (free == 0)
        {
            // Since version 8 a directory learns its tree from its parent's entries, without a walk to the root.
            ushort tree = _volume.Version < 8 ? TreeOf(number) : OwnTreeOf(number);
            if (MarkEntries(number, tree, _volume.Super.CountedNames, ref left) is { } key)
            {
                _volume.ChangeSuper().CountedNames = key;
                return false;
            }
            if (_volume.GetInode(number).Tree != tree)
            {
                _volume.ChangeInode(number).Tree = tree;
            }
            _usage.CountExisting(number);
        }
        ref Superblock super = ref _volume.ChangeSuper();
        (super.Counted, super.CountedNames) = (super.Counted + Math.Max(free, 1), 0);
        return true;
    }

    /// <inheritdoc cref="TryCountNext"/>
    private bool TryMarkQueued(ref int left)
    {
        QueuedDirectories queue = _volume.Super.Uncounted;
        if (MarkEntries(queue.First, OwnTreeOf(queue.First), queue.NextKey, ref left) is { } key)
        {
            _volume.ChangeSuper().Uncounted.NextKey = key;
            return false;
        }
        _uncounted.Remove(queue.First);
        return true;
    }

    private ushort OwnTreeOf(uint number) =>
        _volume.GetInode(number).Tree is var tree && _quotas.IsTree(tree) ? tree : (ushort)0;

    /// <returns>The key at which to continue; null if no entry is left.</returns>
    private ulong? MarkEntries(uint directory, ushort tree, ulong from, ref int left) =>
        tree == 0 || !_volume.GetInode(directory).IsDirectory ? null
            : _directories.VisitSome(_volume.GetInode(directory), from, ref left, target =>
            {
                // One that has a name in another limited directory too stays with that.
                if (OwnTreeOf(target) == 0)
                {
                    JoinTree(target, tree);
                }
                return 1;
            });

    private void JoinTree(uint number, ushort tree)
    {
        ref Inode inode = ref _volume.ChangeInode(number);
        inode.Tree = tree;
        if (_volume.Version < 8 || tree == 0 || !inode.IsDirectory || inode.Entries == 0)
        {
            return;
        }
        // The count may also be in the midst of its entries, for a tree that it has left.
        if (_quotas.HasCounted(_quotas.OfTree(tree), number)
            || number == (_volume.Super.Counted % _volume.Super.InodeCount) + 1)
        {
            _uncounted.Add(number);
        }
    }
}
