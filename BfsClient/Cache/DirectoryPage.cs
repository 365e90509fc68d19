using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>Entries of a directory that follow each other.</summary>
internal sealed class DirectoryPage
{
    private const int HeadBytes = sizeof(ulong) + FileAttributes.WireBytes + sizeof(ushort);

    private readonly List<Entry> _entries = [];
    private int _bytes;
    private int _next;

    /// <param name="Next">The cookie of what comes after it.</param>
    public readonly record struct Entry(ulong Next, FileAttributes Attributes, byte[] Name);

    public IReadOnlyList<Entry> Entries => _entries;

    /// <summary>Where the entry is that comes next.</summary>
    public ulong Cookie { get; private set; }

    /// <summary>When it was asked for.</summary>
    public CacheStamp Stamp { get; private set; }

    /// <summary>It is the beginning of the listing, was fetched before that was asked for, and serves once.</summary>
    public bool IsPrefetched { get; set; }

    public bool IsAtEnd => _next == _entries.Count;

    /// <summary>Entries from a cookie on follow.</summary>
    public void Begin(ulong cookie, in CacheStamp stamp)
    {
        _entries.Clear();
        (_bytes, _next, Cookie, Stamp, IsPrefetched) = (0, 0, cookie, stamp, false);
    }

    /// <param name="maxBytes">What replicas may take for the entries.</param>
    /// <returns>Whether there was room.</returns>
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

    /// <summary>Nothing comes after the last entry.</summary>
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
