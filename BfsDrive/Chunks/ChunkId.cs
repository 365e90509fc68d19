using BfsCore;

namespace BfsDrive.Chunks;

/// <summary>A chunk as the agreed state names it (docs/internals/chunks.md). The default is no chunk.</summary>
/// <param name="Slot">
/// The chunk's number in the agreed table, which is also its position on the replicas' disks. Slots count from 1.
/// </param>
/// <param name="Digest">The digest of the chunk's label.</param>
internal readonly record struct ChunkId(uint Slot, int DataFragments, int Bytes, Digest Digest)
{
    /// <summary>The size of a file's windows.</summary>
    public const int MaxBytes = 1 << 20;

    public bool Exists => Slot != 0;

    public ChunkShape Shape => new(DataFragments, Bytes);
}

/// <summary>A slot that one client may store a chunk in.</summary>
/// <param name="Nanos">
/// The agreed time of the reservation, which distinguishes it from all other reservations of this slot.
/// </param>
internal readonly record struct ChunkReservation(uint Slot, int DataFragments, long Nanos);

/// <summary>How a chunk is cut into fragments, which all have the same number of blocks.</summary>
internal readonly record struct ChunkShape(int DataFragments, int Bytes)
{
    public const int BlockBytes = 4096;

    /// <summary>The number of blocks in the chunk's content.</summary>
    public int Blocks => BlocksOf(Bytes);

    public int FragmentBlocks => (Blocks + DataFragments - 1) / DataFragments;

    public int FragmentBytes => FragmentBlocks * BlockBytes;

    /// <summary>The size of the list of one fragment's page digests.</summary>
    public int ListBytes => FragmentBlocks * Digest.SizeBytes;

    /// <summary>The disk space of one fragment, including its label and its page digests.</summary>
    public int DiskBytes => (1 + FragmentBlocks + BlocksOf(ListBytes)) * BlockBytes;

    /// <summary>The shape of a chunk that fills a whole window.</summary>
    public static ChunkShape Full(int dataFragments) => new(dataFragments, ChunkId.MaxBytes);

    public static int BlocksOf(int bytes) => (bytes + BlockBytes - 1) / BlockBytes;

    public bool IsValidFor(int replicas) =>
        DataFragments >= 1 && DataFragments <= replicas && Bytes is > 0 and <= ChunkId.MaxBytes;

    /// <summary>How many different fragments there are.</summary>
    public int FragmentsFor(int replicas) => DataFragments == 1 ? 1 : replicas;

    /// <summary>The fragment that a replica keeps. The slots rotate them, so that all replicas serve reads.</summary>
    public int FragmentAt(int replica, uint slot, int replicas) =>
        DataFragments == 1 ? 0 : (replica + replicas - (int)(slot % (uint)replicas)) % replicas;

    /// <summary>The inverse of <see cref="FragmentAt"/> for a coded chunk.</summary>
    public static int ReplicaOf(int fragment, uint slot, int replicas) =>
        (fragment + (int)(slot % (uint)replicas)) % replicas;
}
