using BfsDrive.Chunks;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// The part of <see cref="ConsistencyCheck"/> for the tables of chunks: each reference is in exactly one map or list,
/// and each slot is attached as often as it says, in its client's ring, or in the queue of free ones. It does not look
/// at fragments.
/// </summary>
internal sealed class ChunkTableCheck(Volume volume, BlockCheck blocks, Workspace workspace, Inconsistencies problems)
{
    private readonly LargeSet _referenced = new(workspace);
    private readonly LargeArray<uint> _referencesOfSlot = new(workspace);

    /// <summary>Whether the tables are trees of valid blocks, as large as their roots say.</summary>
    public bool IsReadable { get; private set; }

    /// <summary>The blocks that the references so far count in their files and snapshots.</summary>
    public long Blocks { get; private set; }

    private ref readonly ChunkRoots Roots => ref ChunkRoots.Of(volume);

    /// <summary>Call first.</summary>
    public void ReadTables()
    {
        long found = problems.Count, page = volume.Super.Annex[(int)AnnexPage.Chunks];
        if (page != 0 && !blocks.Reference("the annex", page, Reach.Wide))
        {
            return;
        }
        ReadTable<ChunkRecord>("the table of chunks", Roots.Slots, Roots.LastSlot);
        ReadTable<ChunkReference>("the table of references", Roots.References, Roots.LastReference);
        blocks.Reference("the table of reservations", Roots.Rings);
        IsReadable = problems.Count == found;
    }

    /// <returns>Whether this is the first use of a valid reference.</returns>
    public bool Reference(string what, long reference)
    {
        // The damage to the tables is reported once, not for each of their references.
        if (!IsReadable || !TryAdd(what, reference))
        {
            return false;
        }
        ref readonly ChunkReference used = ref volume.References[reference];
        ref readonly ChunkRecord chunk = ref volume.Chunks[used.Slot];
        if (chunk.Use != SlotUse.Attached || used.Bytes <= 0 || used.Bytes > Math.Min(chunk.Bytes, ChunkId.MaxBytes)
            || used.Blocks != chunk.Blocks || used.Birth > volume.Super.Snapshots.Epoch)
        {
            problems.Add($"{what} has an invalid reference to chunk {used.Slot}");
            return false;
        }
        _referencesOfSlot.Change(used.Slot)++;
        Blocks += used.Blocks;
        return true;
    }

    /// <summary>Call after the last reference.</summary>
    public void Compare()
    {
        if (!IsReadable)
        {
            return;
        }
        for (long at = Roots.FreeReference; at != 0 && TryAdd("the list of free references", at);
            at = volume.References[at].Next)
        {
            problems.Compare("the chunk of a free reference", volume.References[at].Slot, 0);
        }
        problems.Compare("references to chunks", Roots.LastReference, _referenced.Count);
        CheckSlots();
        CheckFreeQueue();
    }

    /// <summary>These tables have no holes, so their size bounds the work on them.</summary>
    private void ReadTable<T>(string what, in SystemFile table, uint last) where T : unmanaged
    {
        blocks.Reference(what, table);
        if (last > (long)table.Blocks * (Volume.BlockBytes / Unsafe.SizeOf<T>()))
        {
            problems.Add($"{what} is too small for {last} entries");
        }
    }

    private bool TryAdd(string what, long reference)
    {
        if (reference > ChunkReferences.First && reference - ChunkReferences.First <= Roots.LastReference
            && _referenced.Add(reference - ChunkReferences.First))
        {
            return true;
        }
        problems.Add($"{what} has the reference {reference}, which is already used or does not exist");
        return false;
    }

    private void CheckSlots()
    {
        long free = 0, reserved = 0, chunkBlocks = 0, fragmentBytes = 0;
        for (long slot = 1; slot <= Roots.LastSlot; slot++)
        {
            ref readonly ChunkRecord record = ref volume.Chunks[(uint)slot];
            if (!IsValid((uint)slot, record))
            {
                problems.Add($"the slot of chunk {slot} is malformed");
                continue;
            }
            (chunkBlocks, fragmentBytes) = (chunkBlocks + record.Blocks, fragmentBytes + record.FragmentBytes);
            switch (record.Use)
            {
                case SlotUse.Free:
                    free++;
                    break;
                case SlotUse.Reserved:
                    reserved++;
                    break;
                default:
                    problems.Compare("references of chunk", (uint)slot, record.Count, _referencesOfSlot[slot]);
                    break;
            }
        }
        problems.Compare("free slots", Roots.FreeSlots, free);
        problems.Compare("reservations", CountReservations(), reserved);
        problems.Compare("blocks of chunks", volume.Super.ChunkBlocks, chunkBlocks);
        problems.Compare("bytes of fragments", volume.Super.FragmentBytes, fragmentBytes);
    }

    private bool IsValid(uint slot, in ChunkRecord record) => record switch
    {
        { Use: SlotUse.Free, Bytes: 0 } => true,
        { Use: SlotUse.Attached, DataFragments: > 0, Count: > 0, Bytes: > 0 and <= ChunkId.MaxBytes } => true,
        { Use: SlotUse.Reserved, DataFragments: > 0, Count: 0, Bytes: 0 } => IsInRing(slot, record),
        _ => false,
    };

    private bool IsInRing(uint slot, in ChunkRecord record) =>
        record is { Client: < Volume.MaxClients, Place: < ReservationRing.Places }
        && Roots.Reserving.Contains(record.Client)
        && Roots.Rings.Get<ReservationRing>(volume, record.Client).Slots[record.Place] == slot;

    private long CountReservations()
    {
        long count = 0;
        for (int client = 0; Roots.Rings.Blocks > 0 && client < Volume.MaxClients; client++)
        {
            ref readonly ReservationRing ring = ref Roots.Rings.Get<ReservationRing>(volume, client);
            ReadOnlySpan<uint> slots = ring.Slots;
            count += slots.Length - slots.Count(0u);
            if (ring.Next < 0)
            {
                problems.Add($"the reservations of client {client} are malformed");
            }
        }
        return count;
    }

    private void CheckFreeQueue()
    {
        var queued = new LargeSet(workspace);
        uint last = 0;
        for (uint at = Roots.FirstFreeSlot; at != 0; at = volume.Chunks[at].Count)
        {
            if (at > Roots.LastSlot || volume.Chunks[at].Use != SlotUse.Free || !queued.Add(at))
            {
                problems.Add($"slot {at} is in the queue of free slots twice, or is not free");
                return;
            }
            last = at;
        }
        problems.Compare("queued slots", Roots.FreeSlots, queued.Count);
        problems.Compare("the last queued slot", Roots.LastFreeSlot, last);
    }
}
