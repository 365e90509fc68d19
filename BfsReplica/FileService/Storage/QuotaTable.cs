using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// All quotas, in a sparse file that is indexed by subject: a user ID, or a tree's number after all users. So a lookup
/// reads a few blocks however many quotas exist. A drive without quotas has no such file.
/// </summary>
internal sealed class QuotaTable(Volume volume)
{
    private const int PerBlock = Volume.BlockBytes / Quota.SizeBytes;

    /// <summary>The most blocks that a new quota allocates.</summary>
    public const int MaxNewBlocks = 1 + BlockMap.MaxIndirect;

    private static readonly Quota s_none;

    private readonly BlockMap _map = volume.SystemMap(Reach.Narrow);

    /// <summary>Whether operations must be charged to quotas.</summary>
    public bool IsUsed => volume.Super.QuotaCount > 0 || IsCounting;

    /// <summary>
    /// The scan is in progress: existing files are not all charged, or inodes still have a removed tree's number.
    /// </summary>
    public bool IsCounting => volume.Super.IsCounting;

    /// <summary>The inode that the scan visits next.</summary>
    public uint NextToCount => (uint)(volume.Super.Counted % volume.Super.InodeCount) + 1;

    /// <summary>Zeros if there is none.</summary>
    public ref readonly Quota Get(ulong subject)
    {
        long block = _map.Find(volume.Super.QuotaFile, (long)(subject / PerBlock));
        return ref block == 0 ? ref s_none : ref In(volume.Block(block), subject);
    }

    /// <summary>A quota, to change. For a new one the caller has checked the space.</summary>
    public ref Quota Change(ulong subject)
    {
        long block = _map.FindOrAdd(ref volume.ChangeSuper().QuotaFile, (long)(subject / PerBlock), clear: true);
        return ref MemoryMarshal.Cast<byte, Quota>(volume.ChangeSystemBlock(block))[(int)(subject % PerBlock)];
    }

    private static ref readonly Quota In(ReadOnlySpan<byte> block, ulong subject) =>
        ref MemoryMarshal.Cast<byte, Quota>(block)[(int)(subject % PerBlock)];

    /// <param name="tree">A tree's number; 0 has no limits.</param>
    public ref readonly Quota OfTree(ushort tree) => ref Get(FileLimits.FirstTree + tree);

    /// <summary>Whether a number is that of a tree which still has a quota.</summary>
    public bool IsTree(ushort tree) => tree != 0 && OfTree(tree).IsLimited;

    /// <summary>
    /// The first subject from this one on that has a quota; <see cref="ulong.MaxValue"/> if none has.
    /// </summary>
    public ulong Next(ulong subject)
    {
        while (true)
        {
            int budget = int.MaxValue;
            long index = _map.Seek(volume.Super.QuotaFile, (long)(subject / PerBlock), SeekTarget.Data, ref budget);
            if (index == BlockMap.MaxBlocks)
            {
                return ulong.MaxValue;
            }
            ReadOnlySpan<byte> block = volume.Block(_map.Find(volume.Super.QuotaFile, index));
            ulong end = ((ulong)index + 1) * PerBlock;
            for (subject = Math.Max(subject, end - PerBlock); subject < end; subject++)
            {
                if (In(block, subject).IsLimited || In(block, subject).Directory != 0)
                {
                    return subject;
                }
            }
        }
    }

    /// <summary>Creates a quota, still without limits, and starts the scan for it.</summary>
    /// <param name="directory">The top of its tree; 0 for a user.</param>
    public void Begin(ulong subject, uint directory)
    {
        Change(subject) = new Quota { Directory = directory, CountedFrom = volume.Super.Counted };
        volume.ChangeSuper().QuotaCount++;
        CountAll();
    }

    public void End(ulong subject)
    {
        volume.ChangeSuper().QuotaCount--;
        ref Quota quota = ref Change(subject);
        if (quota.Directory != 0 && quota.Inodes > 1)
        {
            // The entry stays until the scan has removed the tree's number from every inode.
            (quota.MaxBlocks, quota.MaxInodes, quota.CountedFrom) = (0, 0, volume.Super.Counted);
            CountAll();
            return;
        }
        if (quota.Directory != 0)
        {
            volume.ChangeAccounting(quota.Directory).Tree = 0;
        }
        Remove(subject);
    }

    private void Remove(ulong subject)
    {
        Change(subject) = default;
        long index = (long)(subject / PerBlock);
        if (!volume.Block(_map.Find(volume.Super.QuotaFile, index)).ContainsAnyExcept((byte)0))
        {
            _map.Remove(ref volume.ChangeSuper().QuotaFile, index);
        }
    }

    /// <summary>Extends the scan, so that it visits every inode once more.</summary>
    private void CountAll()
    {
        ref Superblock super = ref volume.ChangeSuper();
        super.ToCount = super.Counted + super.InodeCount;
    }

    /// <summary>Whether the scan has visited all inodes since the quota was set or removed.</summary>
    public bool HasCountedAll(in Quota quota) => volume.Super.Counted - quota.CountedFrom >= volume.Super.InodeCount;

    /// <summary>Whether the scan has visited this inode since then.</summary>
    public bool HasCounted(in Quota quota, uint inode)
    {
        ref readonly Superblock super = ref volume.Super;
        ulong all = super.InodeCount;
        return (inode - 1 + all - (quota.CountedFrom % all)) % all < super.Counted - quota.CountedFrom;
    }

    /// <summary>Frees the table once there are no quotas.</summary>
    public void FreeIfUnused()
    {
        if (!IsUsed && volume.Super.ToCount != 0)
        {
            ref Superblock super = ref volume.ChangeSuper();
            int budget = int.MaxValue;
            _map.FreeFrom(ref super.QuotaFile.Map, 0, ref budget);
            (super.QuotaFile, super.Counted, super.ToCount) = (default, 0, 0);
        }
    }
}
