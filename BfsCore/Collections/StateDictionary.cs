namespace BfsCore.Collections;

/// <summary>
/// A sorted map of byte strings in the replicated state. Returned spans are valid until the next change or the next
/// read of a value.
/// </summary>
public sealed class StateDictionary
{
    public const int MaxKeyBytes = TreePage.MaxKeyBytes;

    public const int MaxValueBytes = Limits.MaxOperationBytes;

    private readonly RegionPages _pages;
    private readonly PageTree _tree;
    private readonly byte[] _name;

    internal StateDictionary(RegionPages pages, PageTree tree, byte[] name) =>
        (_pages, _tree, _name) = (pages, tree, name);

    public long Count => _pages.Find(_name).Count;

    public bool ContainsKey(ReadOnlySpan<byte> key) => _tree.Find(_pages.Find(_name).Root, key).Exists;

    public bool TryGet(scoped ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value) =>
        _tree.TryGet(_pages.Find(_name).Root, key, out value);

    /// <summary>Inserts or replaces a value.</summary>
    /// <returns>
    /// False, with nothing changed, if the key is longer than <see cref="MaxKeyBytes"/>, the value longer than
    /// <see cref="MaxValueBytes"/>, or there is no space. Clients choose key and value, so this is a result and not an
    /// exception.
    /// </returns>
    public bool TrySet(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        CollectionEntry entry = _pages.Find(_name);
        uint root = entry.Root;
        if (!_pages.CanStore(_name) || !_tree.TrySet(ref root, key, value, out bool added))
        {
            return false;
        }
        if (added || root != entry.Root)
        {
            _pages.Store(_name, entry with { Root = root, Count = entry.Count + (added ? 1 : 0) });
        }
        return true;
    }

    /// <returns>False: there is no such key.</returns>
    public bool Remove(ReadOnlySpan<byte> key)
    {
        CollectionEntry entry = _pages.Find(_name);
        uint root = entry.Root;
        bool removed = _tree.Remove(ref root, key);
        if (removed)
        {
            _pages.Store(_name, entry with { Root = root, Count = entry.Count - 1 });
        }
        return removed;
    }

    /// <summary>The first entry whose key is not less than this one; with an empty key, the first of all.</summary>
    public bool TryGetFrom(scoped ReadOnlySpan<byte> key, out ReadOnlySpan<byte> foundKey,
        out ReadOnlySpan<byte> value) =>
        TrySeek(key, after: false, out foundKey, out value);

    /// <summary>The first entry whose key is greater than this one, for iteration.</summary>
    public bool TryGetAfter(scoped ReadOnlySpan<byte> key, out ReadOnlySpan<byte> foundKey,
        out ReadOnlySpan<byte> value) =>
        TrySeek(key, after: true, out foundKey, out value);

    private bool TrySeek(scoped ReadOnlySpan<byte> key, bool after, out ReadOnlySpan<byte> foundKey,
        out ReadOnlySpan<byte> value)
    {
        PageTree.Place place = _tree.Seek(_pages.Find(_name).Root, key, after);
        foundKey = place.Exists ? _tree.KeyAt(place) : default;
        value = place.Exists ? _tree.ValueAt(place) : default;
        return place.Exists;
    }
}
