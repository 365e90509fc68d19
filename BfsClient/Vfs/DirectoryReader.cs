using System.Buffers;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Listings: of directories of which all names are known, and others.
internal sealed partial class KnownDrive
{
    private static readonly byte[] s_self = [(byte)'.'];
    private static readonly byte[] s_parent = [(byte)'.', (byte)'.'];

    /// <summary>Lists a directory of which all names are known, as the replicas would.</summary>
    public bool TryList(in Credentials by, FileHandle directory, ulong cookie, int mostBytes, DirectoryPage page)
    {
        if (!_users.Contains(by.Uid) || !_files.TryGetValue(directory.Packed, out CachedInode? file)
            || file.Dentries is not { IsComplete: true } names || !file.TryGetLeased(out FileAttributes own)
            || !TryGetAttributes(names.Parent, out FileAttributes parent)
            || !(file.IsGranted(by, ToList) || (IsTakenForItself(by.Uid) && by.IsGranted(own, ToList))))
        {
            return false;
        }
        page.Begin(cookie, Ask());
        bool hasRoom = (cookie >= 1 || page.TryAdd(new DirectoryPage.Entry(1, own, s_self), mostBytes))
            && (cookie >= 2 || page.TryAdd(new DirectoryPage.Entry(2, parent, s_parent), mostBytes));
        ulong last = ulong.MaxValue;
        foreach (DentryCache.Entry entry in names.From(cookie))
        {
            if (entry.Key == last)
            {
                // Two names with one cookie: the replicas know how to go on.
                return false;
            }
            if (!hasRoom)
            {
                break;
            }
            last = entry.Key;
            if (entry.Handle == default)
            {
                continue;
            }
            if (!TryGetAttributes(entry.Handle, out FileAttributes attributes))
            {
                return false;
            }
            hasRoom = page.TryAdd(new DirectoryPage.Entry(entry.Key + 1, attributes, entry.Name), mostBytes);
        }
        if (hasRoom)
        {
            page.EndDirectory();
        }
        Hits++;
        if (names.WasPrefetched)
        {
            names.WasPrefetched = false;
            WalkOn(by, file);
        }
        return true;
    }

    /// <summary>Has the replicas list a directory from a cookie on, for a program that goes there.</summary>
    public async ValueTask<Errno> AskForListingAsync(Credentials by, FileHandle directory, ulong cookie, int mostBytes,
        DirectoryPage page, CallToken? call)
    {
        if (cookie == 0)
        {
            LookAround(by, directory);
        }
        if (_coming.TryGetValue(directory.Packed, out Latch? coming))
        {
            await coming.WaitAsync();
            if (TryList(by, directory, cookie, mostBytes, page))
            {
                return Errno.Ok;
            }
        }
        return await FetchListingAsync(by, directory, cookie, mostBytes, page, call);
    }

    private async ValueTask<Errno> FetchListingAsync(Credentials by, FileHandle directory, ulong cookie, int mostBytes,
        DirectoryPage page, CallToken? call)
    {
        long changes = _changes;
        if (!IsDrained)
        {
            await _delegation!.Queue.FlushAsync();
            if (TryList(by, directory, cookie, mostBytes, page))
            {
                return Errno.Ok;
            }
        }
        CacheStamp asked = _validity.Stamp(changes);
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Readdir, by, directory);
        writer.U64(cookie);
        writer.U32((uint)mostBytes);
        byte[] body = ArrayPool<byte>.Shared.Rent(mostBytes);
        InvokeResult result = await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true,
            body.AsMemory(0, mostBytes), call);
        Return(buffer);
        page.Begin(cookie, result.IsLeased ? asked : asked.WithoutLease);
        if (result.Status == Errno.Ok)
        {
            Read(body.AsSpan(0, result.BodyBytes), page);
            LearnListing(by, directory, page);
        }
        ArrayPool<byte>.Shared.Return(body);
        return result.Status;
    }

    private static void Read(ReadOnlySpan<byte> listing, DirectoryPage page)
    {
        for (WireReader reader = new(listing); reader.Remaining > 0;)
        {
            ulong next = reader.U64();
            FileAttributes attributes = reader.Attributes();
            byte[] name = reader.Name().ToArray();
            if (!reader.Ok)
            {
                return;
            }
            page.TryAdd(new DirectoryPage.Entry(next, attributes, name), int.MaxValue);
        }
    }

    private void LearnListing(in Credentials by, FileHandle directory, DirectoryPage page)
    {
        _users.Add(by.Uid);
        if (DirectoryToLearn(directory, page.Stamp) is not { } parent)
        {
            foreach (DirectoryPage.Entry entry in page.Entries)
            {
                Learn(entry.Attributes, page.Stamp);
            }
            return;
        }
        DentryCache names = parent.DentriesToFill(page.Stamp);
        bool goesOn = page.Cookie <= 2 || page.Cookie <= names.CompleteBelow;
        foreach (DirectoryPage.Entry entry in page.Entries)
        {
            if (names.Count >= DentryCache.MaxEntries)
            {
                return;
            }
            Learn(entry.Attributes, page.Stamp);
            if (entry.Name.AsSpan().SequenceEqual(s_parent))
            {
                names.Parent = entry.Attributes.Handle;
            }
            else if (!entry.Name.AsSpan().SequenceEqual(s_self))
            {
                names.Set(entry.Name, entry.Attributes.Handle);
                CachedInode file = FileOf(entry.Attributes.Handle);
                (file.Directory, file.Key) = (parent, NameHash.KeyOf(entry.Name));
            }
            names.CompleteBelow = goesOn && entry.Next > 2
                ? Math.Max(names.CompleteBelow, entry.Next) : names.CompleteBelow;
        }
        parent.Grant(by, ToList);
    }

    /// <summary>
    /// Of a directory in which names are looked up one after the other, as after a mount or the loss of a lease: to
    /// know all of them costs no more questions than some more names would. A large one comes by and by, if there is
    /// room for all of its names; so does what was forgotten of its files.
    /// </summary>
    /// <returns>The cookie from which on it is to be listed; null if a single name is to be asked for.</returns>
    private ulong? WhereToList(in Credentials by, FileHandle directory, ReadOnlySpan<byte> name)
    {
        if (!_files.TryGetValue(directory.Packed, out CachedInode? file))
        {
            return null;
        }
        bool isSizeKnown = file.TryGetLeased(out FileAttributes attributes);
        if (file.Dentries is not { } names)
        {
            bool isSmall = isSizeKnown && attributes.Names <= DentryCache.SmallDirectory;
            return isSmall && by.IsGranted(attributes, ToList) ? 0 : null;
        }
        bool isForgotten = names.IsComplete && names.TryFind(name, out FileHandle named)
            && !_files.ContainsKey(named.Packed);
        if ((names.IsComplete && !isForgotten) || !names.MayBeListed || ++names.Misses <= DentryCache.MissesBeforeListing)
        {
            return null;
        }
        bool isLarge = isSizeKnown && attributes.Names > DentryCache.MaxListedAtOnce;
        return isLarge && (names.Misses % DentryCache.MissesPerPage != 0 || attributes.Names > MostNames) ? null
            : isForgotten ? NameHash.KeyOf(name)
            : names.CompleteBelow;
    }

    /// <summary>Asks for a part of a directory's listing, in place of a name in it.</summary>
    private async ValueTask ListMoreAsync(Credentials by, FileHandle directory, ulong cookie, CallToken? call)
    {
        Errno status = await AskForListingAsync(by, directory, cookie, FileLimits.MaxTransferBytes,
            new DirectoryPage(), call);
        if (status != Errno.Ok && _files.TryGetValue(directory.Packed, out CachedInode? file)
            && file.Dentries is { } names)
        {
            names.MayBeListed = false;
        }
    }
}
