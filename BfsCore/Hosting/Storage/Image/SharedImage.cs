using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// state.image as the saves and the vote log share it, each on threads of its own. The kernel reports a failed
/// writeback to one sync only, whoever wrote the page. So all syncs pass through here, one at a time, and a failure
/// that may have lost placed pages is final.
/// </summary>
internal sealed class SharedImage(ISparseFile file, IStorageSystem system, string directory)
{
    private readonly Lock _syncing = new();
    private IOException? _failure;

    // Counts of the writes of placed pages.
    private long _begun;
    private long _ended;
    private long _synced;

    /// <summary>Called, on any thread, when a sync fails for good.</summary>
    public Action<IOException>? Failed { get; set; }

    public bool HasRegions => system.Exists(RegionsPath);

    private string RegionsPath => Path.Combine(directory, ImageRegions.Name);

    /// <returns>None if the file is missing or damaged.</returns>
    public PageRange[] ReadRegions()
    {
        try
        {
            using IStorageFile? regions = HasRegions ? system.Open(RegionsPath, OpenMode.Read) : null;
            return ImageRegions.Read(regions);
        }
        catch (IOException)
        {
            return [];
        }
    }

    public void ReplaceRegions(PageRange[] regions) =>
        DurableFile.Replace(system, RegionsPath, ImageRegions.Encode(regions));

    /// <summary>The log may name any page, also of a larger image that is lost.</summary>
    public void Read(long offset, Span<byte> bytes)
    {
        if (offset > file.Length - bytes.Length)
        {
            throw new EndOfStreamException($"state.image has no {bytes.Length} bytes at {offset}");
        }
        file.Read(offset, bytes);
    }

    /// <summary>Writes pages, and starts their writeback so that a sync has little left to do. One at a time.</summary>
    public void Place(long page, ReadOnlySpan<byte> content)
    {
        long number = Interlocked.Increment(ref _begun);
        try
        {
            file.Write(page * PagedState.PageBytes, content);
            file.BeginWriteback(page * PagedState.PageBytes, content.Length);
        }
        finally
        {
            Volatile.Write(ref _ended, number);
        }
    }

    /// <summary>An earlier process has placed pages, and may not have synced them.</summary>
    public void NoteUnsynced() => _ended = ++_begun;

    /// <summary>Syncs if a page was placed since the last sync. Otherwise it waits for no save.</summary>
    public void SyncPlaced()
    {
        long placed = Volatile.Read(ref _ended);
        if (IsDurable(placed))
        {
            return;
        }
        lock (_syncing)
        {
            // If a save has covered them meanwhile, another sync could take an error that only the save must get.
            if (!IsDurable(placed))
            {
                Sync();
            }
        }
    }

    public void Sync()
    {
        lock (_syncing)
        {
            if (_failure is not null)
            {
                throw new IOException(_failure.Message, _failure);
            }
            long covered = Volatile.Read(ref _ended);
            try
            {
                file.Sync();
            }
            catch (IOException e) when (Volatile.Read(ref _begun) != _synced)
            {
                Volatile.Write(ref _failure, e);
                Failed?.Invoke(e);
                throw;
            }
            Volatile.Write(ref _synced, covered);
        }
    }

    /// <summary>No page may be placed meanwhile.</summary>
    public void Resize(long bytes)
    {
        lock (_syncing)
        {
            file.Resize(bytes);
        }
    }

    private bool IsDurable(long placed) => Volatile.Read(ref _synced) >= placed && Volatile.Read(ref _failure) is null;
}
