using BfsCore;
using BfsDrive.Chunks;
using BfsSim.Services;

namespace BfsSim.Chunks;

/// <summary>Shows the table of a decorated service, so that its replica opens a chunk store.</summary>
internal sealed class ChunkTableService(IService decorated, IChunkTable table)
    : ServiceDecorator(decorated), IChunkTable
{
    public uint EndSlot => table.EndSlot;

    public long FragmentBytes => table.FragmentBytes;

    Action<uint>? IChunkTable.SlotChanged { set => table.SlotChanged = value; }

    Action? IChunkTable.Replaced { set => table.Replaced = value; }

    public SlotState StateOf(uint slot) => table.StateOf(slot);
}
