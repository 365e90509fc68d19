using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>Consecutive entries of a directory.</summary>
internal sealed class DirectoryPage
{
    private const int HeadBytes = sizeof(ulong) + FileAttributes.WireBytes + sizeof(ushort);

    private readonly List<Entry> _entries = [];
    private int _bytes;
    private int _next;

    /// <param name="Next">The cookie of the following entry.</param>
    public readonly record struct Entry(ulong Next, FileAttributes Attributes, byte[] Name);

    public IReadOnlyList<Entry> Entries => _entries;

    /// <summary>The cookie of the next entry.</summary>
    public ulong Cookie { get; private set; }

    /// <summary>The stamp of its request.</summary>
    public CacheStamp Stamp { get; private set; }

    /// <summary>It is the first page, was fetched before the program read it, and is served once.</summary>
    public bool IsPrefetched { get; set; }

    public bool IsAtEnd => _next == _entries.Count;

    public void Begin(ulong cookie, in CacheStamp stamp)
    {
        _entries.Clear();
        (_bytes, _next, Cookie, Stamp, IsPrefetched) = (0, 0, cookie, stamp, false);
    }

    /// <param name="maxBytes">The size limit of the entries, as the replicas encode them.</param>
    /// <returns>Whether the entry fits.</returns>
    public bool TryAdd(in Entry entry, int maxBytes)
    {
        int bytes = HeadBytes + entry.Name.Length;
        if (_bytes + bytes > maxBytes)
        {
            return false;
        }
        _bytes += bytes;
        _entries.Add(entry);
        return true;
    }

    /// <summary>Marks the last entry as the end of the directory.</summary>
    public void EndDirectory()
    {
        if (_entries.Count > 0)
        {
            _entries[^1] = _entries[^1] with { Next = FileLimits.EndCookie };
        }
    }

    public bool TryPeek(out Entry entry)
    {
        entry = IsAtEnd ? default : _entries[_next];
        return !IsAtEnd;
    }

    public void Step() => Cookie = _entries[_next++].Next;
}
