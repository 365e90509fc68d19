using BfsCore.Chunks;
using BfsCore.Hosting.Storage;
using BfsCore.Messages;

namespace BfsCore.Hosting.Chunks;

/// <summary>
/// A replica's fragments on disk. It destroys none but by the rule of <see cref="SlotState.DropNanosOf"/>. The methods
/// wait for the disk, are thread-safe, and throw <see cref="IOException"/>.
/// </summary>
internal sealed class FragmentFiles(ChunkDirectory directory, int replicas)
{
    private readonly Lock[] _slotLocks = [.. Enumerable.Range(0, 64).Select(_ => new Lock())];

    /// <summary>Writes a verified fragment, whose page digests are behind it, unless its slot is occupied.</summary>
    /// <param name="state">Of its slot, read no earlier than <paramref name="savedNanos"/>.</param>
    /// <param name="savedNanos">The agreed time of the saved stable checkpoint.</param>
    public bool TryWrite(ChunkMessage fragment, in SlotState state, long savedNanos)
    {
        ChunkId chunk = fragment.Chunk;
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments);
        IPunchableFile file = directory.OpenOrCreate(name);
        lock (LockOf(chunk.Slot))
        {
            if (OccupantOf(file, chunk.Slot, chunk.DataFragments) is { } old && old.Chunk != chunk)
            {
                if (state.DropNanosOf(old.ReservedNanos, old.Chunk == state.Chunk) > savedNanos)
                {
                    return false;
                }
                file.Punch(offset, ChunkShape.Full(chunk.DataFragments).DiskBytes);
            }
            file.Write(offset, fragment.Pooled.Buffer[..chunk.Shape.DiskBytes]);
        }
        return true;
    }

    /// <summary>Makes the fragments of these chunks durable.</summary>
    public void Sync(IEnumerable<ChunkId> chunks) =>
        directory.Sync(chunks.Select(chunk => FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments).Name).Distinct());

    /// <inheritdoc cref="FragmentLayout.Read"/>
    public ChunkMessage? Read(in ChunkHeader fetch)
    {
        if (directory.Open(FragmentLayout.PlaceOf(fetch.Slot, fetch.DataFragments).Name) is not { } file)
        {
            return null;
        }
        lock (LockOf(fetch.Slot))
        {
            return FragmentLayout.Read(file, fetch, replicas);
        }
    }

    /// <summary>Reads and hashes a replica's whole fragment of a chunk. It leaves the page cache as it was.</summary>
    public bool IsIntact(in ChunkId chunk, int replica)
    {
        ChunkMessage? stored = ReadIntact(chunk, replica);
        stored?.Release();
        return stored is not null;
    }

    /// <summary>
    /// Writes an intact fragment over itself. After a failed sync, also in an earlier process, the page cache may have
    /// it although the disk has not, and no further sync would write it.
    /// </summary>
    /// <returns>False if it is not intact.</returns>
    public bool TryRewrite(in ChunkId chunk, int replica)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments);
        lock (LockOf(chunk.Slot))
        {
            if (ReadIntact(chunk, replica) is not { } stored)
            {
                return false;
            }
            Span<byte> blocks = stored.Pooled.Buffer[..chunk.Shape.DiskBytes];
            blocks[stored.Pooled.Length..].Clear();
            directory.OpenOrCreate(name).Write(offset, blocks);
            stored.Release();
            return true;
        }
    }

    /// <summary>
    /// Whether a slot has the label that the index lists, and the page digests of this replica's fragment. These are
    /// its first and its last block; the data between them is not read.
    /// </summary>
    public bool SeemsToHave(uint slot, int dataFragments, IndexEntry entry, int replica)
    {
        ChunkId chunk = ChunkIn(slot, dataFragments);
        if (!chunk.Exists || IndexEntry.Of(entry.ReservedNanos, chunk) != entry
            || Read(ChunkHeader.Of(ChunkTag.Fetch, chunk)) is not { } ends)
        {
            return false;
        }
        bool isOwn = FragmentCoding.IsIntact(ends, chunk.Shape.FragmentAt(replica, slot, replicas), firstBlock: 0,
            blocks: 0);
        ends.Release();
        return isOwn;
    }

    /// <summary>The chunk that the label in a slot describes; the default if there is no valid one.</summary>
    public ChunkId ChunkIn(uint slot, int dataFragments) => OccupantOf(slot, dataFragments)?.Chunk ?? default;

    /// <summary>The reservation that the label in a slot names; 0 if there is no valid one.</summary>
    public long ReservedNanosIn(uint slot, int dataFragments) => OccupantOf(slot, dataFragments)?.ReservedNanos ?? 0;

    /// <summary>Where the files end that continue from a slot; that slot if they do not reach it.</summary>
    public uint EndFrom(uint slot, int dataFragments)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        long rest = (directory.Open(name)?.Length ?? 0) - offset, slotBytes = ChunkShape.Full(dataFragments).DiskBytes;
        return rest <= 0 ? slot : EndFrom(slot + (uint)((rest + slotBytes - 1) / slotBytes), dataFragments);
    }

    /// <summary>The first slot from this one on, and in its file, that takes space, whatever it holds.</summary>
    public uint? NextOccupied(uint slot, int dataFragments)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        long data = directory.Open(name)?.NextData(offset) ?? -1;
        return data < 0 ? null : slot + (uint)((data - offset) / ChunkShape.Full(dataFragments).DiskBytes);
    }

    /// <summary>Returns the space of a slot's fragment, if no state can name it any more.</summary>
    /// <inheritdoc cref="TryWrite" path="/param"/>
    /// <returns>Null if the slot is empty now; otherwise the time that a saved checkpoint must reach.</returns>
    public long? Drop(uint slot, int dataFragments, in SlotState state, long savedNanos)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        if (directory.Open(name) is not { } file || offset >= file.Length)
        {
            return null;
        }
        lock (LockOf(slot))
        {
            // A label may be unreadable only for a while, so a slot without one must be free.
            long dropNanos = OccupantOf(file, slot, dataFragments) is { } occupant
                ? state.DropNanosOf(occupant.ReservedNanos, occupant.Chunk == state.Chunk)
                : state.Use == SlotUse.Free ? state.FreedNanos : long.MaxValue;
            if (dropNanos > savedNanos)
            {
                return dropNanos;
            }
            file.Punch(offset, ChunkShape.Full(dataFragments).DiskBytes);
            return null;
        }
    }

    /// <summary>Returns the space of a fragment that a correct replica would <see cref="Drop"/>.</summary>
    /// <returns>False if the slot has no fragment of that reservation.</returns>
    public bool DropDead(uint slot, int dataFragments, long reservedNanos)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        lock (LockOf(slot))
        {
            if (OccupantOf(slot, dataFragments)?.ReservedNanos != reservedNanos)
            {
                return false;
            }
            directory.OpenOrCreate(name).Punch(offset, ChunkShape.Full(dataFragments).DiskBytes);
            return true;
        }
    }

    private Lock LockOf(uint slot) => _slotLocks[slot % _slotLocks.Length];

    /// <returns>Null unless it is intact. The caller releases it.</returns>
    private ChunkMessage? ReadIntact(in ChunkId chunk, int replica)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments);
        ChunkMessage stored = ChunkMessage.WithHead([], chunk.Shape.FragmentBytes + chunk.Shape.ListBytes);
        bool isRead;
        lock (LockOf(chunk.Slot))
        {
            isRead = directory.TryReadAside(name, offset, stored.Pooled.Memory.Span);
        }
        if (isRead && stored.HasValidLabel(replicas) && stored.Chunk == chunk && FragmentCoding.IsIntact(
            stored, chunk.Shape.FragmentAt(replica, chunk.Slot, replicas), firstBlock: 0, chunk.Shape.FragmentBlocks))
        {
            return stored;
        }
        stored.Release();
        return null;
    }

    private (long ReservedNanos, ChunkId Chunk)? OccupantOf(uint slot, int dataFragments)
    {
        if (directory.Open(FragmentLayout.PlaceOf(slot, dataFragments).Name) is not { } file)
        {
            return null;
        }
        lock (LockOf(slot))
        {
            return OccupantOf(file, slot, dataFragments);
        }
    }

    private (long ReservedNanos, ChunkId Chunk)? OccupantOf(IStorageFile file, uint slot, int dataFragments)
    {
        if (FragmentLayout.ReadHead(file, slot, dataFragments, replicas) is not { } head)
        {
            return null;
        }
        (long, ChunkId) occupant = (head.Label.ReservedNanos, head.Chunk);
        head.Release();
        return occupant;
    }
}
