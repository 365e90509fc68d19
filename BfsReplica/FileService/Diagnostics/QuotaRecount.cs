using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>The part of <see cref="ConsistencyCheck"/> that recomputes the usage of every quota.</summary>
internal sealed class QuotaRecount(Volume volume, BlockCheck blocks, Inconsistencies problems)
{
    private const string What = "the quota table";

    private readonly QuotaTable _quotas = new(volume);
    private readonly SortedDictionary<ulong, (long Files, long Blocks)> _usage = [];

    /// <summary>Call before <see cref="Charge"/>.</summary>
    public void ReadTable() => problems.Try(What, () =>
    {
        ref readonly Superblock super = ref volume.Super;
        (long before, long found) = (blocks.Count, problems.Count);
        blocks.Reference(What, super.QuotaFile.Map, volume.SystemMap(Reach.Narrow));
        if (problems.Count > found)
        {
            return;
        }
        problems.Compare($"blocks of {What}", super.QuotaFile.Blocks, blocks.Count - before);
        uint quotas = 0;
        for (ulong at = _quotas.Next(0); at != ulong.MaxValue; at = _quotas.Next(at + 1))
        {
            _usage[at] = default;
            if (_quotas.Get(at).IsLimited)
            {
                quotas++;
            }
        }
        problems.Compare("quotas", super.QuotaCount, quotas);
    });

    public void Charge(uint number, in Inode inode)
    {
        if (inode.Mode == 0 || inode.IsRetained)
        {
            return;
        }
        if (_usage.ContainsKey(inode.Uid) && volume.Super.InodeCount > 0
            && _quotas.HasCounted(_quotas.Get(inode.Uid), number))
        {
            ChargeTo(inode.Uid, inode);
        }
        ChargeTo(FileLimits.FirstTree + inode.Tree, inode);
    }

    /// <summary>Call when all inodes are charged.</summary>
    public void Compare()
    {
        foreach ((ulong subject, (long files, long charged)) in _usage)
        {
            problems.Compare($"files of quota {subject}", _quotas.Get(subject).Inodes, files);
            problems.Compare($"blocks of quota {subject}", _quotas.Get(subject).Blocks, charged);
        }
    }

    private void ChargeTo(ulong subject, in Inode inode)
    {
        if (_usage.TryGetValue(subject, out (long Files, long Blocks) usage))
        {
            _usage[subject] = (usage.Files + 1, usage.Blocks + inode.QuotaBlocks);
        }
    }
}
