using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// The undo record of a checkpoint: the old content of the pages that were modified before the next checkpoint, and the
/// old digests of the partitions above them. A checkpoint's logical copy of the tree (§5.3.1) is this record, then
/// those of later checkpoints, then the current state.
/// </summary>
internal sealed unsafe class CheckpointCopies(int levels)
{
    // Parallel lists of page index and copy: null for a page of zeros, Image if the image on disk has the content. In
    // order of modification during the epoch, sorted by page at the next checkpoint.
    private const nint Image = 1;

    private readonly List<long> _pages = new(64);
    private readonly List<nint> _copies = new(64);
    private DigestLog[] _digests = [.. Enumerable.Range(0, levels).Select(_ => new DigestLog())];

    public SeqNum Number { get; set; }

    /// <summary>How many pages were modified since this checkpoint and before the next.</summary>
    public int Count => _pages.Count;

    public long PageIndex(int slot) => _pages[slot];

    /// <summary>The content at this checkpoint of the page in that slot; null: all zeros.</summary>
    public byte* Copy(int slot) => (byte*)_copies[slot];

    /// <summary>There is no copy: the image on disk still has the content.</summary>
    public bool IsInImage(int slot) => _copies[slot] == Image;

    /// <summary>Gives a page that was in the image a copy of its own.</summary>
    public void SetCopy(int slot, byte* copy) => _copies[slot] = (nint)copy;

    /// <summary>The digests that the next checkpoint replaced at a level, ascending by index.</summary>
    public DigestLog DigestsAt(int level) => _digests[level];

    /// <summary>The tree has got a new root, which had the old root's digest at this checkpoint.</summary>
    public void AddLevel()
    {
        var root = new DigestLog();
        if (_digests[0].TryFind(0, out Digest digest))
        {
            root.Add(0, digest);
        }
        _digests = [root, .. _digests];
    }

    /// <summary>Records a page; returns its slot.</summary>
    public int Add(long page, byte* copy)
    {
        _pages.Add(page);
        _copies.Add((nint)copy);
        return Count - 1;
    }

    /// <summary>Records a page whose content the image on disk has; returns its slot.</summary>
    public int AddInImage(long page) => Add(page, (byte*)Image);

    /// <summary>Sorts by page, for <see cref="Find"/> and for updating each ancestor once.</summary>
    public void Sort() => CollectionsMarshal.AsSpan(_pages).Sort(CollectionsMarshal.AsSpan(_copies));

    /// <summary>The slot of a page after <see cref="Sort"/>; negative when the page was not modified.</summary>
    public int Find(long page) => _pages.BinarySearch(page);

    /// <summary>Empties the record, and returns its buffers to the pool.</summary>
    public void Release(PageBuffers buffers)
    {
        foreach (nint copy in _copies)
        {
            if (copy is not 0 and not Image)
            {
                buffers.Return((byte*)copy);
            }
        }
        _pages.Clear();
        _copies.Clear();
        foreach (DigestLog log in _digests)
        {
            log.Clear();
        }
    }
}

/// <summary>Digests of one level that were replaced, ascending by index.</summary>
internal sealed class DigestLog
{
    private readonly List<long> _indexes = new(16);
    private readonly List<Digest> _values = new(16);

    public int Count => _indexes.Count;

    public long Index(int slot) => _indexes[slot];

    public Digest Value(int slot) => _values[slot];

    public void Add(long index, Digest value)
    {
        BfsAssert.That(Count == 0 || _indexes[Count - 1] < index);
        _indexes.Add(index);
        _values.Add(value);
    }

    public bool TryFind(long index, out Digest value)
    {
        int slot = _indexes.BinarySearch(index);
        value = slot >= 0 ? _values[slot] : default;
        return slot >= 0;
    }

    public void Clear()
    {
        _indexes.Clear();
        _values.Clear();
    }
}
