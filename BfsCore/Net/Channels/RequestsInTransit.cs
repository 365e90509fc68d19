using System.Runtime.InteropServices;
using BfsCore.Model.Configuration;

namespace BfsCore.Net.Channels;

/// <summary>For each of a client's slots, whether one replica has acknowledged all packets of its requests.</summary>
internal sealed class RequestsInTransit
{
    private readonly Dictionary<int, (int Packets, long DeliveredMicros)> _slots = [];
    private int _packets;

    public bool Any => _packets > 0;

    public void AddPacket(int slot)
    {
        CollectionsMarshal.GetValueRefOrAddDefault(_slots, slot, out _).Packets++;
        _packets++;
    }

    public void Delivered(int slot, long nowMicros)
    {
        _slots[slot] = (_slots[slot].Packets - 1, nowMicros);
        _packets--;
    }

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int slot, long nowMicros)
    {
        if (!_slots.TryGetValue(slot, out (int Packets, long DeliveredMicros) state))
        {
            return long.MaxValue;
        }
        return state.Packets > 0 ? 0 : Math.Max(1, nowMicros - state.DeliveredMicros);
    }

    public void Clear()
    {
        _slots.Clear();
        _packets = 0;
    }
}
