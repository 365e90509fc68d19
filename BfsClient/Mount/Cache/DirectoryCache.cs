using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>Serves lookups and listings from the directories' dentry caches, and fills these from replies.</summary>
internal sealed class DirectoryCache(ClientCache cache)
{
    private static readonly byte[] s_self = [(byte)'.'];
    private static readonly byte[] s_parent = [(byte)'.', (byte)'.'];

    private readonly InodeTable _inodes = cache.Inodes;
    private readonly AccessCache _access = cache.Access;

    /// <param name="found">ENOENT for a negative dentry.</param>
    public bool TryLookUp(in Credentials cred, FileHandle directory, ReadOnlySpan<byte> name,
        out Outcome<FileAttributes> found)
    {
        found = Errno.ENOENT;
        if (_inodes.Find(directory) is not { Dentries: { } dentries } parent || !_access.MaySearch(cred, parent)
            || IsDots(name) || !dentries.TryFind(name, out FileHandle handle))
        {
            return false;
        }
        if (handle != default)
        {
            if (!TryGetLeased(parent, name, handle, out FileAttributes attributes))
            {
                return false;
            }
            found = attributes;
        }
        cache.NoteHit();
        return true;
    }

    /// <param name="handle">Zero if the name does not exist.</param>
    public void StoreDentry(in Credentials cred, FileHandle directory, byte[] name, FileHandle handle,
        in CacheStamp stamp)
    {
        _access.NoteAccepted(cred.Uid);
        if (handle != default && !IsDots(name))
        {
            _inodes.GetOrAdd(handle).NoteName(directory, name);
        }
        if (!IsDots(name) && DirectoryToFill(directory, stamp) is { } parent)
        {
            _inodes.SetDentry(parent.DentriesToFill(stamp), name, handle);
            parent.Grant(cred, AccessMask.Execute);
            if (handle != default)
            {
                _inodes.GetOrAdd(handle).NoteFoundIn(directory, name);
            }
        }
    }

    /// <summary>Lists a completely cached directory as the replicas would.</summary>
    /// <param name="prefetched">The directory, if this is the first listing since it was prefetched.</param>
    public bool TryList(in Credentials cred, FileHandle directory, ulong cookie, int maxBytes, DirectoryPage page,
        out CachedInode? prefetched)
    {
        prefetched = null;
        if (!_access.IsAccepted(cred.Uid)
            || _inodes.Find(directory) is not { Dentries: { IsComplete: true } dentries } inode
            || !inode.TryGetLeased(out FileAttributes own)
            || _inodes.FindOrRestore(dentries.Parent) is not { } above || !above.TryGetLeased(out FileAttributes parent)
            || !(inode.IsGranted(cred, AccessMask.Read)
                || (_access.ModeApplies(cred.Uid) && cred.IsGranted(own, AccessMask.Read))))
        {
            return false;
        }
        page.Begin(cookie, cache.Stamp());
        bool fits = (cookie >= 1 || page.TryAdd(new DirectoryPage.Entry(1, own, s_self), maxBytes))
            && (cookie >= 2 || page.TryAdd(new DirectoryPage.Entry(2, parent, s_parent), maxBytes));
        if (!TryAddEntries(inode, dentries, cookie, maxBytes, page, fits))
        {
            return false;
        }
        cache.NoteHit();
        prefetched = dentries.WasPrefetched ? inode : null;
        dentries.WasPrefetched = false;
        return true;
    }

    public void StoreListing(in Credentials cred, FileHandle directory, DirectoryPage page)
    {
        _access.NoteAccepted(cred.Uid);
        if (directory == SnapshotWire.Directory)
        {
            // It is never cached completely: see DentryCache.MayAppear.
            return;
        }
        if (DirectoryToFill(directory, page.Stamp) is not { } parent)
        {
            foreach (DirectoryPage.Entry entry in page.Entries)
            {
                cache.StoreAttributes(entry.Attributes, page.Stamp);
            }
            return;
        }
        DentryCache dentries = parent.DentriesToFill(page.Stamp);
        bool isContiguous = page.Cookie <= 2 || page.Cookie <= dentries.CompleteBelow;
        foreach (DirectoryPage.Entry entry in page.Entries)
        {
            cache.StoreAttributes(entry.Attributes, page.Stamp);
            if (entry.Name.AsSpan().SequenceEqual(s_parent))
            {
                dentries.Parent = entry.Attributes.Handle;
            }
            else if (!entry.Name.AsSpan().SequenceEqual(s_self))
            {
                _inodes.SetDentry(dentries, entry.Name, entry.Attributes.Handle);
                _inodes.NoteListed();
                _inodes.GetOrAdd(entry.Attributes.Handle).NoteListedIn(parent, NameHash.KeyOf(entry.Name));
            }
            if (isContiguous && entry.Next > 2)
            {
                dentries.CompleteBelow = Math.Max(dentries.CompleteBelow, entry.Next);
            }
        }
        parent.Grant(cred, AccessMask.Read);
    }

    /// <summary>
    /// Decides whether a lookup miss is served by a listing. After a mount or a lost lease, misses come in series, and
    /// a listing costs no more requests than a few of them. A large directory is listed a page at a time, and only if
    /// the cache has room: for all its dentries or, if the miss is of an evicted inode, for all its files' attributes.
    /// </summary>
    /// <returns>The cookie to list from; null to look up the single name.</returns>
    public ulong? NoteMiss(in Credentials cred, FileHandle directory, ReadOnlySpan<byte> name)
    {
        if (_inodes.Find(directory) is not { } inode || DentryCache.MayAppear(directory, name))
        {
            return null;
        }
        bool hasSize = inode.TryGetLeased(out FileAttributes attributes);
        if (inode.Dentries is not { } dentries)
        {
            bool isSmall = hasSize && attributes.Names <= DentryCache.SmallDirectory;
            return isSmall && cred.IsGranted(attributes, AccessMask.Read) ? 0 : null;
        }
        bool isEvicted = dentries.IsComplete && dentries.TryFind(name, out FileHandle named)
            && _inodes.Find(named) is null;
        if ((dentries.IsComplete && !isEvicted) || !dentries.MayBeListed
            || ++dentries.Misses <= DentryCache.MissesBeforeListing)
        {
            return null;
        }
        bool isLarge = hasSize && attributes.Names > DentryCache.MaxListedAtOnce;
        bool fits = isEvicted
            ? attributes.Names <= _inodes.MaxFiles : _inodes.HasRoomForDentries(attributes.Names, name.Length);
        if (isLarge && (dentries.Misses % DentryCache.MissesPerPage != 0 || !fits))
        {
            return null;
        }
        return isEvicted ? NameHash.KeyOf(name) : dentries.CompleteBelow;
    }

    private static bool IsDots(ReadOnlySpan<byte> name) => name.SequenceEqual(s_self) || name.SequenceEqual(s_parent);

    /// <summary>The attributes of the file that a dentry leads to.</summary>
    private bool TryGetLeased(CachedInode directory, ReadOnlySpan<byte> name, FileHandle file,
        out FileAttributes attributes)
    {
        attributes = default;
        if (_inodes.FindOrRestore(file) is not { } inode)
        {
            return false;
        }
        if (inode.FoundIn == default)
        {
            inode.NoteListedIn(directory, NameHash.KeyOf(name));
        }
        return inode.TryGetLeased(out attributes);
    }

    /// <param name="fits">The page is not full yet.</param>
    /// <returns>False if the replicas must list this part.</returns>
    private bool TryAddEntries(CachedInode directory, DentryCache dentries, ulong cookie, int maxBytes,
        DirectoryPage page, bool fits)
    {
        ulong last = ulong.MaxValue;
        foreach (DentryCache.Entry entry in dentries.From(cookie))
        {
            if (entry.Key == last)
            {
                // Two names share a cookie: only the replicas know how to continue between them.
                return false;
            }
            if (!fits)
            {
                break;
            }
            last = entry.Key;
            if (entry.Handle == default)
            {
                continue;
            }
            if (!TryGetLeased(directory, entry.Name.Span, entry.Handle, out FileAttributes attributes))
            {
                return false;
            }
            fits = page.TryAdd(new DirectoryPage.Entry(entry.Key + 1, attributes, entry.Name.ToArray()), maxBytes);
        }
        if (fits)
        {
            page.EndDirectory();
        }
        return true;
    }

    /// <summary>The directory, if nothing has changed it since the request.</summary>
    private CachedInode? DirectoryToFill(FileHandle directory, in CacheStamp stamp) =>
        cache.Validity.IsLeased(directory, stamp) && _inodes.GetOrAdd(directory) is { MutationsInFlight: 0 } inode
            && _inodes.LastMutationOf(directory) <= stamp.Mutation ? inode : null;
}
