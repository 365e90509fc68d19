using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// All quotas, in a file with holes, in which their subjects say where they are: a user's number, or that of a limited
/// directory after those of all users. So finding one takes a few blocks, however many there are. A drive without
/// limits has no such file.
/// </summary>
internal sealed class QuotaTable(Volume volume, BlockMap map)
{
    private const int PerBlock = Volume.BlockBytes / Quota.SizeBytes;

    /// <summary>Most blocks that a new one takes.</summary>
    public const int MaxNewBlocks = 1 + BlockMap.MaxIndirect;

    private static readonly Quota s_none;

    /// <summary>Whether what operations do has to be counted.</summary>
    public bool IsUsed => volume.Super.Limits > 0 || IsCounting;

    /// <summary>
    /// What is older than some limit is not all counted yet; or inodes still have the number of a former one.
    /// </summary>
    public bool IsCounting => volume.Super.Counted < volume.Super.ToCount || volume.Super.Uncounted.First != 0;

    /// <summary>Zeros if there is none.</summary>
    public ref readonly Quota Get(ulong subject)
    {
        long block = map.Find(volume.Super.LimitsFile, (long)(subject / PerBlock));
        return ref block == 0 ? ref s_none : ref In(volume.Block(block), subject);
    }

    /// <summary>The same to change it; for a new one there must be room.</summary>
    public ref Quota Change(ulong subject)
    {
        long block = map.FindOrAdd(ref volume.ChangeSuper().LimitsFile, (long)(subject / PerBlock), clear: true);
        return ref MemoryMarshal.Cast<byte, Quota>(volume.ChangeBlock(block))[(int)(subject % PerBlock)];
    }

    private static ref readonly Quota In(ReadOnlySpan<byte> block, ulong subject) =>
        ref MemoryMarshal.Cast<byte, Quota>(block)[(int)(subject % PerBlock)];

    /// <param name="tree">The number of a limited directory; 0 has no limits.</param>
    public ref readonly Quota OfTree(ushort tree) => ref Get(FileLimits.FirstTree + tree);

    /// <summary>Whether a number is that of a directory which is still limited.</summary>
    public bool IsTree(ushort tree) => tree != 0 && OfTree(tree).IsLimited;

    /// <summary>
    /// The first subject from this one on that has a quota; <see cref="ulong.MaxValue"/> if none has.
    /// </summary>
    public ulong Next(ulong subject)
    {
        while (true)
        {
            int most = int.MaxValue;
            long index = map.Seek(volume.Super.LimitsFile, (long)(subject / PerBlock), SeekTarget.Data, ref most);
            if (index == BlockMap.MaxBlocks)
            {
                return ulong.MaxValue;
            }
            ReadOnlySpan<byte> block = volume.Block(map.Find(volume.Super.LimitsFile, index));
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

    public void Remove(ulong subject)
    {
        Change(subject) = default;
        long index = (long)(subject / PerBlock);
        if (!volume.Block(map.Find(volume.Super.LimitsFile, index)).ContainsAnyExcept((byte)0))
        {
            map.Remove(ref volume.ChangeSuper().LimitsFile, index);
        }
    }

    /// <summary>From now on all inodes are looked at once.</summary>
    public void CountAll()
    {
        ref Superblock super = ref volume.ChangeSuper();
        super.ToCount = super.Counted + super.InodeCount;
    }

    /// <summary>Whether all inodes were looked at since the limit was set, or taken away.</summary>
    public bool HasCountedAll(in Quota quota) => volume.Super.Counted - quota.CountedFrom >= volume.Super.InodeCount;

    /// <summary>Whether this one was.</summary>
    public bool HasCounted(in Quota quota, uint inode)
    {
        ref readonly Superblock super = ref volume.Super;
        ulong all = super.InodeCount;
        return (inode - 1 + all - (quota.CountedFrom % all)) % all < super.Counted - quota.CountedFrom;
    }

    /// <summary>Without limits nothing stays of the table.</summary>
    public void FreeIfUnused()
    {
        if (!IsUsed && volume.Super.ToCount != 0)
        {
            ref Superblock super = ref volume.ChangeSuper();
            int most = int.MaxValue;
            map.FreeFrom(ref super.LimitsFile.Map, 0, ref most);
            (super.LimitsFile, super.Counted, super.ToCount) = (default, 0, 0);
        }
    }
}
