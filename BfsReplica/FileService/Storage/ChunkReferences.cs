using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>One window's use of a chunk: 24 bytes. It does not change while a snapshot contains it.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChunkReference
{
    /// <summary>0 if the reference is free.</summary>
    public uint Slot;

    /// <summary>How many of the chunk's first bytes belong to the file.</summary>
    public int Bytes;

    /// <inheritdoc cref="PageVersion.Birth"/>
    public uint Birth;

    /// <summary>The blocks that it counts for its file or snapshot: the whole chunk, even if truncated.</summary>
    public uint Blocks;

    /// <summary>In a snapshot's dead list, the next entry. For a free reference, the next free one.</summary>
    public long Next;
}

/// <summary>
/// The references to chunks. Their numbers lie above those of all blocks and pages, so that block maps and dead lists
/// can hold them in place of either.
/// </summary>
internal sealed class ChunkReferences(Volume volume, ChunkTable table)
{
    /// <summary>Reference i has the number <see cref="First"/> + i, from i = 1 on.</summary>
    public const long First = 1L << 35;

    /// <summary>
    /// The references, and their blocks, that were removed from block maps. Not part of the state: only differences are
    /// meaningful.
    /// </summary>
    public (long Count, long Blocks) Removed { get; private set; }

    public bool CanAdd => ChunkRoots.Of(volume) is { LastReference: < int.MaxValue } or { FreeReference: not 0 };

    public ref readonly ChunkReference this[long reference] =>
        ref ChunkRoots.Of(volume).References.Get<ChunkReference>(volume, reference - First);

    public static bool IsReference(long number) => number >= First;

    public ref ChunkReference Change(long reference) =>
        ref ChunkRoots.Change(volume).References.Change<ChunkReference>(volume, reference - First);

    /// <summary>The caller has checked the space for <see cref="ChunkTable.MaxNewBlocks"/>.</summary>
    public long Add(uint slot, int bytes)
    {
        ref ChunkRoots roots = ref ChunkRoots.Change(volume);
        long reference = roots.FreeReference;
        if (reference == 0)
        {
            reference = First + ++roots.LastReference;
        }
        else
        {
            roots.FreeReference = this[reference].Next;
        }
        Change(reference) = new ChunkReference
        {
            Slot = slot,
            Bytes = bytes,
            Birth = volume.Super.Snapshots.Epoch,
            Blocks = (uint)table[slot].Blocks,
        };
        table.AddReference(slot);
        return reference;
    }

    public bool IsShared(long reference) => this[reference].Birth < volume.Super.Snapshots.SharedBefore;

    /// <summary>A reference has left its block map.</summary>
    /// <param name="mayBeShared">False if its file lost it before any of the present snapshots was taken.</param>
    public void Remove(long reference, bool mayBeShared)
    {
        Removed = (Removed.Count + 1, Removed.Blocks + this[reference].Blocks);
        volume.Freeing?.ChargePage(reference);
        if (mayBeShared && IsShared(reference))
        {
            volume.Shared.Hold(reference);
        }
        else
        {
            Free(reference);
        }
    }

    /// <summary>Frees a reference that no file and no snapshot has any more.</summary>
    public void Free(long reference)
    {
        table.RemoveReference(this[reference].Slot);
        ref ChunkRoots roots = ref ChunkRoots.Change(volume);
        Change(reference) = new ChunkReference { Next = roots.FreeReference };
        roots.FreeReference = reference;
    }
}
