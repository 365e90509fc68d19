using BfsCore;

namespace BfsDrive.Chunks;

/// <summary>These numbers are stored: never change them.</summary>
internal enum SlotUse : byte
{
    Free = 0,
    Reserved = 1,
    Attached = 2,
}

/// <summary>What the agreed state says of a slot. Times are the agreed, strictly increasing ones.</summary>
/// <param name="Client">The client that has reserved the slot.</param>
/// <param name="FreedNanos">
/// When the slot's last reservation or chunk ended; 0 if none has. An Attach ends a reservation too.
/// </param>
/// <param name="Chunk">For a reserved slot, only the slot number and the number of data fragments are set.</param>
internal readonly record struct SlotState(SlotUse Use, ClientId Client, long ReservedNanos, long FreedNanos,
    ChunkId Chunk)
{
    /// <summary>
    /// The agreed time that a saved stable checkpoint must have reached before a fragment in this slot may be
    /// destroyed (docs/internals/chunks.md, "Dropping"); <see cref="long.MaxValue"/> while the slot names it.
    /// </summary>
    /// <param name="reservedNanos">The time of the reservation under which the fragment was stored.</param>
    /// <param name="isOfChunk">
    /// True if the fragment belongs to <see cref="Chunk"/>. A faulty client may store one chunk and attach another.
    /// </param>
    public long DropNanosOf(long reservedNanos, bool isOfChunk)
    {
        bool isNamed = reservedNanos == ReservedNanos
            && (Use == SlotUse.Reserved || (Use == SlotUse.Attached && isOfChunk));
        return isNamed ? long.MaxValue : Math.Max(reservedNanos, FreedNanos);
    }
}

/// <summary>
/// A service's table of chunks, which the replica's store follows. Read it only while the state is whole.
/// </summary>
internal interface IChunkTable
{
    /// <summary>No slot from this one on was ever reserved.</summary>
    uint EndSlot { get; }

    /// <summary>The part of <see cref="IService.SpaceUsed"/> that is for fragments.</summary>
    long FragmentBytes { get; }

    /// <summary>
    /// Called during execution when a slot is attached or freed. The callback must not read the state.
    /// </summary>
    Action<uint>? SlotChanged { set; }

    /// <summary>Called when a rollback or a state transfer may have changed any slot.</summary>
    Action? Replaced { set; }

    /// <summary>Accepts any slot number, even beyond <see cref="EndSlot"/>.</summary>
    SlotState StateOf(uint slot);
}
