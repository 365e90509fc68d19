using BfsCore;
using BfsDrive.Chunks;

namespace BfsReplica.ChunkStore;

/// <summary>A replica's agreed state, as its chunk store sees it.</summary>
internal interface IAgreedSlots
{
    /// <summary>The agreed time of the present state; 0 while that is not whole.</summary>
    long NowNanos { get; }

    /// <summary>
    /// The agreed time of a stable checkpoint that is saved here, and that the present state follows from; 0 if none is
    /// known.
    /// </summary>
    long SavedNanos { get; }

    /// <summary>The last save has failed because the disk is full.</summary>
    bool LacksSpace { get; }

    /// <inheritdoc cref="IChunkTable.EndSlot"/>
    uint EndSlot { get; }

    ClusterConfig Settings { get; }

    /// <returns>Null while the state is not whole.</returns>
    SlotState[]? Read(uint first, int count);

    /// <summary>Asks for a checkpoint and its save, which advance <see cref="SavedNanos"/>.</summary>
    void SaveSoon();
}
