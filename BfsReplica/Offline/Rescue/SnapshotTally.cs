using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// The blocks and the names of one snapshot, counted so that they can be changed into another's by reading only what
/// differs. A change that a sound snapshot would not make throws an <see cref="InvalidDataException"/>, after which
/// the tally is useless.
/// </summary>
/// <param name="isDamagedAt">Whether the page at an offset of the region fails its digest.</param>
internal sealed class SnapshotTally(Workspace workspace, Func<long, bool> isDamagedAt, SavedChunks chunks)
{
    private const int MaxDamagedPages = 1 << 16;

    private readonly LargeSet _used = new(workspace);

    /// <summary>The used blocks whose content was checked: all but the data of regular files.</summary>
    private readonly LargeSet _parsed = new(workspace);

    /// <summary>Of each inode: the names that were found, less those that it should have.</summary>
    private readonly LargeArray<uint> _surplusNames = new(workspace);
    private readonly HashSet<long> _damaged = [];
    private long _unbalanced;

    /// <summary>Each inode has as many names as it should.</summary>
    public bool IsBalanced => _unbalanced == 0;

    /// <summary>
    /// Where the snapshot reads pages from that fail their digests; and, negated, its references to damaged chunks.
    /// </summary>
    public IReadOnlySet<long> DamagedOffsets => _damaged;

    public static void Require(bool isSound)
    {
        if (!isSound)
        {
            throw new InvalidDataException();
        }
    }

    public bool IsUsed(long block) => _used.Contains(block);

    public bool IsParsed(long block) => _parsed.Contains(block);

    /// <param name="sign">1 adds it, and -1 removes it, as in the other methods.</param>
    public void CountBlock(Volume view, long block, bool isParsed, int sign)
    {
        Require(view.Layout.HasBlock(block) && !view.Block(block).IsEmpty);
        CountPage(view.OffsetOf(block), sign);
        if (sign < 0)
        {
            _used.Remove(block);
            _parsed.Remove(block);
            return;
        }
        bool isNew = _used.Add(block);
        Require(isNew);
        if (isParsed)
        {
            _parsed.Add(block);
        }
    }

    public void CountPage(long offset, int sign)
    {
        if (isDamagedAt(offset))
        {
            CountDamage(offset, sign);
        }
    }

    public void CountChunk(long reference, int sign)
    {
        SavedReference? found = chunks.Resolve(reference);
        Require(found is not null);
        if (found?.Problem is not null)
        {
            CountDamage(-reference, sign);
        }
    }

    public void CountNames(uint inode, long names)
    {
        ref uint surplus = ref _surplusNames.Change(inode);
        if (surplus != 0)
        {
            _unbalanced--;
        }
        surplus += (uint)names;
        if (surplus != 0)
        {
            _unbalanced++;
        }
    }

    private void CountDamage(long offset, int sign)
    {
        if (sign < 0)
        {
            _damaged.Remove(offset);
            return;
        }
        // A page that served twice would be forgotten with the first removal.
        bool isNew = _damaged.Add(offset);
        Require(isNew && _damaged.Count <= MaxDamagedPages);
    }
}
