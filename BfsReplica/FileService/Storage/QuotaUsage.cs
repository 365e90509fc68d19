using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Maintains the usage in the <see cref="QuotaTable"/> for every operation alike: it records each inode before it is
/// changed, and charges the difference afterwards.
/// </summary>
internal sealed class QuotaUsage(Volume volume, QuotaTable table)
{
    private readonly Dictionary<uint, Share> _before = [];

    /// <summary>What an inode is charged, and to which user and tree.</summary>
    private readonly record struct Share(uint Uid, ushort Tree, uint Inodes, uint Blocks)
    {
        /// <summary>
        /// A retained file is not charged. Other clients can claim it at any time, even during a delegation, whose
        /// holder must know the remaining quota.
        /// </summary>
        public static Share Of(in Inode inode) => inode.Mode == 0 || inode.IsRetained ? default
            : new Share(inode.Uid, inode.Tree, 1, inode.QuotaBlocks);
    }

    /// <summary>Discards what an aborted request has left.</summary>
    public void BeginRequest() => _before.Clear();

    /// <summary>Records inode changes from now on, if the drive has quotas.</summary>
    public void Track() => volume.Usage = table.IsUsed ? this : null;

    /// <summary>Ends a mutation: charges its changes, and frees the table after the last quota.</summary>
    public void Commit()
    {
        if (volume.Usage is not null)
        {
            Settle();
            table.FreeIfUnused();
        }
    }

    /// <summary>An inode is about to be changed.</summary>
    public void Note(uint number, in Inode inode) => _before.TryAdd(number, Share.Of(inode));

    /// <summary>
    /// Charges the changes so far. An inode that is changed further must be requested from the volume again.
    /// </summary>
    public void Settle()
    {
        // Only sums result, so the order does not matter.
        foreach ((uint number, Share before) in _before)
        {
            Share after = Share.Of(volume.GetInode(number));
            if (after != before)
            {
                Count(number, before, sign: -1);
                Count(number, after, sign: 1);
            }
        }
        _before.Clear();
    }

    /// <summary>Charges a scanned inode that may be older than its owner's quota.</summary>
    public void CountExisting(uint number)
    {
        var share = Share.Of(volume.GetInode(number));
        ref readonly Quota user = ref table.Get(share.Uid);
        if (user.IsLimited && !table.HasCounted(user, number))
        {
            Add(share.Uid, share, sign: 1);
        }
    }

    private void Count(uint number, in Share share, int sign)
    {
        ref readonly Quota user = ref table.Get(share.Uid);
        if (user.IsLimited && table.HasCounted(user, number))
        {
            Add(share.Uid, share, sign);
        }
        if (share.Tree != 0 && table.OfTree(share.Tree).Directory != 0)
        {
            Add(FileLimits.FirstTree + share.Tree, share, sign);
        }
    }

    private void Add(ulong subject, in Share share, int sign)
    {
        ref Quota quota = ref table.Change(subject);
        quota.Inodes += (uint)sign * share.Inodes;
        quota.Blocks += sign * share.Blocks;
    }
}
