using System.Runtime.InteropServices;
using BfsCore;
using BfsDrive.Chunks;

namespace BfsReplica.FileService.Storage;

/// <summary>The roots of the tables of chunks, on a page of the <see cref="Annex"/>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChunkRoots
{
    /// <summary>A <see cref="ChunkRecord"/> for each slot from 1 to <see cref="LastSlot"/>.</summary>
    public SystemFile Slots;

    /// <summary>A <see cref="ChunkReference"/> for each number from 1 to <see cref="LastReference"/>.</summary>
    public SystemFile References;

    /// <summary>A <see cref="ReservationRing"/> for each client.</summary>
    public SystemFile Rings;

    public uint LastSlot;
    public uint LastReference;

    /// <summary>The queue of free slots, in the order in which they were freed; 0 if it is empty.</summary>
    public uint FirstFreeSlot;
    public uint LastFreeSlot;
    public uint FreeSlots;

    /// <summary>The stack of free references; 0 if it is empty.</summary>
    public long FreeReference;

    /// <summary>
    /// The clients that may have reservations, and the wall-clock time of the last check for expired ones.
    /// </summary>
    public ClientSet Reserving;
    public long ExpiryCheckedNanos;

    private static readonly ChunkRoots s_blank;

    public static ref readonly ChunkRoots Of(Volume volume) =>
        ref Annex.Read(volume, AnnexPage.Chunks) is { IsEmpty: false } page
            ? ref MemoryMarshal.AsRef<ChunkRoots>(page) : ref s_blank;

    /// <summary>The first call allocates a block.</summary>
    public static ref ChunkRoots Change(Volume volume) =>
        ref MemoryMarshal.AsRef<ChunkRoots>(Annex.Change(volume, AnnexPage.Chunks));
}

/// <summary>A slot: 64 bytes. See <see cref="SlotState"/>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChunkRecord
{
    public Digest Digest;
    public long ReservedNanos;
    public long FreedNanos;

    /// <summary>
    /// For an attached slot, the number of references. For a free slot, the next slot in the free queue.
    /// </summary>
    public uint Count;
    public int Bytes;

    /// <summary>For a reserved slot: the client's index, and the slot's position in that client's ring.</summary>
    public ushort Client;
    public ushort Place;
    public byte DataFragments;
    public SlotUse Use;
    private readonly ushort _unused;

    /// <summary>
    /// The space that the slot takes on each host's disk. A reservation claims room for a whole window.
    /// </summary>
    public readonly int FragmentBytes => Use switch
    {
        SlotUse.Reserved => ChunkShape.Full(DataFragments).DiskBytes,
        SlotUse.Attached => new ChunkShape(DataFragments, Bytes).DiskBytes,
        _ => 0,
    };

    /// <summary>The blocks that the chunk counts against the drive's size.</summary>
    public readonly int Blocks => ChunkShape.BlocksOf(Bytes);
}

/// <summary>The slots of chunks (docs/internals/chunks.md). Callers have checked the space for the table.</summary>
internal sealed class ChunkTable(Volume volume)
{
    /// <summary>The most blocks that one more record takes in one of the tables, with the roots' page.</summary>
    public const int MaxNewBlocks = 2 + BlockMap.MaxIndirect;

    /// <summary>
    /// How long a freed slot waits before it is reused. By then nearly every replica has saved a checkpoint that lets
    /// it overwrite the slot's last fragment.
    /// </summary>
    private const long RestNanos = 60_000_000_000;

    /// <inheritdoc cref="IChunkTable.SlotChanged"/>
    public Action<uint>? SlotChanged { get; set; }

    public ref readonly ChunkRecord this[uint slot] =>
        ref ChunkRoots.Of(volume).Slots.Get<ChunkRecord>(volume, slot <= ChunkRoots.Of(volume).LastSlot ? slot : 0);

    public bool CanReserve => ChunkRoots.Of(volume) is { LastSlot: < int.MaxValue } or { FreeSlots: > 0 };

    /// <summary>
    /// If the free slots exceed half of all slots by this many, they are reused without waiting for
    /// <see cref="RestNanos"/>, and the table stops growing. The table never shrinks, so a small drive has a lower
    /// limit.
    /// </summary>
    private long MaxSpareSlots => Math.Min(1 << 16, volume.Zones.Blocks / 4);

    public ChunkId IdOf(uint slot)
    {
        ref readonly ChunkRecord record = ref this[slot];
        return new ChunkId(slot, record.DataFragments, record.Bytes, record.Digest);
    }

    public SlotState StateOf(uint slot)
    {
        ref readonly ChunkRecord record = ref this[slot];
        return new SlotState(record.Use, new ClientId(Limits.FirstClientId + record.Client), record.ReservedNanos,
            record.FreedNanos, record.Use == SlotUse.Free ? default : IdOf(slot));
    }

    public uint Reserve(int client, int place, int dataFragments)
    {
        uint slot = TakeSlot();
        Set(slot, new ChunkRecord
        {
            Use = SlotUse.Reserved,
            ReservedNanos = volume.TimeNanos,
            FreedNanos = this[slot].FreedNanos,
            Client = (ushort)client,
            Place = (ushort)place,
            DataFragments = (byte)dataFragments,
        });
        return slot;
    }

    /// <summary>Gives a reserved slot its chunk. A reference must follow.</summary>
    public void Attach(uint slot, int bytes, in Digest digest)
    {
        Set(slot, this[slot] with
        {
            Use = SlotUse.Attached,
            FreedNanos = volume.TimeNanos,
            Bytes = bytes,
            Digest = digest,
            Client = 0,
            Place = 0,
        });
        SlotChanged?.Invoke(slot);
    }

    /// <summary>Gives an attached slot the same content in another cluster's coding.</summary>
    public void Recode(uint slot, int dataFragments, in Digest digest) =>
        Set(slot, this[slot] with { DataFragments = (byte)dataFragments, Digest = digest });

    public void AddReference(uint slot) => Change(slot).Count++;

    public void RemoveReference(uint slot)
    {
        volume.Freeing?.ChargePage(ChunkReferences.First + slot);
        if (--Change(slot).Count == 0)
        {
            Free(slot);
        }
    }

    /// <summary>Ends a slot's reservation or chunk.</summary>
    public void Free(uint slot)
    {
        Set(slot, new ChunkRecord { FreedNanos = volume.TimeNanos });
        ref ChunkRoots roots = ref ChunkRoots.Change(volume);
        if (roots.FreeSlots++ == 0)
        {
            roots.FirstFreeSlot = slot;
        }
        else
        {
            Change(roots.LastFreeSlot).Count = slot;
        }
        roots.LastFreeSlot = slot;
        SlotChanged?.Invoke(slot);
    }

    private uint TakeSlot()
    {
        ref ChunkRoots roots = ref ChunkRoots.Change(volume);
        uint slot = roots.FirstFreeSlot;
        bool mustReuse = roots.FreeSlots > MaxSpareSlots + (roots.LastSlot / 2) || roots.LastSlot == int.MaxValue;
        if (roots.FreeSlots == 0 || (!mustReuse && volume.TimeNanos - this[slot].FreedNanos < RestNanos))
        {
            return ++roots.LastSlot;
        }
        roots.FirstFreeSlot = this[slot].Count;
        if (--roots.FreeSlots == 0)
        {
            roots.LastFreeSlot = 0;
        }
        return slot;
    }

    private void Set(uint slot, in ChunkRecord next)
    {
        ref ChunkRecord record = ref Change(slot);
        ref Superblock super = ref volume.ChangeSuper();
        super.ChunkBlocks += next.Blocks - record.Blocks;
        super.FragmentBytes += next.FragmentBytes - record.FragmentBytes;
        record = next;
    }

    private ref ChunkRecord Change(uint slot) => ref ChunkRoots.Change(volume).Slots.Change<ChunkRecord>(volume, slot);
}
