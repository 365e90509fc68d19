namespace BfsSim.Storage;

/// <summary>
/// A sparse file as the page cache has it, with an undo log of the changes that were not synced. Pages of zeros and
/// reserved space take no memory.
/// </summary>
internal sealed class SimFile(SimFileSystem disk)
{
    public const int PageBytes = 4096;

    /// <summary>The unit that a disk writes atomically.</summary>
    public const int SectorBytes = 512;

    private static readonly byte[] s_zeros = new byte[PageBytes];

    private readonly List<byte[]?> _pages = [];
    private readonly List<Change> _changes = [];
    private readonly List<(long Stamp, long Before)> _resizes = [];
    private readonly HashSet<long> _unreadable = [];
    private long _reservedBytes;

    /// <summary>A change within one page.</summary>
    /// <param name="Before">Null for zeros.</param>
    private readonly record struct Change(long Stamp, long Offset, int Bytes, byte[]? Before);

    public long Length { get; private set; }

    /// <summary>Changes whenever the content may have changed, or what is durable of it.</summary>
    public long Version { get; private set; }

    /// <summary>By all writes so far, also those that changed nothing.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>The pages that are no holes.</summary>
    public IEnumerable<long> UsedPages =>
        Enumerable.Range(0, _pages.Count).Where(page => _pages[page] is not null).Select(page => (long)page);

    public void Resize(long bytes)
    {
        if (bytes < Length)
        {
            Punch(bytes, ((long)_pages.Count * PageBytes) - bytes);
            disk.Release(Math.Max(0, _reservedBytes - bytes));
            _reservedBytes = Math.Min(_reservedBytes, bytes);
            _unreadable.RemoveWhere(page => page * PageBytes >= bytes);
        }
        SetLength(bytes);
    }

    public void Reserve(long bytes)
    {
        if (bytes > _reservedBytes)
        {
            disk.Allocate(bytes - _reservedBytes);
            _reservedBytes = bytes;
        }
        SetLength(Math.Max(Length, bytes));
    }

    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int count = Math.Min(bytes.Length, PageBytes - (int)(offset % PageBytes));
            if (count < PageBytes && _unreadable.Contains(offset / PageBytes))
            {
                throw BadSector();
            }
            WriteInPage(offset, bytes[..count]);
            WrittenBytes += count;
            offset += count;
            bytes = bytes[count..];
            SetLength(Math.Max(Length, offset));
        }
    }

    public void Punch(long offset, long length)
    {
        for (long end = Math.Min(offset + length, (long)_pages.Count * PageBytes); offset < end;)
        {
            int count = (int)Math.Min(end - offset, PageBytes - (offset % PageBytes)), page = (int)(offset / PageBytes);
            WriteInPage(offset, s_zeros.AsSpan(0, count));
            if (count == PageBytes && _pages[page] is not null)
            {
                _pages[page] = null;
                disk.Release(offset < _reservedBytes ? 0 : PageBytes);
            }
            offset += count;
        }
    }

    /// <returns>How many bytes were read: up to the end of the file, or to a bad page.</returns>
    public int Read(long offset, Span<byte> bytes)
    {
        int done = 0;
        for (int wanted = (int)Math.Clamp(Length - offset, 0, bytes.Length); done < wanted;)
        {
            (long page, long at) = Math.DivRem(offset + done, PageBytes);
            if (_unreadable.Contains(page))
            {
                return done > 0 ? done : throw BadSector();
            }
            int count = Math.Min(wanted - done, PageBytes - (int)at);
            PageAt(page).Slice((int)at, count).CopyTo(bytes[done..]);
            done += count;
        }
        return done;
    }

    /// <summary>Like <see cref="Read"/>, with every unsynced change lost. A bad page ends the file.</summary>
    public int ReadDurable(long offset, Span<byte> bytes)
    {
        int read = _unreadable.Contains(offset / PageBytes) ? 0 : Read(offset, bytes);
        for (int i = _changes.Count - 1; i >= 0; i--)
        {
            Change change = _changes[i];
            long from = Math.Max(change.Offset, offset), to = Math.Min(change.Offset + change.Bytes, offset + read);
            if (from < to)
            {
                Before(change, from, to).CopyTo(bytes[(int)(from - offset)..]);
            }
        }
        return read;
    }

    public ReadOnlySpan<byte> PageAt(long page) => page < _pages.Count ? _pages[(int)page] ?? s_zeros : s_zeros;

    public bool TryNextData(long from, out long start, out long end)
    {
        int first = from >= Length || from / PageBytes >= _pages.Count
            ? -1 : _pages.FindIndex((int)(from / PageBytes), page => page is not null);
        int hole = first < 0 ? -1 : _pages.FindIndex(first, page => page is null);
        start = Math.Max(from, (long)first * PageBytes);
        end = Math.Min(Length, (long)(hole < 0 ? _pages.Count : hole) * PageBytes);
        return first >= 0 && start < end;
    }

    /// <summary>The changes up to a stamp are durable.</summary>
    public void Sync(long through)
    {
        Version++;
        _changes.RemoveAll(change => change.Stamp <= through);
        _resizes.RemoveAll(resize => resize.Stamp <= through);
    }

    /// <summary>The power fails: each sector, and the length, goes back to a moment of its own.</summary>
    /// <param name="keptThrough">The last stamp that reached the disk, for a sector; for the length it gets -1.</param>
    public void LoseChanges(Func<long, long> keptThrough)
    {
        for (int i = _changes.Count - 1; i >= 0; i--)
        {
            Change change = _changes[i];
            for (long from = change.Offset, to; from < change.Offset + change.Bytes; from = to)
            {
                to = Math.Min(change.Offset + change.Bytes, ((from / SectorBytes) + 1) * SectorBytes);
                if (change.Stamp > keptThrough(from / SectorBytes))
                {
                    Before(change, from, to).CopyTo(WritablePage(from / PageBytes).AsSpan((int)(from % PageBytes)));
                }
            }
        }
        long kept = keptThrough(-1);
        int firstLost = _resizes.FindIndex(resize => resize.Stamp > kept);
        if (firstLost >= 0)
        {
            Length = _resizes[firstLost].Before;
        }
        _reservedBytes = Math.Min(_reservedBytes, Length);
        Punch(Length, ((long)_pages.Count * PageBytes) - Length);
        for (int page = 0; page < _pages.Count; page++)
        {
            _pages[page] = _pages[page] is { } content && content.AsSpan().ContainsAnyExcept((byte)0) ? content : null;
        }
        Sync(long.MaxValue);
    }

    /// <summary>A byte changes without a write.</summary>
    public void Flip(long offset, byte bits) => WritablePage(offset / PageBytes)[offset % PageBytes] ^= bits;

    /// <summary>A page can be neither read nor partly written, until it is overwritten or freed.</summary>
    public void MakeUnreadable(long page)
    {
        if (page * PageBytes < Length)
        {
            Version++;
            _unreadable.Add(page);
        }
    }

    /// <summary>The same content, all of it durable, on another disk.</summary>
    public SimFile CopyTo(SimFileSystem other)
    {
        var copy = new SimFile(other) { Length = Length, _reservedBytes = _reservedBytes };
        copy._pages.AddRange(_pages.Select(page => page?.ToArray()));
        return copy;
    }

    private static IOException BadSector() => new("Input/output error", 5);

    private static ReadOnlySpan<byte> Before(in Change change, long from, long to) =>
        (change.Before ?? s_zeros).AsSpan((int)(from - change.Offset), (int)(to - from));

    private void SetLength(long bytes)
    {
        if (bytes != Length)
        {
            _resizes.Add((disk.NextStamp(), Length));
            Length = bytes;
        }
    }

    /// <summary>Records only the differences, because the vote log rewrites its last page with each record.</summary>
    private void WriteInPage(long offset, ReadOnlySpan<byte> bytes)
    {
        (long page, long at) = Math.DivRem(offset, PageBytes);
        _unreadable.Remove(page);
        ReadOnlySpan<byte> old = PageAt(page).Slice((int)at, bytes.Length);
        int same = old.CommonPrefixLength(bytes);
        if (same == bytes.Length)
        {
            return;
        }
        if (offset >= _reservedBytes && (page >= _pages.Count || _pages[(int)page] is null))
        {
            disk.Allocate(PageBytes);
        }
        int oldEnd = old.LastIndexOfAnyExcept((byte)0) + 1;
        int end = Math.Max(oldEnd, bytes.LastIndexOfAnyExcept((byte)0) + 1);
        _changes.Add(
            new Change(disk.NextStamp(), offset + same, end - same, oldEnd > same ? old[same..end].ToArray() : null));
        bytes[same..end].CopyTo(WritablePage(page).AsSpan((int)at + same));
    }

    private byte[] WritablePage(long page)
    {
        Version++;
        while (_pages.Count <= page)
        {
            _pages.Add(null);
        }
        return _pages[(int)page] ??= new byte[PageBytes];
    }
}
