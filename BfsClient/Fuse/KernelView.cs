using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

/// <summary>
/// What the kernel has of each inode, for close-to-open: an open file must not be served from attributes or pages that
/// the replicas have since outdated. A reply that was sent shows nothing: the thread that it is for may be suspended
/// before it acts on it, while another opens the file; and the kernel ignores attributes that it asked for before it
/// took others. So this says what is sure. Bounded; what is forgotten counts as outdated.
/// </summary>
internal sealed class KernelView
{
    /// <summary>Beyond so many nodes, at some 100 bytes each, the older half is forgotten.</summary>
    public const int MaxNodes = 1 << 18;

    private readonly Dictionary<ulong, Entry> _entries = new(HandleComparer.Instance);

    // Whether the kernel has nothing of the nodes that are not here.
    private bool _isComplete = true;

    // Grows with all that the kernel is told.
    private long _now;

    /// <summary>By which owners, modes and ACLs it checks calls.</summary>
    public KernelRights Rights { get; } = new();

    /// <summary>The kernel gets these attributes.</summary>
    /// <param name="lookups">How many more times it has to forget the node.</param>
    public void NoteSent(in FileAttributes attributes, ulong lookups = 0)
    {
        ulong node = attributes.Handle.Packed;
        long ctime = attributes.CtimeNanos;
        if (!_entries.TryGetValue(node, out Entry entry))
        {
            entry.Attributes = _isComplete ? ctime : 0;
            entry.Size = KernelSize.First(attributes.SizeBytes, isSure: _isComplete);
        }
        Rights.NoteSent(attributes, lookups);
        // Older ones that are on their way as well may be the ones that it takes.
        Store(node, entry with
        {
            Sent = ctime,
            Attributes = ctime < entry.Attributes ? 0 : entry.Attributes,
            Pages = ctime < entry.Sent ? 0 : entry.Pages,
            Size = entry.Size.Offered(attributes.SizeBytes),
            Lookups = entry.Lookups + lookups,
        });
    }

    /// <summary>A file is opened and these are its attributes now.</summary>
    /// <param name="attributesHold">Whether the kernel's attributes, if it still has any, are these. If not, it is to
    /// drop them at once.</param>
    /// <returns>Whether pages that the kernel has cached are the file's content.</returns>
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

    /// <summary>The kernel has dropped attributes and pages of the file since it became this version.</summary>
    public void Invalidated(in FileAttributes attributes)
    {
        (ulong node, long ctime) = (attributes.Handle.Packed, attributes.CtimeNanos);
        Store(node, EntryOf(node) with { Sent = ctime, Attributes = ctime, Pages = ctime });
    }

    public KernelSize SizeOf(ulong node) => EntryOf(node).Size;

    public void SetSize(ulong node, KernelSize size)
    {
        if (_entries.TryGetValue(node, out Entry entry))
        {
            _entries[node] = entry with { Size = size };
        }
    }

    /// <inheritdoc cref="KernelSize.Offered"/>
    public void SizeOffered(ulong node, ulong size) => SetSize(node, SizeOf(node).Offered(size));

    /// <inheritdoc cref="KernelSize.Raised"/>
    public void SizeRaised(ulong node, ulong size) => SetSize(node, SizeOf(node).Raised(size));

    /// <summary>
    /// A file whose opening said that pages do not hold is read: so its opening has returned, and before that the
    /// kernel dropped the pages.
    /// </summary>
    /// <param name="attributes">Those of the opening.</param>
    public void PagesDropped(in FileAttributes attributes)
    {
        if (_entries.TryGetValue(attributes.Handle.Packed, out Entry entry))
        {
            _entries[attributes.Handle.Packed] = entry with { Pages = Math.Max(entry.Pages, attributes.CtimeNanos) };
        }
    }

    /// <summary>
    /// Whether the kernel may have pages of the file: it read it, and nothing was heard of a change since. They may be
    /// outdated all the same.
    /// </summary>
    public bool MayHavePages(ulong node) =>
        _entries.TryGetValue(node, out Entry entry) && entry.Pages != 0 && entry.Pages == entry.Sent;

    /// <summary>The file was written to here, so that the next open finds another change time.</summary>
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

    /// <param name="lookups">How many of those that it was told are forgotten; with the last, the kernel has nothing of
    /// the node.</param>
    /// <returns>Whether that is sure to have been the last.</returns>
    public bool Forget(ulong node, ulong lookups)
    {
        Rights.Forget(node, lookups);
        if (!_entries.TryGetValue(node, out Entry entry))
        {
            return false;
        }
        if (entry.Lookups > lookups)
        {
            _entries[node] = entry with { Lookups = entry.Lookups - lookups };
            return false;
        }
        _entries.Remove(node);
        return _isComplete;
    }

    private Entry EntryOf(ulong node) => _entries.TryGetValue(node, out Entry entry)
        ? entry : new Entry { Size = KernelSize.First(0, isSure: false) };

    private void Store(ulong node, Entry entry)
    {
        if (_entries.Count >= MaxNodes && !_entries.ContainsKey(node))
        {
            // Calls that are under way are about the others.
            foreach ((ulong old, Entry known) in _entries)
            {
                if (known.LastUsed < _now - (MaxNodes / 2))
                {
                    _entries.Remove(old);
                }
            }
            _isComplete = false;
        }
        _entries[node] = entry with { LastUsed = _now++ };
    }

    /// <param name="Sent">Change time in the attributes last given to the kernel.</param>
    /// <param name="Attributes">The kernel's attributes, if it has any that count, are of this change time or a later
    /// one; 0: not known.</param>
    /// <param name="Pages">The same of the pages that it has cached.</param>
    /// <param name="Size">Bounds of the size that it has cached.</param>
    /// <param name="Lookups">How many times it has to forget the node.</param>
    /// <param name="LastUsed"><see cref="_now"/> when it was last told of the node.</param>
    private record struct Entry(long Sent, long Attributes, long Pages, KernelSize Size, ulong Lookups, long LastUsed);
}
