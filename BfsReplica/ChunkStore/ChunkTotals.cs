using BfsDrive.Chunks;

namespace BfsReplica.ChunkStore;

/// <summary>Sums up the attached chunks of the groups of slots that a survey has examined.</summary>
internal sealed class ChunkTotals
{
    private readonly SortedDictionary<uint, (long Bytes, long DiskBytes, int DataFragments)> _groups = [];
    private int _codedGroups;
    private int _codedFragments;

    /// <summary>The groups that have attached chunks.</summary>
    public IEnumerable<uint> Groups => _groups.Keys;

    /// <summary>The size of the chunks' content.</summary>
    public long Bytes { get; private set; }

    /// <summary>The disk space of one replica's fragments of these chunks.</summary>
    public long DiskBytes { get; private set; }

    /// <summary>The most fragments that any of the chunks needs; 0 without chunks.</summary>
    public int DataFragments => _codedGroups > 0 ? _codedFragments : Math.Min(_groups.Count, 1);

    public void Set(uint group, SlotState[] states)
    {
        if (_groups.Remove(group, out (long Bytes, long DiskBytes, int DataFragments) before))
        {
            Bytes -= before.Bytes;
            DiskBytes -= before.DiskBytes;
            _codedGroups -= before.DataFragments > 1 ? 1 : 0;
        }
        (long bytes, long diskBytes, int dataFragments) = (0, 0, 0);
        foreach (SlotState state in states.Where(state => state.Use == SlotUse.Attached))
        {
            bytes += state.Chunk.Bytes;
            diskBytes += state.Chunk.Shape.DiskBytes;
            dataFragments = Math.Max(dataFragments, state.Chunk.DataFragments);
        }
        if (bytes > 0)
        {
            _groups[group] = (bytes, diskBytes, dataFragments);
            Bytes += bytes;
            DiskBytes += diskBytes;
        }
        if (dataFragments > 1)
        {
            _codedGroups++;
            _codedFragments = dataFragments;
        }
    }
}
