namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>A list that may be longer than memory.</summary>
internal sealed class LargeList<T>(Workspace workspace) where T : unmanaged
{
    private readonly LargeArray<T> _items = new(workspace);

    public long Count { get; private set; }

    public ref T this[long index] => ref _items.Change(index);

    public IEnumerable<T> Items
    {
        get
        {
            for (long index = 0; index < Count; index++)
            {
                yield return _items[index];
            }
        }
    }

    public void Add(T item) => _items[Count++] = item;

    /// <summary>Keeps the first so many items.</summary>
    public void Truncate(long count) => Count = count;

    /// <summary>Sorts the items from an index on: a heapsort, in place, unless they are in order already.</summary>
    public void Sort(long first, Comparison<T> compare)
    {
        long count = Count - first, ordered = 1;
        while (ordered < count && compare(this[first + ordered - 1], this[first + ordered]) <= 0)
        {
            ordered++;
        }
        if (ordered >= count)
        {
            return;
        }
        for (long top = (count / 2) - 1; top >= 0; top--)
        {
            SiftDown(first, top, count, compare);
        }
        for (long end = count - 1; end > 0; end--)
        {
            (this[first], this[first + end]) = (this[first + end], this[first]);
            SiftDown(first, 0, end, compare);
        }
    }

    private void SiftDown(long first, long at, long count, Comparison<T> compare)
    {
        T item = this[first + at];
        for (long child = (2 * at) + 1; child < count; child = (2 * at) + 1)
        {
            if (child + 1 < count && compare(this[first + child], this[first + child + 1]) < 0)
            {
                child++;
            }
            if (compare(item, this[first + child]) >= 0)
            {
                break;
            }
            this[first + at] = this[first + child];
            at = child;
        }
        this[first + at] = item;
    }
}
