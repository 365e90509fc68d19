using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>A lock that programs of a client hold on a file.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct HeldLock
{
    public uint Inode;
    public uint Generation;

    private ushort _client;
    private ushort _serialHigh;

    /// <summary><see cref="BfsDrive.Protocol.LockKind"/>.</summary>
    public byte Kind;

    /// <summary>1 for a flock(2) lock, which is independent of fcntl(2) locks.</summary>
    public byte Flock;
    private ushort _serialLow;
    public ulong First;
    public ulong Last;

    /// <summary>Before version 9: when another client last conflicted with it; 0: none has since its renewal.</summary>
    public long ContendedNanos;

    /// <summary>Before version 9: how long it has been contended without being renewed.</summary>
    public long UnrenewedNanos;

    /// <summary>When it was last set, by the <see cref="LockClock"/>.</summary>
    public long RenewedNanos
    {
        readonly get => ContendedNanos;
        set => ContendedNanos = value;
    }

    /// <summary>The client's index in the cluster file.</summary>
    public int Client
    {
        readonly get => _client;
        set => _client = (ushort)value;
    }

    /// <summary>The serial number of its SetLocks; 0: none. Stored in bytes that were zero before version 8.</summary>
    public uint Serial
    {
        readonly get => ((uint)_serialHigh << 16) | _serialLow;
        set => (_serialHigh, _serialLow) = ((ushort)(value >> 16), (ushort)value);
    }

    public readonly bool IsOn(FileHandle file) => Inode == file.Inode && Generation == file.Generation;
}

/// <summary>
/// All file locks, unordered, in a linked list of blocks: few are held at a time. A block holds the number of the next
/// one, then locks. All but the last block are full.
/// </summary>
internal sealed class LockTable(Volume volume)
{
    private const int HeadBytes = 16;

    private static readonly int s_lockBytes = Marshal.SizeOf<HeldLock>();

    public static int PerBlock { get; } = (Volume.BlockBytes - HeadBytes) / s_lockBytes;

    // Rebuilt for each operation.
    private readonly List<uint> _blocks = [];

    public int Count => (int)volume.Super.Locks;

    /// <summary>The new blocks that this many additional locks need.</summary>
    public int BlocksFor(int more) =>
        Math.Max(0, ((Count + more + PerBlock - 1) / PerBlock) - ((Count + PerBlock - 1) / PerBlock));

    /// <summary>Must be called at the start of an operation.</summary>
    public void Open()
    {
        _blocks.Clear();
        for (uint block = volume.Super.FirstLocks; block != 0; block = NextOf(volume, block))
        {
            _blocks.Add(block);
        }
    }

    public static uint NextOf(Volume volume, uint block) => MemoryMarshal.Read<uint>(volume.Block(block));

    public HeldLock this[int index]
    {
        get => MemoryMarshal.Read<HeldLock>(volume.Block(_blocks[index / PerBlock])[PlaceOf(index)..]);
        set => MemoryMarshal.Write(volume.ChangeSystemBlock(_blocks[index / PerBlock])[PlaceOf(index)..],
            in value);
    }

    /// <summary>The locks on a file with their indexes, ascending. None may be removed meanwhile.</summary>
    public IEnumerable<(int Index, HeldLock Held)> On(FileHandle file)
    {
        for (int i = NextOn(file, 0); i < Count; i = NextOn(file, i + 1))
        {
            yield return (i, this[i]);
        }
    }

    private int NextOn(FileHandle file, int index)
    {
        while (index < Count)
        {
            foreach (ref readonly HeldLock held in InBlock(index / PerBlock)[(index % PerBlock)..])
            {
                if (held.IsOn(file))
                {
                    return index;
                }
                index++;
            }
        }
        return Count;
    }

    /// <summary>The indexes of a client's locks, ascending.</summary>
    /// <param name="file">Null: on all files.</param>
    public List<int> Of(int client, FileHandle? file)
    {
        List<int> places = [];
        for (int index = 0; index < Count;)
        {
            foreach (ref readonly HeldLock held in InBlock(index / PerBlock))
            {
                if (held.Client == client && (file is not { } one || held.IsOn(one)))
                {
                    places.Add(index);
                }
                index++;
            }
        }
        return places;
    }

    private ReadOnlySpan<HeldLock> InBlock(int place) => MemoryMarshal.Cast<byte, HeldLock>(
        volume.Block(_blocks[place])[HeadBytes..])[..Math.Min(PerBlock, Count - (place * PerBlock))];

    private static int PlaceOf(int index) => HeadBytes + (index % PerBlock * s_lockBytes);

    /// <summary>There must be a free block if the last one is full.</summary>
    public void Add(in HeldLock held)
    {
        if (Count == _blocks.Count * PerBlock)
        {
            uint block = (uint)volume.AllocateSystemBlock();
            Link(_blocks.Count, block);
            _blocks.Add(block);
        }
        volume.ChangeSuper().Locks++;
        this[Count - 1] = held;
    }

    /// <summary>Removes a lock by moving the last one into its slot.</summary>
    public void RemoveAt(int index)
    {
        int last = Count - 1;
        if (index < last)
        {
            this[index] = this[last];
        }
        volume.ChangeSuper().Locks--;
        if (last % PerBlock == 0)
        {
            Link(_blocks.Count - 1, 0);
            volume.FreeSystemBlock(_blocks[^1]);
            _blocks.RemoveAt(_blocks.Count - 1);
        }
    }

    /// <summary>Links a block at a position in the list.</summary>
    private void Link(int place, uint block)
    {
        if (place == 0)
        {
            volume.ChangeSuper().FirstLocks = block;
        }
        else
        {
            MemoryMarshal.Write(volume.ChangeSystemBlock(_blocks[place - 1]), in block);
        }
    }
}
