using System.Buffers.Binary;

namespace BfsCore.Collections;

/// <summary>
/// A B+ tree in the pages of a region. An operation reads as many pages as the tree is high, whatever keys a faulty
/// client chooses; no hash table without a secret guarantees that. Pages are freed when they are empty.
/// </summary>
internal sealed class PageTree(RegionPages pages)
{
    /// <summary>Each level takes four times as many insertions as the one below it, at least.</summary>
    private const int MaxDepth = 32;

    private const int ChainedBytes = RegionPages.PageBytes - TreePage.PointerBytes;

    private readonly byte[] _key = new byte[TreePage.MaxKeyBytes];
    private readonly byte[] _value = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _chained = new byte[Limits.MaxOperationBytes];

    /// <summary>A record of a leaf, or in an inner page the child that a path takes.</summary>
    public readonly record struct Place(uint Page, int Index)
    {
        public bool Exists => Page != 0;
    }

    public ReadOnlySpan<byte> KeyAt(Place place) => TreePage.Key(pages.Read(place.Page), place.Index);

    /// <summary>The value; valid until something is changed, or another one is read.</summary>
    public ReadOnlySpan<byte> ValueAt(Place place)
    {
        ReadOnlySpan<byte> page = pages.Read(place.Page), content = TreePage.Content(page, place.Index);
        int length = TreePage.ValueBytes(page, place.Index);
        return length <= TreePage.MaxInlineBytes ? content
            : ReadChain(BinaryPrimitives.ReadUInt32LittleEndian(content), length);
    }

    public Place Find(uint root, ReadOnlySpan<byte> key)
    {
        Span<Place> path = stackalloc Place[MaxDepth];
        int depth = Descend(root, key, path, out bool found, out _);
        return found ? path[depth - 1] : default;
    }

    public bool TryGet(uint root, scoped ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value)
    {
        Place place = Find(root, key);
        value = place.Exists ? ValueAt(place) : default;
        return place.Exists;
    }

    /// <summary>The first record whose key is not less than this one; with <paramref name="after"/>, greater.</summary>
    public Place Seek(uint root, ReadOnlySpan<byte> key, bool after)
    {
        // The next page at the lowest level that has one.
        uint next = 0;
        uint page = root;
        for (int depth = 0; page != 0 && depth < MaxDepth; depth++)
        {
            ReadOnlySpan<byte> content = pages.Read(page);
            int index = TreePage.Find(content, key, out bool found);
            if (TreePage.IsInner(content))
            {
                index -= found ? 0 : 1;
                if (index + 1 < TreePage.Count(content))
                {
                    next = TreePage.Child(content, index + 1);
                }
                page = TreePage.Child(content, index);
                continue;
            }
            index += found && after ? 1 : 0;
            if (index < TreePage.Count(content))
            {
                return new Place(page, index);
            }
            return next == 0 ? default : new Place(FirstLeaf(next), 0);
        }
        return default;
    }

    /// <summary>Inserts or replaces a value.</summary>
    /// <returns>False if key or value is too long, or there is no space; nothing has changed then.</returns>
    public bool TrySet(ref uint root, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, out bool added)
    {
        added = false;
        if (key.Length > TreePage.MaxKeyBytes || value.Length > _value.Length)
        {
            return false;
        }
        // They may lie in pages that are about to change.
        key.CopyTo(_key);
        value.CopyTo(_value);
        key = _key.AsSpan(0, key.Length);
        value = _value.AsSpan(0, value.Length);
        Span<Place> path = stackalloc Place[MaxDepth];
        int depth = Descend(root, key, path, out bool found, out bool last);
        Place leaf = depth == 0 ? default : path[depth - 1];
        if (!HasSpace(leaf, depth, found, key, value))
        {
            return false;
        }
        if (depth == 0)
        {
            root = pages.Allocate();
            leaf = path[depth++] = new Place(root, 0);
        }
        if (found)
        {
            RemoveRecord(leaf);
        }
        int length = value.Length;
        if (length > TreePage.MaxInlineBytes)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(_value, WriteChain(value));
            value = value[..TreePage.PointerBytes];
        }
        Insert(ref root, path[..depth], leaf.Index, key, length, value, last);
        added = !found;
        return true;
    }

    /// <returns>False: there is no such key.</returns>
    public bool Remove(ref uint root, ReadOnlySpan<byte> key)
    {
        Span<Place> path = stackalloc Place[MaxDepth];
        int level = Descend(root, key, path, out bool found, out _) - 1;
        if (!found)
        {
            return false;
        }
        RemoveRecord(path[level]);
        while (IsEmpty(pages.Read(path[level].Page)))
        {
            pages.Free(path[level].Page);
            if (--level < 0)
            {
                root = 0;
                return true;
            }
            RemoveChild(pages.Modify(path[level].Page), path[level].Index);
        }
        // A root with a single child is of no use.
        while (TreePage.IsInner(pages.Read(root)) && TreePage.Count(pages.Read(root)) == 0)
        {
            uint child = TreePage.FirstChild(pages.Read(root));
            pages.Free(root);
            root = child;
        }
        return true;
    }

    /// <param name="last">The path leads to the last leaf.</param>
    /// <returns>The length of the path.</returns>
    private int Descend(uint root, ReadOnlySpan<byte> key, Span<Place> path, out bool found, out bool last)
    {
        (found, last) = (false, true);
        int depth = 0;
        for (uint page = root; page != 0;)
        {
            ReadOnlySpan<byte> content = pages.Read(page);
            int index = TreePage.Find(content, key, out found);
            bool isInner = TreePage.IsInner(content);
            index -= isInner && !found ? 1 : 0;
            path[depth++] = new Place(page, index);
            last &= !isInner || index == TreePage.Count(content) - 1;
            page = isInner ? TreePage.Child(content, index) : 0;
        }
        return depth;
    }

    private uint FirstLeaf(uint page)
    {
        while (TreePage.IsInner(pages.Read(page)))
        {
            page = TreePage.FirstChild(pages.Read(page));
        }
        return page;
    }

    private bool HasSpace(Place leaf, int depth, bool found, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        int content = TreePage.ContentBytes(value.Length), needed = ChainPages(value.Length), space = 0;
        if (depth > 0)
        {
            ReadOnlySpan<byte> page = pages.Read(leaf.Page);
            space = TreePage.FreeBytes(page);
            if (found)
            {
                space += TreePage.RecordBytes(key.Length, TreePage.Content(page, leaf.Index).Length);
                needed -= ChainPages(TreePage.ValueBytes(page, leaf.Index));
            }
        }
        // At worst every page on the path splits, and there is a new root.
        needed += space >= TreePage.RecordBytes(key.Length, content) ? 0 : depth + 1;
        return needed <= pages.Available;
    }

    /// <summary>Inserts a record into the last page of the path, splitting full pages.</summary>
    private void Insert(ref uint root, ReadOnlySpan<Place> path, int index, ReadOnlySpan<byte> key, int valueBytes,
        ReadOnlySpan<byte> content, bool last)
    {
        Span<byte> page = pages.Modify(path[^1].Page);
        if (TreePage.FreeBytes(page) >= TreePage.RecordBytes(key.Length, content.Length))
        {
            TreePage.Insert(page, index, key, valueBytes, content);
            return;
        }
        uint rightPage = pages.Allocate();
        Span<byte> right = pages.Modify(rightPage);
        Span<byte> separator = stackalloc byte[TreePage.MaxKeyBytes];
        bool isInner = TreePage.IsInner(page);
        // An append splits at the end, so that sequential keys fill their pages.
        int middle = last && !isInner && index == TreePage.Count(page) ? index : TreePage.Middle(page);
        int first = middle;
        if (isInner)
        {
            // The middle record moves up to the parent.
            TreePage.Key(page, middle).CopyTo(separator);
            separator = separator[..TreePage.Key(page, middle).Length];
            TreePage.MakeInner(right, TreePage.Child(page, middle));
            first++;
        }
        TreePage.MoveFrom(page, first, right);
        if (isInner)
        {
            TreePage.Remove(page, middle);
        }
        bool goesRight = index >= first && (isInner || index > middle || TreePage.Count(right) == 0);
        TreePage.Insert(goesRight ? right : page, goesRight ? index - first : index, key, valueBytes, content);
        if (!isInner)
        {
            TreePage.Key(right, 0).CopyTo(separator);
            separator = separator[..TreePage.Key(right, 0).Length];
        }
        Span<byte> child = stackalloc byte[TreePage.PointerBytes];
        BinaryPrimitives.WriteUInt32LittleEndian(child, rightPage);
        if (path.Length > 1)
        {
            Insert(ref root, path[..^1], path[^2].Index + 1, separator, child.Length, child, last);
            return;
        }
        root = pages.Allocate();
        TreePage.MakeInner(pages.Modify(root), path[0].Page);
        TreePage.Insert(pages.Modify(root), 0, separator, child.Length, child);
    }

    private void RemoveRecord(Place leaf)
    {
        Span<byte> page = pages.Modify(leaf.Page);
        int length = TreePage.ValueBytes(page, leaf.Index);
        if (length > TreePage.MaxInlineBytes)
        {
            FreeChain(BinaryPrimitives.ReadUInt32LittleEndian(TreePage.Content(page, leaf.Index)), length);
        }
        TreePage.Remove(page, leaf.Index);
    }

    private static bool IsEmpty(ReadOnlySpan<byte> page) => TreePage.Count(page) == 0 && TreePage.FirstChild(page) == 0;

    private static void RemoveChild(Span<byte> page, int index)
    {
        if (index < 0)
        {
            bool isLast = TreePage.Count(page) == 0;
            TreePage.MakeInner(page, isLast ? 0 : TreePage.Child(page, 0));
            if (isLast)
            {
                return;
            }
            index = 0;
        }
        TreePage.Remove(page, index);
    }

    private static int ChainPages(int valueBytes) =>
        valueBytes <= TreePage.MaxInlineBytes ? 0 : (valueBytes + ChainedBytes - 1) / ChainedBytes;

    /// <summary>Writes a long value to overflow pages, each of which begins with the number of the next.</summary>
    private uint WriteChain(ReadOnlySpan<byte> value)
    {
        uint next = 0;
        for (int i = ChainPages(value.Length) - 1; i >= 0; i--)
        {
            uint page = pages.Allocate();
            Span<byte> content = pages.Modify(page);
            BinaryPrimitives.WriteUInt32LittleEndian(content, next);
            ReadOnlySpan<byte> rest = value[(i * ChainedBytes)..];
            rest[..Math.Min(ChainedBytes, rest.Length)].CopyTo(content[TreePage.PointerBytes..]);
            next = page;
        }
        return next;
    }

    private Span<byte> ReadChain(uint page, int length)
    {
        for (int at = 0; at < length; at += ChainedBytes)
        {
            ReadOnlySpan<byte> content = pages.Read(page);
            content.Slice(TreePage.PointerBytes, Math.Min(ChainedBytes, length - at)).CopyTo(_chained.AsSpan(at));
            page = BinaryPrimitives.ReadUInt32LittleEndian(content);
        }
        return _chained.AsSpan(0, length);
    }

    private void FreeChain(uint page, int length)
    {
        for (int at = 0; at < length; at += ChainedBytes)
        {
            uint next = BinaryPrimitives.ReadUInt32LittleEndian(pages.Read(page));
            pages.Free(page);
            page = next;
        }
    }
}
