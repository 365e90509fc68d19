using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>
/// Consecutive dentries of a <see cref="DentryCache"/>. Their names share one array: with an object for each, garbage
/// collections would outlast the lease.
/// </summary>
internal sealed class DentryChunk
{
    public const int MaxCount = 512;
    public const int SlotBytes = 24;

    private const int ObjectBytes = 128;

    private readonly List<Slot> _slots;

    // Only appended to, so that the names of earlier entries stay valid.
    private byte[] _names = [];
    private int _usedBytes;

    public DentryChunk() => _slots = [];

    private DentryChunk(List<Slot> slots, byte[] names)
    {
        (_slots, _names) = (slots, names);
        Repack(extraBytes: 0);
    }

    public int Count => _slots.Count;

    /// <summary>The memory that it takes.</summary>
    public int Bytes => ObjectBytes + (_slots.Capacity * SlotBytes) + _names.Length;

    public DentryCache.Entry this[int at] => new(_slots[at].Key, NameOf(_slots[at]), _slots[at].Handle);

    public FileHandle HandleAt(int at) => _slots[at].Handle;

    public void SetHandle(int at, FileHandle handle) => _slots[at] = _slots[at] with { Handle = handle };

    /// <summary>Names with the same key are ordered by their bytes.</summary>
    public int Compare(int at, ulong key, ReadOnlySpan<byte> name)
    {
        Slot slot = _slots[at];
        return slot.Key != key ? slot.Key.CompareTo(key) : NameOf(slot).Span.SequenceCompareTo(name);
    }

    public void Insert(int at, ulong key, ReadOnlySpan<byte> name, FileHandle handle)
    {
        if (_usedBytes + name.Length > _names.Length)
        {
            Repack(name.Length);
        }
        name.CopyTo(_names.AsSpan(_usedBytes));
        _slots.Insert(at, new Slot(key, handle, _usedBytes, name.Length));
        _usedBytes += name.Length;
    }

    public void RemoveAt(int at) => _slots.RemoveAt(at);

    /// <summary>Moves the upper half to a new chunk.</summary>
    public DentryChunk Split()
    {
        int half = Count / 2;
        DentryChunk upper = new(_slots[half..], _names);
        _slots.RemoveRange(half, Count - half);
        Repack(extraBytes: 0);
        return upper;
    }

    private ReadOnlyMemory<byte> NameOf(in Slot slot) => _names.AsMemory(slot.Offset, slot.Length);

    /// <summary>Copies the names that are in use to a new array, with room to grow by half.</summary>
    private void Repack(int extraBytes)
    {
        Span<Slot> slots = CollectionsMarshal.AsSpan(_slots);
        int bytes = extraBytes;
        foreach (Slot slot in slots)
        {
            bytes += slot.Length;
        }
        byte[] names = new byte[bytes + (bytes / 2)];
        _usedBytes = 0;
        foreach (ref Slot slot in slots)
        {
            _names.AsSpan(slot.Offset, slot.Length).CopyTo(names.AsSpan(_usedBytes));
            slot = slot with { Offset = _usedBytes };
            _usedBytes += slot.Length;
        }
        _names = names;
    }

    private readonly record struct Slot(ulong Key, FileHandle Handle, int Offset, int Length);
}
