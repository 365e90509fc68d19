using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>A client's reserved slots; 0 marks an unused position. A new reservation replaces the oldest.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ReservationRing
{
    public const int Places = 128;

    /// <summary>The wall-clock time of the client's last reservation.</summary>
    public long ClockNanos;
    public long Next;
    public ReservedSlots Slots;

    [InlineArray(Places)]
    internal struct ReservedSlots
    {
        private uint _first;
    }
}

/// <summary>Bounds the slots that are reserved and not attached, in number and in time.</summary>
internal sealed class ChunkReservations(Volume volume, ChunkTable table)
{
    private const long CheckNanos = 20_000_000_000;

    /// <summary>Rings that one step of background work empties.</summary>
    private const int MaxPerStep = 4;

    /// <summary>The caller has checked the space for the slot's record, and for the ring.</summary>
    public uint Reserve(int client, int dataFragments, long clockNanos)
    {
        ref ReservationRing ring = ref Change(client);
        int place = (int)(ring.Next++ % ReservationRing.Places);
        if (ring.Slots[place] != 0)
        {
            table.Free(ring.Slots[place]);
        }
        (ring.Slots[place], ring.ClockNanos) = (table.Reserve(client, place, dataFragments), clockNanos);
        ChunkRoots.Change(volume).Reserving.Add(client);
        return ring.Slots[place];
    }

    /// <summary>Takes a reserved slot out of its ring, to be attached.</summary>
    public void Take(uint slot) => Change(table[slot].Client).Slots[table[slot].Place] = 0;

    /// <param name="clockNanos">0 if the time is not known.</param>
    public bool IsExpiryDue(long clockNanos)
    {
        ref readonly ChunkRoots roots = ref ChunkRoots.Of(volume);
        ReadOnlySpan<ulong> reserving = roots.Reserving;
        return clockNanos != 0 && reserving.ContainsAnyExcept(0UL)
            && clockNanos - roots.ExpiryCheckedNanos is < 0 or >= CheckNanos;
    }

    /// <summary>
    /// Expires reservations, as one step of background work. Wall-clock time is good enough, because an early expiry
    /// costs only a retry.
    /// </summary>
    public void Step(long clockNanos)
    {
        if (!IsExpiryDue(clockNanos))
        {
            return;
        }
        ref ChunkRoots roots = ref ChunkRoots.Change(volume);
        for (int client = 0, emptied = 0; client < Volume.MaxClients; client++)
        {
            if (roots.Reserving.Contains(client) && Math.Abs(clockNanos
                - roots.Rings.Get<ReservationRing>(volume, client).ClockNanos) >= ChunkWire.ReservationNanos)
            {
                Empty(client);
                if (++emptied == MaxPerStep)
                {
                    return;
                }
            }
        }
        roots.ExpiryCheckedNanos = clockNanos;
    }

    private void Empty(int client)
    {
        ref ReservationRing ring = ref Change(client);
        foreach (uint slot in ring.Slots)
        {
            if (slot != 0)
            {
                table.Free(slot);
            }
        }
        ring = default;
        ChunkRoots.Change(volume).Reserving.Remove(client);
    }

    private ref ReservationRing Change(int client) =>
        ref ChunkRoots.Change(volume).Rings.Change<ReservationRing>(volume, client);
}
