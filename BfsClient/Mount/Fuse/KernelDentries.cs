using System.Diagnostics.CodeAnalysis;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Tracks the dentries that the kernel may have cached, in order to check those that lead to a node. A dentry is valid
/// while the lease on its directory holds; otherwise it is looked up again. An entry stays until it expires, even if
/// the kernel has replaced it, because a thread may have walked through it before that.
/// </summary>
/// <param name="entryMicros">The TTL of the kernel's dentries.</param>
/// <param name="maxEntries">Each takes about 200 bytes. After an overflow, no path is trusted until the kernel's
/// dentries have expired.</param>
internal sealed class KernelDentries(FileOperations files, long entryMicros, int maxEntries)
{
    public const int DefaultMaxEntries = 1 << 19;

    /// <summary>Seconds for a thread to get from a cached dentry to its request.</summary>
    private const int SlackTicks = 3;

    /// <summary>
    /// With more dentries above a node, or more to look up, it is cheaper to let the kernel walk again.
    /// </summary>
    private const int MaxVisited = 256;
    private const int MaxUnverified = 32;

    private readonly long _lifeTicks = SlackTicks + ((entryMicros + 999_999) / 1_000_000);

    // The newest dentry of each node: the head of a linked list of its dentries.
    private readonly Dictionary<ulong, Entry> _byNode = new(HandleComparer.Instance);

    // The newest entry of each place, by a hash of directory and name.
    private readonly Dictionary<ulong, Entry> _byPlace = new(HandleComparer.Instance);
    private readonly Stack<ulong> _toVisit = new();
    private int _count;
    private long _now;
    private long _visit;
    private long _incompleteUntil;

    /// <summary>A name in a directory.</summary>
    /// <param name="Stamp">The directory's lease stamp before the name was read or created.</param>
    public readonly record struct Place(FileHandle Parent, byte[] Name, long Stamp)
    {
        public ulong Key => KeyOf(Parent, Name);

        public static ulong KeyOf(FileHandle parent, ReadOnlySpan<byte> name) => NameHash.KeyOf(name) + parent.Packed;
    }

    public bool IsEmpty => _count == 0 && _now >= _incompleteUntil;

    /// <summary>Listings could fill the table within one TTL, so the last quarter is reserved for lookups.</summary>
    public bool HasRoomForListing => _count < maxEntries - (maxEntries / 4);

    /// <summary>The kernel is sent a dentry.</summary>
    /// <param name="isCached">If not, the entry only links the node to the cached dentries above it.</param>
    public void NoteSent(Place place, FileHandle node, bool isCached)
    {
        long stamp = files.Cache.LeaseHolds(place.Parent, place.Stamp)
            ? place.Stamp : files.Cache.LeaseStampOf(place.Parent, place.Name, node);
        Entry? before = At(place);
        Add(place with { Stamp = stamp }, node, isCached);
        if (IsLive(before) && before.Node != node)
        {
            At(place)?.AmbiguousUntil = before.Expires;
        }
    }

    /// <summary>Whether the kernel has had no other node under this name lately.</summary>
    public bool IsUnambiguous(FileHandle parent, byte[] name, FileHandle node) =>
        At(new Place(parent, name, Stamp: 0)) is var entry && IsLive(entry) && entry.Node == node
            && _now >= Math.Max(entry.AmbiguousUntil, _incompleteUntil);

    /// <summary>The node that the kernel was last sent for a name, unless hashes collide; zero if unknown.</summary>
    public FileHandle NodeAt(FileHandle parent, ReadOnlySpan<byte> name) =>
        _byPlace.GetValueOrDefault(Place.KeyOf(parent, name))?.Node ?? default;

    /// <summary>The kernel moves its dentry along with a rename, even a stale one.</summary>
    public void Renamed(Place from, Place to, bool exchanges)
    {
        (Entry? moved, Entry? other) = (Take(from), exchanges ? Take(to) : null);
        Put(moved, to);
        Put(other, from);

        void Put(Entry? entry, Place place)
        {
            if (entry is not null)
            {
                Add(IsLeased(entry) ? place : place with { Stamp = CacheStamp.NoLease }, entry.Node,
                    isCached: _now < entry.CachedUntil);
            }
        }
    }

    /// <summary>No path is trusted until the dentries that the kernel has now have expired.</summary>
    public void Distrust() => _incompleteUntil = _now + _lifeTicks;

    /// <summary>FORGET: the kernel has evicted the node, and so all its dentries.</summary>
    public void Forget(ulong node)
    {
        while (_byNode.TryGetValue(node, out Entry? entry))
        {
            Remove(entry);
        }
    }

    /// <summary>A second has passed.</summary>
    public void Tick()
    {
        _now++;
        // Sweep once per lifetime, or at every tick while the table is filling, to make room for listings.
        if (_now % _lifeTicks != 0 && _count < maxEntries / 4)
        {
            return;
        }
        List<Entry> expired = [];
        foreach (Entry newest in _byNode.Values)
        {
            for (Entry? entry = newest; entry is not null; entry = entry.Older)
            {
                if (_now >= entry.Expires)
                {
                    expired.Add(entry);
                }
            }
        }
        expired.ForEach(Remove);
    }

    /// <summary>ESTALE if a cached dentry of the node, or of an ancestor, is stale.</summary>
    public ValueTask<Errno> CheckAsync(in Caller caller, FileHandle node)
    {
        if (entryMicros == 0 || _now < _incompleteUntil)
        {
            return new(entryMicros == 0 ? Errno.Ok : Errno.ESTALE);
        }
        List<Entry>? unverified = null;
        int visited = 0;
        _visit++;
        _toVisit.Clear();
        _toVisit.Push(node.Packed);
        while (_toVisit.TryPop(out ulong next))
        {
            for (Entry? entry = Newest(next); IsLive(entry) && entry.Visit != _visit; entry = entry.Older)
            {
                entry.Visit = _visit;
                _toVisit.Push(entry.Place.Parent.Packed);
                if (_now < entry.CachedUntil && !IsLeased(entry))
                {
                    (unverified ??= []).Add(entry);
                }
                if (++visited > MaxVisited || unverified?.Count > MaxUnverified)
                {
                    return new(Errno.ESTALE);
                }
            }
        }
        return unverified is null ? new(Errno.Ok) : CheckAllAsync(caller, unverified);
    }

    /// <summary>
    /// Finds the directory that now has the path at which the kernel last found this one. ESTALE if that path has a
    /// symbolic link.
    /// </summary>
    public async ValueTask<Outcome<FileHandle>> ResolveAgainAsync(Caller caller, FileHandle directory)
    {
        Stack<Entry> path = new();
        FileHandle now = directory;
        while (path.Count < MaxVisited && Newest(now.Packed) is var entry && IsLive(entry))
        {
            path.Push(entry);
            now = entry.Place.Parent;
        }
        foreach (Entry entry in path)
        {
            if (now == entry.Place.Parent && IsLeased(entry))
            {
                now = entry.Node;
                continue;
            }
            Outcome<FileAttributes> found = await files.LookupAsync(caller, now, entry.Place.Name);
            uint type = found.Value.Mode & ModeBits.TypeMask;
            if (found.Failed || type != ModeBits.Directory)
            {
                return type == ModeBits.Symlink ? Errno.ESTALE : Errno.ENOENT;
            }
            now = found.Value.Handle;
        }
        return now;
    }

    /// <summary>All lookups are in flight together.</summary>
    private async ValueTask<Errno> CheckAllAsync(Caller caller, List<Entry> entries)
    {
        Errno status = Errno.Ok;
        foreach (Task<Errno> check in entries.ConvertAll(entry => CheckAsync(caller, entry)))
        {
            Errno result = await check;
            if (status == Errno.Ok)
            {
                status = result;
            }
        }
        return status;
    }

    private async Task<Errno> CheckAsync(Caller caller, Entry entry)
    {
        Place place = entry.Place;
        long stamp = files.Cache.LeaseStampOf(place.Parent);
        Outcome<FileAttributes> found = await files.LookupAsync(caller, place.Parent, place.Name);
        if (found.Failed || found.Value.Handle != entry.Node)
        {
            // A caller that may not search the directory did not come through it.
            return found.Error switch
            {
                Errno.EACCES => Errno.Ok,
                Errno.Ok or Errno.ENOENT => Errno.ESTALE,
                _ => found.Error,
            };
        }
        stamp = Math.Max(stamp, files.Cache.LeaseStampOf(place.Parent, place.Name, entry.Node));
        entry.Place = place with { Stamp = stamp };
        return Errno.Ok;
    }

    private Entry? At(Place place) =>
        _byPlace.TryGetValue(place.Key, out Entry? entry) && entry.IsAt(place) ? entry : null;

    private Entry? Newest(ulong node) => _byNode.GetValueOrDefault(node);

    /// <summary>
    /// A node's dentries are ordered by expiry, so a walk of its list can stop at the first that is not live.
    /// </summary>
    private bool IsLive([NotNullWhen(true)] Entry? entry) => _now < entry?.Expires;

    private bool IsLeased(Entry entry) => files.Cache.LeaseHolds(entry.Place.Parent, entry.Place.Stamp);

    private void Add(Place place, FileHandle node, bool isCached)
    {
        ulong key = place.Key;
        if (_byPlace.TryGetValue(key, out Entry? entry) && entry.IsAt(place) && entry.Node == node)
        {
            Remove(entry);
        }
        else if (_count < maxEntries)
        {
            entry = new Entry(key, node);
        }
        else
        {
            Distrust();
            return;
        }
        (entry.Place, entry.Expires) = (place, _now + _lifeTicks);
        if (isCached)
        {
            entry.CachedUntil = entry.Expires;
        }
        (entry.Newer, entry.Older) = (null, Newest(node.Packed));
        entry.Older?.Newer = entry;
        _byNode[node.Packed] = _byPlace[key] = entry;
        _count++;
    }

    private Entry? Take(Place place)
    {
        if (!_byPlace.TryGetValue(place.Key, out Entry? entry) || !entry.IsAt(place))
        {
            return null;
        }
        Remove(entry);
        return entry;
    }

    private void Remove(Entry entry)
    {
        _count--;
        entry.Older?.Newer = entry.Newer;
        if (entry.Newer is not null)
        {
            entry.Newer.Older = entry.Older;
        }
        else if (entry.Older is not null)
        {
            _byNode[entry.Node.Packed] = entry.Older;
        }
        else
        {
            _byNode.Remove(entry.Node.Packed);
        }
        if (_byPlace.GetValueOrDefault(entry.Key) == entry)
        {
            _byPlace.Remove(entry.Key);
        }
    }

    private sealed class Entry(ulong key, FileHandle node)
    {
        public ulong Key => key;

        public FileHandle Node => node;

        public Place Place { get; set; }

        /// <summary>The tick from which the kernel cannot be using it without a lookup.</summary>
        public long CachedUntil { get; set; }

        public long Expires { get; set; }

        /// <summary>Until this tick, a thread may be using the node that this name led to before.</summary>
        public long AmbiguousUntil { get; set; }

        /// <summary>The last check that visited it; stale dentries may form a cycle.</summary>
        public long Visit { get; set; }

        /// <summary>Other dentries of the node.</summary>
        public Entry? Newer { get; set; }
        public Entry? Older { get; set; }

        public bool IsAt(Place place) => Place.Parent == place.Parent && Place.Name.AsSpan().SequenceEqual(place.Name);
    }
}
