using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsReplica.ChunkStore;
using BfsSim.Storage;

namespace BfsSim.Chunks;

/// <summary>The fragments on a replica's disk, for checkers and faults.</summary>
internal sealed class DiskFragments(SimFileSystem disk, int replica, int replicas)
{
    private readonly Dictionary<ChunkId, (SimFile File, long Version, bool IsIntact)> _known = [];

    /// <summary>Whether the replica's fragment is intact, and would be so after any power failure.</summary>
    public bool Has(ChunkId chunk)
    {
        string name = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments).Name;
        if (disk.Find(name) is not { } file || disk.FindDurable(name) != file)
        {
            return false;
        }
        if (!_known.TryGetValue(chunk, out var known) || known.File != file || known.Version != file.Version)
        {
            _known[chunk] = known =
                (file, file.Version, IsIntact(file, chunk, isDurable: true) && IsIntact(file, chunk, isDurable: false));
        }
        return known.IsIntact;
    }

    /// <summary>The slots of the first segment that take space.</summary>
    public IEnumerable<uint> UsedSlots(int dataFragments) => (FileOf(0, dataFragments)?.UsedPages ?? [])
        .Select(page => (uint)(page * SimFile.PageBytes / ChunkShape.Full(dataFragments).DiskBytes)).Distinct();

    /// <summary>The time of the reservation that the label in a slot names; 0 if there is no valid label.</summary>
    public long ReservedNanosIn(uint slot, int dataFragments)
    {
        if (FileOf(slot, dataFragments) is not { } file)
        {
            return 0;
        }
        using var view = new SimFileView(file, isDurable: false);
        ChunkMessage? head = FragmentLayout.ReadHead(view, slot, dataFragments, replicas);
        long nanos = head?.Label.ReservedNanos ?? 0;
        head?.Release();
        return nanos;
    }

    /// <summary>A bit flips in a slot.</summary>
    /// <param name="at">From the start of the slot.</param>
    public void Flip(ChunkId chunk, int at) => FileOf(chunk.Slot, chunk.DataFragments)?.Flip(StartOf(chunk) + at, 4);

    /// <param name="block">Of the slot; 0 has the label.</param>
    public void MakeUnreadable(ChunkId chunk, int block) =>
        FileOf(chunk.Slot, chunk.DataFragments)?.MakeUnreadable((StartOf(chunk) / SimFile.PageBytes) + block);

    /// <summary>Blocks of a slot never reached the disk.</summary>
    public void Erase(ChunkId chunk, int firstBlock, int blocks)
    {
        SimFile? file = FileOf(chunk.Slot, chunk.DataFragments);
        file?.Punch(StartOf(chunk) + (firstBlock * SimFile.PageBytes), blocks * SimFile.PageBytes);
        file?.Sync(long.MaxValue);
    }

    /// <summary>The index loses a slot's entry.</summary>
    public void Unlist(ChunkId chunk) => disk.Find(FragmentLayout.IndexOf(chunk.DataFragments))
        ?.Punch(chunk.Slot * IndexEntry.SizeBytes, IndexEntry.SizeBytes);

    private static long StartOf(ChunkId chunk) => FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments).Offset;

    private SimFile? FileOf(uint slot, int dataFragments) =>
        disk.Find(FragmentLayout.PlaceOf(slot, dataFragments).Name);

    private bool IsIntact(SimFile file, ChunkId chunk, bool isDurable)
    {
        using var view = new SimFileView(file, isDurable);
        if (FragmentLayout.Read(view, FragmentLayout.Whole(chunk), replicas) is not { } stored)
        {
            return false;
        }
        bool isIntact = stored.Chunk == chunk && FragmentCoding.IsIntact(stored,
            chunk.Shape.FragmentAt(replica, chunk.Slot, replicas), firstBlock: 0, chunk.Shape.FragmentBlocks);
        stored.Release();
        return isIntact;
    }
}
