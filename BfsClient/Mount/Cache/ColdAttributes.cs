using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>
/// The leased attributes of inodes that the <see cref="InodeTable"/> has evicted. Here they take a quarter of the
/// memory, and need no objects that the garbage collector must trace. When the table is full, entries are replaced
/// round-robin.
/// </summary>
internal sealed class ColdAttributes(int capacity)
{
    private const int SlotsPerBlock = 512;

    private readonly List<Entry[]> _blocks = [];
    private Dictionary<ulong, int> _slots = new(HandleComparer.Instance);
    private Stack<int> _free = new();
    private int _nextVictim;

    /// <param name="Lease">The stamp of the lease that covered them.</param>
    public readonly record struct Entry(FileAttributes Attributes, long Lease);

    public int Count => _slots.Count;

    public bool Contains(FileHandle file) => _slots.ContainsKey(file.Packed);

    /// <summary>The file must have no entry.</summary>
    public void Add(in Entry entry)
    {
        int slot = TakeSlot();
        At(slot) = entry;
        _slots.Add(entry.Attributes.Handle.Packed, slot);
    }

    public bool TryRemove(FileHandle file, out Entry entry)
    {
        if (!_slots.Remove(file.Packed, out int slot))
        {
            entry = default;
            return false;
        }
        entry = At(slot);
        _free.Push(slot);
        return true;
    }

    /// <summary>Also frees the memory.</summary>
    public void Clear()
    {
        if (_blocks.Count > 0)
        {
            _blocks.Clear();
            (_slots, _free, _nextVictim) = (new(HandleComparer.Instance), new(), 0);
        }
    }

    private ref Entry At(int slot) => ref _blocks[slot / SlotsPerBlock][slot % SlotsPerBlock];

    private int TakeSlot()
    {
        if (_free.TryPop(out int slot))
        {
            return slot;
        }
        if (Count == capacity)
        {
            slot = _nextVictim;
            _nextVictim = (slot + 1) % capacity;
            _slots.Remove(At(slot).Attributes.Handle.Packed);
            return slot;
        }
        if (Count == _blocks.Count * SlotsPerBlock)
        {
            _blocks.Add(new Entry[SlotsPerBlock]);
        }
        return Count;
    }
}
