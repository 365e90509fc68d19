using BfsCore.Messages;
using BfsCore.Storage;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// A replica's fragments on disk. The methods wait for the disk, are thread-safe, and throw <see cref="IOException"/>.
///
/// Invariant: a fragment with a valid label is freed, or replaced by another chunk's, only under the rule of
/// <see cref="SlotState.DropNanosOf"/>. For <see cref="DropDead"/>, other replicas have checked the rule.
/// </summary>
internal sealed class FragmentFiles(ChunkDirectory directory, int replicas)
{
    private readonly Lock[] _slotLocks = [.. Enumerable.Range(0, 64).Select(_ => new Lock())];

    /// <summary>
    /// Writes a verified fragment, unless its slot holds another that must be kept. The buffer must have the page
    /// digests after the message, as <see cref="FragmentCoding.Hash"/> leaves them.
    /// </summary>
    /// <param name="state">The slot's state, read no earlier than <paramref name="savedNanos"/>.</param>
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
    /// Writes an intact fragment again, so that the next sync covers it. After a failed sync, even in an earlier
    /// process, the fragment may be only in the page cache, and no later sync would write it.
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
    /// A cheap check of an index entry: true if the slot has the label that the entry names, and the page digests of
    /// this replica's fragment. Reads only those two ends of the fragment, not the data between them.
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

    /// <summary>
    /// The slot at which the consecutive fragment files from this slot on end; the slot itself if no file reaches it.
    /// </summary>
    public uint EndFrom(uint slot, int dataFragments)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        long rest = (directory.Open(name)?.Length ?? 0) - offset, slotBytes = ChunkShape.Full(dataFragments).DiskBytes;
        return rest <= 0 ? slot : EndFrom(slot + (uint)((rest + slotBytes - 1) / slotBytes), dataFragments);
    }

    /// <summary>
    /// The first slot from this one on, within the same file, that occupies disk space, whatever it holds.
    /// </summary>
    public uint? NextOccupied(uint slot, int dataFragments)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, dataFragments);
        long data = directory.Open(name)?.NextData(offset) ?? -1;
        return data < 0 ? null : slot + (uint)((data - offset) / ChunkShape.Full(dataFragments).DiskBytes);
    }

    /// <summary>Frees the disk space of a slot's fragment, if no state can name it any more.</summary>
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
            // A label may be only temporarily unreadable, so without one, drop only if the table has the slot free.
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

    /// <summary>Frees a fragment that a correct other replica would <see cref="Drop"/>.</summary>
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
