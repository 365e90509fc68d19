using System.Buffers.Binary;

namespace BfsCore.Collections;

/// <summary>
/// An append-only sequence of byte strings in the replicated state, numbered from 0. The oldest can be dropped.
/// Returned spans are valid until the next change or the next read of an entry.
/// </summary>
public sealed class StateLog
{
    public const int MaxEntryBytes = StateDictionary.MaxValueBytes;

    private readonly RegionPages _pages;
    private readonly PageTree _tree;
    private readonly byte[] _name;

    internal StateLog(RegionPages pages, PageTree tree, byte[] name) => (_pages, _tree, _name) = (pages, tree, name);

    /// <summary>The number of the first entry that is still there; <see cref="Next"/> if there is none.</summary>
    public long First
    {
        get
        {
            CollectionEntry log = _pages.Find(_name);
            return log.Next - log.Count;
        }
    }

    /// <summary>The number that the next entry will get.</summary>
    public long Next => _pages.Find(_name).Next;

    /// <summary>Adds an entry at the end.</summary>
    /// <param name="number">The entry's number.</param>
    /// <returns>
    /// False, and nothing has changed: it is longer than <see cref="MaxEntryBytes"/>, or there is no space.
    /// </returns>
    public bool TryAppend(ReadOnlySpan<byte> entry, out long number)
    {
        CollectionEntry log = _pages.Find(_name);
        uint root = log.Root;
        number = log.Next;
        if (!_pages.CanStore(_name)
            || !_tree.TrySet(ref root, Key(number, stackalloc byte[sizeof(long)]), entry, out _))
        {
            return false;
        }
        _pages.Store(_name, new CollectionEntry(root, log.Count + 1, log.Next + 1));
        return true;
    }

    /// <returns>False: there is no entry of that number, or it was dropped.</returns>
    public bool TryGet(long number, out ReadOnlySpan<byte> entry) =>
        _tree.TryGet(_pages.Find(_name).Root, Key(number, stackalloc byte[sizeof(long)]), out entry);

    /// <summary>Drops the first entry.</summary>
    /// <returns>False: there is none.</returns>
    public bool DropFirst()
    {
        CollectionEntry log = _pages.Find(_name);
        uint root = log.Root;
        if (log.Count == 0 || !_tree.Remove(ref root, Key(log.Next - log.Count, stackalloc byte[sizeof(long)])))
        {
            return false;
        }
        _pages.Store(_name, log with { Root = root, Count = log.Count - 1 });
        return true;
    }

    /// <summary>Big-endian, so that byte order is numeric order.</summary>
    private static Span<byte> Key(long number, Span<byte> key)
    {
        BinaryPrimitives.WriteInt64BigEndian(key, number);
        return key;
    }
}
