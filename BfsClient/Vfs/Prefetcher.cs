using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Files that a program is about to open, and directories that it is about to enter.
internal sealed partial class KnownDrive
{
    /// <summary>How far ahead of a program files are asked for, several at a time.</summary>
    private const int FilesAhead = 16;

    /// <summary>So many files in the order of the listing are no chance.</summary>
    private const int FewInOrder = 2;

    /// <summary>The same for directories.</summary>
    private const int DirectoriesAhead = 16;
    private const int FewEntered = 2;
    private const int ParentsAhead = 3;

    /// <summary>Contents and listings that were asked for and have not come yet.</summary>
    private readonly Dictionary<ulong, Latch> _coming = new(HandleComparer.Instance);
    private readonly BackgroundWork _fetching;

    // Files were opened in the order of the listing, in the last directory in which several were.
    private bool _readsInOrder;

    /// <summary>
    /// Who copies, searches or packs a tree opens files in the order in which they are listed: the next ones are asked
    /// for while the program works on this one.
    /// </summary>
    private void LookAhead(in Credentials by, FileHandle opened)
    {
        if (!_files.TryGetValue(opened.Packed, out CachedInode? file) || file.Directory?.Dentries is not { } names)
        {
            return;
        }
        int inOrder = names.NoteOpened(file.Key);
        _readsInOrder = inOrder >= FewInOrder || (_readsInOrder && inOrder > 0);
        if (!_readsInOrder)
        {
            return;
        }
        List<FileHandle>? wanted = null;
        int known = 0;
        foreach (DentryCache.Entry entry in names.From(file.Key + 1).Take(FilesAhead))
        {
            if (IsWorthAsking(by, entry.Handle))
            {
                (wanted ??= []).Add(entry.Handle);
            }
            else if (wanted is null && ++known == FilesAhead / 2)
            {
                return;
            }
        }
        foreach (FileHandle next in wanted ?? [])
        {
            Fetch(by, next, isDirectory: false);
        }
    }

    /// <summary>
    /// Who walks through a tree enters one directory after the other, in whatever order: the small ones beside this one
    /// are listed meanwhile.
    /// </summary>
    private void LookAround(in Credentials by, FileHandle entered)
    {
        if (_files.TryGetValue(entered.Packed, out CachedInode? file) && file.Directory?.Dentries is { } names
            && ++names.Entered >= FewEntered)
        {
            ListAhead(by, names, except: entered);
        }
    }

    /// <summary>
    /// A program lists a directory that was asked for ahead of it, so it does walk through the tree: it will need what
    /// is in this one and in the next ones.
    /// </summary>
    private void WalkOn(in Credentials by, CachedInode entered)
    {
        LookAround(by, entered.Handle);
        DentryCache[] next = [.. (entered.Directory?.Dentries?.From(entered.Key) ?? []).Take(DentryCache.SmallDirectory)
            .Select(entry => _files.GetValueOrDefault(entry.Handle.Packed)?.Dentries).OfType<DentryCache>()
            .Take(ParentsAhead)];
        foreach (DentryCache names in next)
        {
            ListAhead(by, names, except: default);
        }
    }

    /// <summary>Asks for the next directories among some names, several at a time.</summary>
    private void ListAhead(in Credentials by, DentryCache names, FileHandle except)
    {
        if (names.Prefetched > names.Entered + (DirectoriesAhead / 2))
        {
            return;
        }
        List<FileHandle> wanted = [];
        foreach (DentryCache.Entry entry in names.From(names.PrefetchCursor).Take(DentryCache.SmallDirectory))
        {
            names.PrefetchCursor = entry.Key + 1;
            if (entry.Handle != except && IsWorthListing(by, entry.Handle))
            {
                wanted.Add(entry.Handle);
                if (++names.Prefetched == names.Entered + DirectoriesAhead)
                {
                    break;
                }
            }
        }
        foreach (FileHandle next in wanted)
        {
            Fetch(by, next, isDirectory: true);
        }
    }

    private bool IsWorthListing(in Credentials by, FileHandle next) =>
        next != default && _files.TryGetValue(next.Packed, out CachedInode? file)
            && file.TryGetLeased(out FileAttributes attributes) && IsDirectory(attributes)
            && attributes.Names is > 0 and <= DentryCache.SmallDirectory && file.Dentries is null
            && by.IsGranted(attributes, ToList) && !_coming.ContainsKey(next.Packed);

    private bool IsWorthAsking(in Credentials by, FileHandle next) =>
        next != default && _files.TryGetValue(next.Packed, out CachedInode? file)
            && file.TryGetLeased(out FileAttributes attributes) && IsRegular(attributes)
            && attributes.Uid == by.Uid && attributes.SizeBytes is > 0 and <= DataCache.MaxFileBytes
            && !HasContent(by, file) && !_coming.ContainsKey(next.Packed);

    /// <summary>A file with several names may be wanted several times.</summary>
    private void Fetch(in Credentials by, FileHandle next, bool isDirectory)
    {
        Latch coming = new();
        if (_coming.TryAdd(next.Packed, coming))
        {
            _fetching.Start(FetchAsync(by, next, isDirectory, coming));
        }
    }

    private async ValueTask FetchAsync(Credentials by, FileHandle next, bool isDirectory, Latch coming)
    {
        try
        {
            if (isDirectory)
            {
                await FetchListingAsync(by, next, 0, FileLimits.MaxTransferBytes, new DirectoryPage(),
                    CallToken.Background);
                _files.GetValueOrDefault(next.Packed)?.Dentries?.WasPrefetched = true;
            }
            else
            {
                await FetchContentAsync(by, next, CallToken.Background);
            }
        }
        finally
        {
            _coming.Remove(next.Packed);
            coming.Set();
        }
    }
}
