using BfsCore;
using BfsDrive.Chunks;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline;

/// <summary>A window's chunk.</summary>
/// <param name="Bytes">How many of its first bytes belong to the file.</param>
/// <param name="Problem">What is damaged; null if nothing is.</param>
internal readonly record struct SavedReference(ChunkId Chunk, int Bytes, string? Problem);

/// <summary>Reads the tables of chunks, which may hold anything. All snapshots share them.</summary>
internal sealed class SavedChunks(DriveView drive)
{
    private static readonly int s_slotsPerBlock = Volume.BlockBytes / Unsafe.SizeOf<ChunkRecord>();

    private readonly Volume _volume = drive.Volume;

    public static bool IsAttached(in SlotState slot) => slot.Use == SlotUse.Attached
        && slot.Chunk.Shape.IsValidFor(Limits.MaxReplicas)
        && SavedFragments.ReplicasFor(slot.Chunk) <= Limits.MaxReplicas;

    /// <summary>The slots that can be read, ascending.</summary>
    public static IEnumerable<SlotState> SlotsOf(Volume volume)
    {
        long blocks = Math.Min((LastSlotOf(volume) / s_slotsPerBlock) + 1, volume.Layout.BlockCount);
        for (long index = 0; index < blocks; index++)
        {
            foreach (SlotState slot in SlotsIn(volume, index))
            {
                yield return slot;
            }
        }
    }

    /// <returns>Null if the number leads to no chunk.</returns>
    public SavedReference? Resolve(long reference)
    {
        try
        {
            long index = reference - ChunkReferences.First;
            if (index < 1 || index > ChunkRoots.Of(_volume).LastReference)
            {
                return null;
            }
            ChunkReference use = _volume.References[reference];
            SlotState slot = _volume.Chunks.StateOf(use.Slot);
            return IsAttached(slot) && use.Bytes > 0 && use.Bytes <= slot.Chunk.Bytes
                ? new SavedReference(slot.Chunk, use.Bytes, ProblemOf(index, use.Slot)) : null;
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return null;
        }
    }

    private static long LastSlotOf(Volume volume)
    {
        try
        {
            return ChunkRoots.Of(volume).LastSlot;
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return 0;
        }
    }

    private static SlotState[] SlotsIn(Volume volume, long index)
    {
        try
        {
            return volume.SystemMap(Reach.Wide).Find(ChunkRoots.Of(volume).Slots.Map, index) == 0 ? []
                : [.. Enumerable.Range(0, s_slotsPerBlock)
                    .Select(i => volume.Chunks.StateOf((uint)((index * s_slotsPerBlock) + i)))];
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return [];
        }
    }

    private string? ProblemOf(long index, uint slot)
    {
        ref readonly ChunkRoots roots = ref ChunkRoots.Of(_volume);
        if (IsDamaged<ChunkReference>(roots.References, index) || IsDamaged<ChunkRecord>(roots.Slots, slot))
        {
            return "the record of a chunk is on a damaged page";
        }
        return drive.HasDamagedFragment(slot) ? "a fragment of its data is damaged" : null;
    }

    private bool IsDamaged<T>(in SystemFile table, long index) where T : unmanaged
    {
        long block = _volume.SystemMap(Reach.Wide).Find(table.Map, index / (Volume.BlockBytes / Unsafe.SizeOf<T>()));
        return drive.IsDamagedAt(_volume.Layout.PageOfBlock(block) * Volume.BlockBytes);
    }
}
