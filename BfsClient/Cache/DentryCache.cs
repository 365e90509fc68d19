using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>
/// Names in a directory, in the order in which replicas list them. They are kept in parts, so that one more takes as
/// long in a large directory as in a small one.
/// </summary>
internal sealed class DentryCache
{
    /// <summary>Beyond so many, all are forgotten: larger directories are not known whole.</summary>
    public const int MaxEntries = 1 << 19;

    /// <summary>Larger directories are not listed at once for the sake of a few names.</summary>
    public const int MaxListedAtOnce = 4096;

    /// <summary>Of those a part is asked for with every so many names.</summary>
    public const int MissesPerPage = 4;

    /// <summary>After so many questions for single names it is worth asking for all.</summary>
    public const int MissesBeforeListing = 1;

    /// <summary>So few are listed as soon as one is looked up: that takes no longer.</summary>
    public const int SmallDirectory = 64;

    private const int MaxPerChunk = 512;

    /// <summary>None is empty.</summary>
    private readonly List<List<Entry>> _chunks = [];
    private ulong _lastOpened;
    private int _openedInOrder;

    /// <summary>Cookie of the name, as in a listing, less one.</summary>
    public readonly record struct Entry(ulong Key, byte[] Name, FileHandle Handle);

    public int Count { get; private set; }

    /// <summary>All names with keys below this one are here.</summary>
    public ulong CompleteBelow { get; set; }

    public bool IsComplete => CompleteBelow >= FileLimits.EndCookie;

    /// <summary>Questions for single names since some are known.</summary>
    public int Misses { get; set; }

    /// <summary>False once the replicas refused.</summary>
    public bool MayBeListed { get; set; } = true;

    /// <summary>What <c>..</c> stands for, if that is known.</summary>
    public FileHandle Parent { get; set; }

    /// <summary>Directories in this one that were asked for, as programs went there.</summary>
    public int Entered { get; set; }

    /// <summary>The same, but before anybody went there; and up to where they were looked for.</summary>
    public int Prefetched { get; set; }
    public ulong PrefetchCursor { get; set; }

    /// <summary>They were asked for before anybody went here, and nobody has listed them since.</summary>
    public bool WasPrefetched { get; set; }

    /// <summary>A file was opened that has this place.</summary>
    /// <returns>How many were opened lately in the order of the listing, but for a few between them.</returns>
    public int NoteOpened(ulong key)
    {
        const int maxSkipped = 8;
        if (key != _lastOpened)
        {
            bool isNext = From(_lastOpened + 1).Take(maxSkipped + 1).Any(entry => entry.Key == key);
            (_openedInOrder, _lastOpened) = (isNext ? _openedInOrder + 1 : 0, key);
        }
        return _openedInOrder;
    }

    /// <param name="handle">What the name stands for; nothing if there is no such name.</param>
    /// <returns>Whether that is known.</returns>
    public bool TryFind(ReadOnlySpan<byte> name, out FileHandle handle)
    {
        ulong key = NameHash.KeyOf(name);
        bool found = Find(key, name, out int chunk, out int at);
        handle = found ? _chunks[chunk][at].Handle : default;
        return found || key < CompleteBelow;
    }

    /// <param name="name">A name in the directory, or one that is not there.</param>
    /// <param name="handle">What it stands for; nothing if there is no such name.</param>
    public void Set(byte[] name, FileHandle handle)
    {
        ulong key = NameHash.KeyOf(name);
        bool found = Find(key, name, out int chunk, out int at);
        if (handle == default && key < CompleteBelow)
        {
            // Where all names are known, what is not here is not there.
            if (found)
            {
                Remove(chunk, at);
            }
        }
        else if (found)
        {
            _chunks[chunk][at] = _chunks[chunk][at] with { Handle = handle };
        }
        else if (Count < MaxEntries)
        {
            Insert(chunk, at, new Entry(key, name, handle));
        }
        else
        {
            _chunks.Clear();
            (Count, CompleteBelow) = (0, 0);
        }
    }

    /// <summary>The entries whose keys are at least this one.</summary>
    public IEnumerable<Entry> From(ulong key)
    {
        _ = Find(key, [], out int chunk, out int at);
        for (; chunk < _chunks.Count; chunk++, at = 0)
        {
            for (; at < _chunks[chunk].Count; at++)
            {
                yield return _chunks[chunk][at];
            }
        }
    }

    private void Insert(int chunk, int at, Entry entry)
    {
        Count++;
        if (chunk == _chunks.Count)
        {
            // Behind all others.
            if (chunk == 0 || _chunks[^1].Count == MaxPerChunk)
            {
                _chunks.Add([entry]);
            }
            else
            {
                _chunks[^1].Add(entry);
            }
            return;
        }
        List<Entry> entries = _chunks[chunk];
        entries.Insert(at, entry);
        if (entries.Count > MaxPerChunk)
        {
            _chunks.Insert(chunk + 1, entries[(MaxPerChunk / 2)..]);
            entries.RemoveRange(MaxPerChunk / 2, entries.Count - (MaxPerChunk / 2));
        }
    }

    private void Remove(int chunk, int at)
    {
        Count--;
        _chunks[chunk].RemoveAt(at);
        if (_chunks[chunk].Count == 0)
        {
            _chunks.RemoveAt(chunk);
        }
    }

    /// <summary>
    /// Where a name is, or would be: the first place that has it or something behind it. Names with the same key are in
    /// the order of their bytes.
    /// </summary>
    private bool Find(ulong key, ReadOnlySpan<byte> name, out int chunk, out int at)
    {
        (chunk, at) = (0, 0);
        for (int end = _chunks.Count; chunk < end;)
        {
            int middle = (chunk + end) / 2;
            (chunk, end) = Compare(_chunks[middle][^1], key, name) < 0 ? (middle + 1, end) : (chunk, middle);
        }
        if (chunk == _chunks.Count)
        {
            return false;
        }
        List<Entry> entries = _chunks[chunk];
        for (int end = entries.Count; at < end;)
        {
            int middle = (at + end) / 2;
            (at, end) = Compare(entries[middle], key, name) < 0 ? (middle + 1, end) : (at, middle);
        }
        return Compare(entries[at], key, name) == 0;
    }

    private static int Compare(in Entry entry, ulong key, ReadOnlySpan<byte> name) =>
        entry.Key != key ? entry.Key.CompareTo(key) : entry.Name.AsSpan().SequenceCompareTo(name);
}
