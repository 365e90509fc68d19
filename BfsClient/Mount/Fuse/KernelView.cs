using BfsClient.Mount.Rpc;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Tracks what the kernel has cached of each inode, for close-to-open: an open file must not be served from stale
/// attributes or pages. It records only what is certain, and a sent reply is not: its thread may be suspended before it
/// applies the reply, and the kernel ignores attributes that it requested before it applied others. The table is
/// bounded; a node without an entry counts as stale.
/// </summary>
/// <param name="maxNodes">Beyond this many nodes, of some 100 bytes each, the older half is evicted.</param>
internal sealed class KernelView(int maxNodes = KernelView.DefaultMaxNodes)
{
    public const int DefaultMaxNodes = 1 << 18;

    private const uint SeveralThreads = uint.MaxValue;

    private readonly Dictionary<ulong, Entry> _entries = new(HandleComparer.Instance);

    // A logical clock for eviction.
    private long _now;

    /// <summary>The owners, modes and ACLs by which the kernel checks calls.</summary>
    public KernelRights Rights { get; } = new();

    /// <summary>The kernel is sent these attributes.</summary>
    /// <param name="lookups">The increase of its lookup count.</param>
    public void NoteSent(in FileAttributes attributes, ulong lookups = 0)
    {
        ulong node = attributes.Handle.Packed;
        long ctime = attributes.CtimeNanos;
        if (!_entries.TryGetValue(node, out Entry entry))
        {
            bool isNew = !Rights.Contains(node);
            entry.Attributes = isNew ? ctime : 0;
            entry.Size = KernelSize.First(attributes.SizeBytes, isExact: isNew);
        }
        Rights.NoteSent(attributes, lookups);
        // The kernel may apply an older reply that is also in flight.
        Store(node, entry with
        {
            Sent = ctime,
            Attributes = ctime < entry.Attributes ? 0 : entry.Attributes,
            Pages = ctime < entry.Sent ? 0 : entry.Pages,
            Size = entry.Size.Offered(attributes.SizeBytes),
        });
    }

    /// <summary>A file is opened with these current attributes.</summary>
    /// <param name="attributesHold">
    /// Whether the kernel's attributes, if it has any, are these. If not, they must be invalidated at once.
    /// </param>
    /// <returns>Whether the kernel's cached pages are current.</returns>
    public bool Opened(in FileAttributes attributes, out bool attributesHold)
    {
        ulong node = attributes.Handle.Packed;
        long ctime = attributes.CtimeNanos;
        Entry entry = EntryOf(node);
        if (ctime < entry.Sent)
        {
            // A power failure may have undone a change that the kernel has seen.
            (entry.Attributes, entry.Pages) = (0, 0);
        }
        attributesHold = entry.Attributes == ctime;
        Store(node, entry with { Sent = ctime, Attributes = ctime });
        return entry.Pages == ctime;
    }

    /// <summary>Whether the kernel has no attributes or pages of the file but those of this version.</summary>
    public bool IsCurrent(in FileAttributes attributes) =>
        _entries.TryGetValue(attributes.Handle.Packed, out Entry entry) && entry.Sent == attributes.CtimeNanos
            && entry.Attributes == entry.Sent && entry.Pages == entry.Sent;

    /// <summary>The kernel has invalidated the file's attributes and pages since it became this version.</summary>
    public void Invalidated(in FileAttributes attributes)
    {
        (ulong node, long ctime) = (attributes.Handle.Packed, attributes.CtimeNanos);
        Store(node, EntryOf(node) with { Sent = ctime, Attributes = ctime, Pages = ctime });
    }

    public bool Knows(ulong node) => _entries.ContainsKey(node);

    public KernelSize SizeOf(ulong node) => EntryOf(node).Size;

    public void SetSize(ulong node, KernelSize size)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            _entries[node] = entry with { Size = size };
        }
    }

    public void SizeOffered(ulong node, ulong size) => SetSize(node, SizeOf(node).Offered(size));

    public void SizeRaised(ulong node, ulong size) => SetSize(node, SizeOf(node).Raised(size));

    /// <summary>
    /// Records that the kernel has invalidated a file's pages, because an open without FOPEN_KEEP_CACHE has returned.
    /// </summary>
    /// <param name="attributes">Those of the open.</param>
    public void PagesDropped(in FileAttributes attributes)
    {
        if (_entries.TryGetValue(attributes.Handle.Packed, out Entry entry))
        {
            _entries[attributes.Handle.Packed] = entry with { Pages = Math.Max(entry.Pages, attributes.CtimeNanos) };
        }
    }

    /// <summary>
    /// Whether the kernel may have pages of the file: it has read it, and no change is known since. They may still be
    /// stale.
    /// </summary>
    public bool MayHavePages(ulong node) =>
        _entries.TryGetValue(node, out Entry entry) && entry.Pages != 0 && entry.Pages == entry.Sent;

    /// <summary>The kernel asks for pages of the file.</summary>
    /// <param name="thread">0 if it is unknown.</param>
    public void NoteFilled(ulong node, uint thread)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            bool isAlone = thread != 0 && (entry.Filler == 0 || entry.Filler == thread);
            _entries[node] = entry with { IsFilled = true, Filler = isAlone ? thread : SeveralThreads };
        }
    }

    /// <summary>
    /// A write through the pages has its result. The kernel unlocks a page before it sends its write, so another thread
    /// may have dropped that page meanwhile, and read the old content again.
    /// </summary>
    public void NotePageWrite(ulong node, uint thread)
    {
        if (_entries.TryGetValue(node, out Entry entry) && entry.Filler != 0)
        {
            _entries[node] = entry with { Filler = 0, MayLackWrite = entry.MayLackWrite || entry.Filler != thread };
        }
    }

    /// <summary>Whether a page may lack a write (see <see cref="NotePageWrite"/>). Clears that flag.</summary>
    public bool TakeMayLackWrite(ulong node)
    {
        if (!_entries.TryGetValue(node, out Entry entry) || !entry.MayLackWrite)
        {
            return false;
        }
        _entries[node] = entry with { MayLackWrite = false };
        return true;
    }

    /// <summary>Whether the kernel may have asked for pages of the file since the last call of this method.</summary>
    public bool TakeFilled(ulong node)
    {
        if (!_entries.TryGetValue(node, out Entry entry))
        {
            return true;
        }
        _entries[node] = entry with { IsFilled = false };
        return entry.IsFilled;
    }

    /// <summary>The file was written through this mount, so its pages no longer match a known change time.</summary>
    public void Written(ulong node)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            _entries[node] = entry with { Pages = 0 };
        }
    }

    /// <summary>No attributes or pages that the kernel has are current any more.</summary>
    public void InvalidateAll()
    {
        foreach (ulong node in _entries.Keys.ToArray())
        {
            _entries[node] = _entries[node] with { Attributes = 0, Pages = 0 };
        }
    }

    /// <param name="lookups">The decrease of the lookup count; at zero the kernel has evicted the node.</param>
    /// <returns>Whether it has reached zero.</returns>
    public bool Forget(ulong node, ulong lookups)
    {
        Rights.Forget(node, lookups);
        if (Rights.Contains(node))
        {
            return false;
        }
        _entries.Remove(node);
        return true;
    }

    private Entry EntryOf(ulong node) => _entries.TryGetValue(node, out Entry entry)
        ? entry : new Entry { Size = KernelSize.First(0, isExact: false) };

    private void Store(ulong node, Entry entry)
    {
        if (_entries.Count >= maxNodes && !_entries.ContainsKey(node))
        {
            // Evict the older half. The nodes of calls in flight are in the newer half.
            foreach ((ulong old, Entry known) in _entries)
            {
                if (known.LastUsed < _now - (maxNodes / 2))
                {
                    _entries.Remove(old);
                }
            }
        }
        _entries[node] = entry with { LastUsed = _now++ };
    }

    /// <param name="Sent">The change time in the attributes last sent to the kernel.</param>
    /// <param name="Attributes">
    /// The kernel's valid attributes, if any, have at least this change time; 0 if unknown.
    /// </param>
    /// <param name="Pages">The same for its cached pages.</param>
    /// <param name="Size">Bounds of its cached size.</param>
    /// <param name="LastUsed"><see cref="_now"/> at the last update.</param>
    /// <param name="IsFilled">See <see cref="TakeFilled"/>.</param>
    /// <param name="Filler">The thread that has asked for pages since the last write through them; 0 if none.</param>
    /// <param name="MayLackWrite">See <see cref="TakeMayLackWrite"/>.</param>
    private record struct Entry(long Sent, long Attributes, long Pages, KernelSize Size, long LastUsed, bool IsFilled,
        uint Filler, bool MayLackWrite);
}
