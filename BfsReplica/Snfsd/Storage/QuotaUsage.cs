using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Keeps the counts of the <see cref="QuotaTable"/> right whatever operations do: it is told of each inode before that
/// is changed, and compares afterwards.
/// </summary>
internal sealed class QuotaUsage(Volume volume, QuotaTable table)
{
    private readonly Dictionary<uint, Share> _before = [];

    /// <summary>What an inode counts, and for whom.</summary>
    private readonly record struct Share(uint Uid, ushort Tree, uint Inodes, uint Blocks)
    {
        /// <summary>
        /// A file without a name that is kept for other clients does not count: they say that they have it open at any
        /// time, also while somebody has the delegation, who has to know what limits leave.
        /// </summary>
        public static Share Of(in Inode inode) => inode.Mode == 0 || inode.IsKept ? default
            : new Share(inode.Uid, inode.Tree, 1, inode.QuotaBlocks);
    }

    /// <summary>An operation begins; the one before may have been given up.</summary>
    public void Begin() => _before.Clear();

    /// <summary>An inode is about to be changed.</summary>
    public void Note(uint number, in Inode inode) => _before.TryAdd(number, Share.Of(inode));

    /// <summary>Counts what has changed. Who goes on changing an inode has to ask for it anew.</summary>
    public void Settle()
    {
        // Sums, to which the order does not matter.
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

    /// <summary>An inode is looked at that may be older than the limit of its owner.</summary>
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
