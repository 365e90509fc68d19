using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Quotas;

/// <summary>Decides whether an allocation fits the quotas of its owner and its tree.</summary>
internal sealed class QuotaCheck(Volume volume, Directory directories, QuotaTable quotas, QuotaUsage usage,
    QuotaTrees trees)
{
    /// <summary>False on a drive without quotas, where callers can skip computing what they need.</summary>
    public bool IsNeeded => quotas.IsUsed;

    /// <summary>As on Linux, root is exempt from user quotas but not from directory quotas.</summary>
    public bool Allows(uint uid, ushort tree, uint inodes, long blocks, scoped in Caller caller)
    {
        if (!quotas.IsUsed || caller.IsAboveLimits)
        {
            return true;
        }
        usage.Settle();
        bool fits = (caller.IsRoot || quotas.Get(uid).Allows(inodes, blocks))
            && (tree == 0 || quotas.OfTree(tree).Allows(inodes, blocks));
        return fits && LeavesShares(uid, inodes, blocks, caller)
            && LeavesShares(FileLimits.FirstTree + tree, inodes, blocks, caller);
    }

    /// <summary>A new name may cost its directory a block.</summary>
    public bool AllowsName(uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller)
    {
        ref readonly Inode directory = ref volume.GetInode(parent);
        return !quotas.IsUsed || directories.HasRoom(directory, name)
            || Allows(directory.Uid, trees.TreeOf(parent), 0, 1, caller);
    }

    /// <summary>How many more files a user may own; null without a limit.</summary>
    public uint? InodesLeft(uint uid)
    {
        usage.Settle();
        ref readonly Quota quota = ref quotas.Get(uid);
        return quota.MaxInodes > 0 ? quota.InodesLeft : null;
    }

    /// <summary>A mount has confirmed a change that it writes back, within its own share.</summary>
    private bool LeavesShares(ulong subject, uint inodes, long blocks, scoped in Caller caller) =>
        (caller.IsWriteBack && volume.Shares.HasOwn(subject))
        || volume.Shares.Leaves(subject, quotas.Get(subject), inodes, blocks);
}
