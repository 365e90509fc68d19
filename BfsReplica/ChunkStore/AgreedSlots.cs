using BfsCore;
using BfsCore.Host;
using BfsCore.Replication;
using BfsDrive.Chunks;

namespace BfsReplica.ChunkStore;

/// <summary>Lets the chunk store read a replica's state, while that is whole.</summary>
internal sealed class AgreedSlots(Replica replica, IChunkTable table, ReplicaStorage storage) : IAgreedSlots
{
    public long NowNanos => replica.AgreedNanos;

    /// <summary>
    /// 0 if the saved time is later than the present state, as after an operator has restored an earlier one.
    /// </summary>
    public long SavedNanos => storage.SavedNanos is var saved && saved <= NowNanos ? saved : 0;

    public bool LacksSpace => storage.Saver.LacksSpace;

    public uint EndSlot => replica.TryRead(() => table.EndSlot);

    public ClusterConfig Settings => replica.Applied;

    /// <inheritdoc cref="IChunkTable.FragmentBytes"/>
    public long FragmentBytes => replica.TryRead(() => table.FragmentBytes);

    public SlotState[]? Read(uint first, int count) => replica.TryRead(() =>
    {
        var states = new SlotState[count];
        for (int i = 0; i < count; i++)
        {
            states[i] = table.StateOf(first + (uint)i);
        }
        return states;
    });

    public void SaveSoon() => storage.SaveSoon();
}
