using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsClient.Mount.Rpc.FileTypes;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Chooses the files that a program is about to open and the directories that it is about to list, and tracks their
/// prefetches. <see cref="InodeReader"/> and <see cref="DirectoryReader"/> send the requests.
/// </summary>
internal sealed class Prefetcher(ClientCache cache)
{
    /// <summary>How far ahead of a program files are prefetched.</summary>
    private const int FilesAhead = 16;

    /// <summary>This many opens in listing order count as a scan.</summary>
    private const int MinOpensInOrder = 2;

    private const int DirectoriesAhead = 16;

    /// <summary>This many listed siblings count as a tree walk.</summary>
    private const int MinEntered = 2;
    private const int ParentsAhead = 3;

    private readonly InodeTable _inodes = cache.Inodes;
    private readonly Dictionary<ulong, Latch> _inFlight = new(HandleComparer.Instance);
    private readonly BackgroundWork _work = new((failure, _) => cache.NoteFailure("a prefetch is dropped", failure));

    // Files were opened in listing order in the last directory in which several were opened.
    private bool _isScanning;

    /// <summary>Set when the file's prefetch ends; null if none is in flight.</summary>
    public Latch? InFlight(FileHandle file) => _inFlight.GetValueOrDefault(file.Packed);

    /// <summary>False if the file is being prefetched already: one with several names may be chosen twice.</summary>
    public bool TryBegin(FileHandle file) => _inFlight.TryAdd(file.Packed, new Latch());

    /// <summary>Takes over the request that followed <see cref="TryBegin"/>.</summary>
    public void Track<T>(FileHandle file, ValueTask<T> fetch) => _work.Start(TrackAsync(file, fetch));

    /// <summary>Programs that copy, search or pack a tree open its files in listing order.</summary>
    /// <returns>The files to prefetch; null if none.</returns>
    public List<FileHandle>? NoteOpened(in Credentials cred, FileHandle opened)
    {
        if (_inodes.Find(opened) is not { Directory.Dentries: { } dentries } file)
        {
            return null;
        }
        int inOrder = dentries.NoteOpened(file.Key);
        _isScanning = inOrder >= MinOpensInOrder || (_isScanning && inOrder > 0);
        if (!_isScanning)
        {
            return null;
        }
        List<FileHandle>? wanted = null;
        int skipped = 0;
        foreach (DentryCache.Entry entry in dentries.From(file.Key + 1).Take(FilesAhead))
        {
            if (IsWorthReading(cred, entry.Handle))
            {
                (wanted ??= []).Add(entry.Handle);
            }
            else if (wanted is null && ++skipped == FilesAhead / 2)
            {
                return null;
            }
        }
        return wanted;
    }

    /// <summary>A tree walk lists sibling directories one by one, in any order.</summary>
    /// <returns>The small siblings to prefetch; null if none.</returns>
    public List<FileHandle>? NoteEntered(in Credentials cred, FileHandle entered) =>
        _inodes.Find(entered) is { Directory.Dentries: { } dentries } && ++dentries.Entered >= MinEntered
            ? NextSubdirectories(cred, dentries, except: entered) : null;

    /// <summary>The dentries of a directory and its next siblings, whose subdirectories a walk needs next.</summary>
    public DentryCache[] NextParents(CachedInode entered) =>
    [
        .. (entered.Directory?.Dentries?.From(entered.Key) ?? []).Take(DentryCache.SmallDirectory)
            .Select(entry => _inodes.Find(entry.Handle)?.Dentries).OfType<DentryCache>().Take(ParentsAhead),
    ];

    /// <returns>The next subdirectories to prefetch; null if enough are ahead of the program.</returns>
    public List<FileHandle>? NextSubdirectories(in Credentials cred, DentryCache dentries, FileHandle except)
    {
        if (dentries.Prefetched > dentries.Entered + (DirectoriesAhead / 2))
        {
            return null;
        }
        List<FileHandle> wanted = [];
        foreach (DentryCache.Entry entry in dentries.From(dentries.PrefetchCursor).Take(DentryCache.SmallDirectory))
        {
            dentries.PrefetchCursor = entry.Key + 1;
            if (entry.Handle != except && IsWorthListing(cred, entry.Handle))
            {
                wanted.Add(entry.Handle);
                if (++dentries.Prefetched == dentries.Entered + DirectoriesAhead)
                {
                    break;
                }
            }
        }
        return wanted;
    }

    private bool IsWorthListing(in Credentials cred, FileHandle next) => next != default
        && _inodes.Find(next) is { } inode && inode.TryGetLeased(out FileAttributes attributes)
        && IsDirectory(attributes) && attributes.Names is > 0 and <= DentryCache.SmallDirectory
        && inode.Dentries is null && cred.IsGranted(attributes, AccessMask.Read) && !_inFlight.ContainsKey(next.Packed);

    private bool IsWorthReading(in Credentials cred, FileHandle next) => next != default
        && _inodes.Find(next) is { } inode && inode.TryGetLeased(out FileAttributes attributes)
        && IsRegular(attributes) && attributes.Uid == cred.Uid
        && attributes.SizeBytes is > 0 and <= DataCache.MaxFileBytes
        && !cache.HasData(cred, inode) && !_inFlight.ContainsKey(next.Packed);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask TrackAsync<T>(FileHandle file, ValueTask<T> fetch)
    {
        try
        {
            await fetch;
        }
        finally
        {
            _inFlight.Remove(file.Packed, out Latch? ended);
            ended!.Set();
        }
    }
}
