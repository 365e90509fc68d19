using System.Runtime.InteropServices;
using BfsCore.Model;
using BfsCore.Platform;
using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>
/// The image, mapped copy-on-write: unmodified pages are the page cache's, modified ones are private to this process.
/// </summary>
/// <remarks>
/// The first write to a file-backed page costs a page fault with a TLB shootdown: 15 to 30 us on a virtual machine. So
/// a chunk with several modified pages is replaced by anonymous memory, in a huge page if possible, and is remapped to
/// the file after it has been saved. Beyond the range used at startup the file is a hole. There the first write is
/// enough: nothing has to be copied, and the kernel would fill the page cache with zeros.
/// </remarks>
internal sealed unsafe class MappedImage : IImageMemory
{
    /// <summary>2 MB: one huge page.</summary>
    public const int UsualChunkPages = 512;

    private const int PageBytes = PagedState.PageBytes;

    /// <summary>Bounds the anonymous memory, so that scattered writes do not take it all.</summary>
    private const long MaxAnonymousBytes = 256L << 20;

    /// <summary>For fewer pages, prefaulting costs more than the page faults that it saves.</summary>
    private const int MinPrefaultPages = 8;

    /// <summary>
    /// The pages remapped in one step. The call itself costs as much as <see cref="CallPages"/> pages.
    /// </summary>
    private const int MaxRemapPages = 256;
    public const int CallPages = 4;

    /// <summary>This many page faults cost as much as copying a chunk.</summary>
    private const int MaxFaults = 16;

    /// <summary>In fresh memory, a chunk costs as much as faults on 1/n of its pages.</summary>
    private const int FreshChunkPart = 8;

    /// <summary>Page tables may map this many times the machine's memory, of which they then take 0.4%.</summary>
    private const int MappedMemories = 2;

    private readonly LongFile _file;
    private readonly long _bytes;
    private readonly int _chunkPages;
    private readonly long _chunks;
    private readonly byte* _reserved;
    private readonly SpareChunks _spares;
    private readonly UsedChunks _used;
    private readonly byte[] _resident;

    // The chunks that have been modified, and those that are anonymous memory.
    private readonly PageSet _modified;
    private readonly PageSet _anonymous;

    /// <summary>For each file-backed chunk, the number of pages modified since the last remapping.</summary>
    private readonly Dictionary<long, int> _faults = [];

    /// <summary>
    /// Pages that could not be read from the file. They are anonymous memory until they have been saved.
    /// </summary>
    private readonly List<long> _unreadable = [];

    private long _firstHole;
    private byte[] _copies = [];

    /// <param name="chunkPages">A power of two.</param>
    /// <param name="maxMappedBytes">How much of the image may have page tables, if not the default.</param>
    public MappedImage(LongFile file, long bytes, int chunkPages, long? maxMappedBytes = null)
    {
        if (Environment.SystemPageSize > PageBytes)
        {
            throw new IOException($"this system's memory has pages of {Environment.SystemPageSize} bytes, and a "
                + $"replica needs those of {PageBytes}: start a kernel with such pages");
        }
        (_file, _bytes, _chunkPages) = (file, bytes, chunkPages);
        // Whole chunks only.
        _chunks = bytes / ChunkBytes;
        _firstHole = _chunks;
        void* reserved = LibC.MapAnonymousMemory(null, bytes + ChunkBytes, LibC.ProtNone);
        _reserved = reserved == LibC.MapFailed
            ? throw LibC.MappingError("reserving memory for state.image") : (byte*)reserved;
        byte* start = LibC.Align(_reserved, ChunkBytes);
        if (!file.TryMap(start, bytes, offset: 0))
        {
            // A replica that cannot grow keeps running, and needs its addresses.
            IOException error = LibC.MappingError("mapping state.image");
            LibC.Unmap(_reserved, (nuint)(bytes + ChunkBytes));
            throw error;
        }
        Memory = start;
        (_modified, _anonymous) = (new PageSet(_chunks), new PageSet(_chunks));
        _spares = new SpareChunks(ChunkBytes);
        _resident = new byte[Math.Max(chunkPages, TreeLayout.Fanout)];
        maxMappedBytes ??= MappedMemories * GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        _used = new UsedChunks(_chunks, maxMappedBytes.Value / ChunkBytes);
    }

    private int ChunkBytes => _chunkPages * PageBytes;

    public byte* Memory { get; private set; }

    /// <summary>
    /// Turns the kernel's readahead off: the first write to a hole would also read its neighbours' zeros, which doubles
    /// the time to fill new pages. <see cref="ImageReadahead"/> takes its place.
    /// </summary>
    public void ExpectRandomAccess() => _ = LibC.Advise(Memory, (nuint)_bytes, LibC.MadvRandom);

    public void ExpectHoleFrom(long page) => _firstHole = (page + _chunkPages - 1) / _chunkPages;

    public ulong FindResident(long firstPage, int count)
    {
        if (LibC.FindResident(Memory + (firstPage * PageBytes), (nuint)(count * PageBytes), _resident) != 0)
        {
            return ulong.MaxValue;
        }
        ulong pages = 0;
        for (int i = 0; i < count; i++)
        {
            pages |= (ulong)(_resident[i] & 1) << i;
        }
        return pages;
    }

    public void BeforeUsing(long firstPage, PageSet modified, PageSet saving)
    {
        long chunk = firstPage / _chunkPages;
        if (chunk < _chunks && _used.NoteUsed(chunk))
        {
            Sweep(modified, saving);
            _used.NoteUsed(chunk);
        }
    }

    public void BeforeModifying(long page, PageSet modified, PageSet saving)
    {
        long chunk = page / _chunkPages;
        if (chunk >= _chunks || _anonymous.Contains(chunk))
        {
            return;
        }
        bool isHole = chunk >= _firstHole && !_modified.Contains(chunk);
        // Even if the chunk stays file-backed, it is no longer a hole.
        _modified.Add(chunk);
        bool isOurs = modified.Contains(page) || saving.Contains(page);
        if ((!isHole && (isOurs || !CountFault(chunk))) || _anonymous.Count * ChunkBytes >= MaxAnonymousBytes)
        {
            return;
        }
        byte* start = Memory + (chunk * ChunkBytes);
        Span<byte> content = default;
        if (!isHole && !TryCopyChunk(chunk, modified, saving, out content))
        {
            return;
        }
        Span<byte> memory = new(start, ChunkBytes);
        if (_spares.TryTake(start))
        {
            // A hole has nothing to copy.
            memory[content.Length..].Clear();
        }
        else if (LibC.MapAnonymousMemory(start, ChunkBytes, LibC.ProtRead | LibC.ProtWrite) == start)
        {
            _ = LibC.Advise(start, (nuint)ChunkBytes, LibC.MadvHugePage);
        }
        else
        {
            return;
        }
        content.CopyTo(memory);
        _anonymous.Add(chunk);
        _unreadable.RemoveAll(unreadable => unreadable / _chunkPages == chunk);
    }

    public bool ShowsFile(long page) => !IsAnonymous(page) && !_unreadable.Contains(page);

    public bool TryRead(long firstPage, Span<byte> content)
    {
        try
        {
            if (_file.IsHole(firstPage * PageBytes, content.Length))
            {
                // Typical of the reply table and of removed files. Reading a hole would fill the page cache with zeros.
                content.Clear();
            }
            else
            {
                _file.Read(firstPage * PageBytes, content);
            }
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    public ulong FindPrivate(long firstPage, int count) =>
        PageMap.FindCopies((nint)(Memory + (firstPage * PageBytes)), count);

    public void ReplaceUnreadable(long page)
    {
        byte* start = Memory + (page * PageBytes);
        if (IsAnonymous(page))
        {
            new Span<byte>(start, PageBytes).Clear();
        }
        else if (LibC.MapAnonymousMemory(start, PageBytes, LibC.ProtRead | LibC.ProtWrite) == start)
        {
            _unreadable.Add(page);
        }
        else
        {
            throw LibC.MappingError("replacing a page of state.image that cannot be read");
        }
    }

    /// <summary>
    /// Drops the private copies of saved pages that have not been modified since, and prefaults the file's cached pages
    /// in their place: readers take no fault, and the kernel evicts mapped pages later than unmapped ones.
    /// </summary>
    public IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, Func<long, bool> isHole)
    {
        for (long chunk = _anonymous.Next(0); chunk >= 0; chunk = _anonymous.Next(chunk + 1))
        {
            RemapChunk(chunk, modified, isHole);
            yield return _chunkPages;
        }
        _faults.Clear();
        _faults.TrimExcess();
        _unreadable.RemoveAll(page => saved.Contains(page) && !modified.Contains(page) && TryMapFile(page, 1));
        long page = saved.Next(0);
        while (page >= 0)
        {
            long first = page;
            while (page < _bytes / PageBytes && page - first < MaxRemapPages && saved.Contains(page)
                && !modified.Contains(page) && !IsAnonymous(page))
            {
                page++;
            }
            DropCopies(first, page - first);
            Prefault(first, page, isHole);
            yield return (int)(page - first) + CallPages;
            page = saved.Next(Math.Max(page, first + 1));
        }
    }

    public void Release(long firstPage, long count) => DropCopies(firstPage, count);

    public void Dispose()
    {
        if (Memory != null)
        {
            LibC.Unmap(_reserved, (nuint)(_bytes + ChunkBytes));
            _spares.Dispose();
            Memory = null;
            _modified.Dispose();
            _anonymous.Dispose();
            _used.Dispose();
        }
    }

    /// <summary>Whether chunks have memory that a new mapping of the file would lose.</summary>
    private bool HasPrivatePages(long firstChunk, long endChunk, PageSet modified, PageSet saving)
    {
        (long first, long end) = (firstChunk * _chunkPages, endChunk * _chunkPages);
        return IsInside(_anonymous.Next(firstChunk) * _chunkPages) || IsInside(modified.Next(first))
            || IsInside(saving.Next(first)) || _unreadable.Exists(IsInside);

        bool IsInside(long page) => page >= first && page < end;
    }

    private void Sweep(PageSet modified, PageSet saving) => _used.Sweep((first, end) =>
        !HasPrivatePages(first, end, modified, saving) && TryMapFile(first * _chunkPages, (end - first) * _chunkPages));

    /// <summary>Whether reading a chunk would wait for the disk.</summary>
    private bool IsCold(long chunk)
    {
        long first = chunk * _chunkPages;
        if (_file.SeekMayBlock == true
            || LibC.FindResident(Memory + (first * PageBytes), (nuint)ChunkBytes, _resident) != 0)
        {
            return false;
        }
        for (int start = 0, end; start < _chunkPages; start = end + 1)
        {
            end = start;
            while (end < _chunkPages && (_resident[end] & 1) == 0)
            {
                end++;
            }
            if (end > start && !_file.IsHole((first + start) * PageBytes, (long)(end - start) * PageBytes))
            {
                return true;
            }
        }
        return false;
    }

    private bool CountFault(long chunk)
    {
        ref int faults = ref CollectionsMarshal.GetValueRefOrAddDefault(_faults, chunk, out _);
        return ++faults >= Math.Max(MaxFaults, _spares.IsEmpty ? _chunkPages / FreshChunkPart : 0);
    }

    private bool IsAnonymous(long page) => page / _chunkPages < _chunks && _anonymous.Contains(page / _chunkPages);

    /// <summary>
    /// Copies a chunk. Unmodified pages are read from the file, which is faster than faulting them in.
    /// </summary>
    /// <returns>False if the file cannot be read there, or only from the disk.</returns>
    private bool TryCopyChunk(long chunk, PageSet modified, PageSet saving, out Span<byte> copy)
    {
        copy = Copies(ChunkBytes);
        if (IsCold(chunk) || !TryRead(chunk * _chunkPages, copy))
        {
            _faults.Remove(chunk);
            return false;
        }
        for (int i = 0; i < _chunkPages; i++)
        {
            long page = (chunk * _chunkPages) + i;
            if (modified.Contains(page) || saving.Contains(page))
            {
                new Span<byte>(Memory + (page * PageBytes), PageBytes).CopyTo(copy[(i * PageBytes)..]);
            }
        }
        return true;
    }

    private Span<byte> Copies(int bytes)
    {
        if (_copies.Length < bytes)
        {
            _copies = new byte[bytes];
        }
        return _copies.AsSpan(0, bytes);
    }

    /// <summary>
    /// Remaps an anonymous chunk to the file, unless it has so many dirty pages that it would not stay so.
    /// </summary>
    private void RemapChunk(long chunk, PageSet modified, Func<long, bool> isHole)
    {
        long first = chunk * _chunkPages;
        int count = 0;
        for (int i = 0; i < _chunkPages; i++)
        {
            if (modified.Contains(first + i))
            {
                count++;
            }
        }
        if (count < MaxFaults && TryRemapChunk(first, count, modified))
        {
            _anonymous.Remove(chunk);
            if (chunk > 0 && _anonymous.Contains(chunk - 1) && IsAnonymous(first + _chunkPages))
            {
                _used.NoteIsolated(chunk);
            }
            Prefault(first, first + _chunkPages, page => modified.Contains(page) || isHole(page));
        }
    }

    private bool TryMapFile(long firstPage, long count)
    {
        byte* start = Memory + (firstPage * PageBytes);
        if (!_file.TryMap(start, count * PageBytes, firstPage * PageBytes))
        {
            return false;
        }
        // Like its neighbours, so that the kernel merges the mappings.
        _ = LibC.Advise(start, (nuint)(count * PageBytes), LibC.MadvRandom);
        return true;
    }

    /// <param name="count">The number of the chunk's dirty pages, whose content is preserved.</param>
    private bool TryRemapChunk(long first, int count, PageSet modified)
    {
        byte* start = Memory + (first * PageBytes);
        long end = first + _chunkPages;
        Span<byte> copies = Copies(count * PageBytes);
        for (long page = NextIn(first); page >= 0; page = NextIn(page + 1))
        {
            new Span<byte>(Memory + (page * PageBytes), PageBytes).CopyTo(copies);
            copies = copies[PageBytes..];
        }
        bool isPooled = _spares.TryKeep(start);
        if (!TryMapFile(first, _chunkPages))
        {
            bool isBack = !isPooled || _spares.TryTake(start);
            BfsAssert.That(isBack);
            return false;
        }
        copies = _copies;
        for (long page = NextIn(first); page >= 0; page = NextIn(page + 1))
        {
            copies[..PageBytes].CopyTo(new Span<byte>(Memory + (page * PageBytes), PageBytes));
            copies = copies[PageBytes..];
        }
        return true;

        long NextIn(long page) => page < end && modified.Next(page) is var next && next < end ? next : -1;
    }

    private void DropCopies(long firstPage, long count)
    {
        if (count > 0
            && LibC.Advise(Memory + (firstPage * PageBytes), (nuint)(count * PageBytes), LibC.MadvDontNeed) != 0)
        {
            throw LibC.Error("madvise");
        }
    }

    /// <summary>
    /// Prefaults runs of cached pages. Skips holes, short runs and uncached pages, so it never waits for the disk.
    /// </summary>
    private void Prefault(long first, long end, Func<long, bool> isHole)
    {
        if (end - first < MinPrefaultPages)
        {
            return;
        }
        var kept = new byte[end - first];
        long start = first;
        _ = LibC.FindResident(Memory + (first * PageBytes), (nuint)(kept.Length * PageBytes), kept);
        for (long page = first; page < end; page++)
        {
            if (!IsWanted(page))
            {
                continue;
            }
            first = page;
            while (page < end && IsWanted(page))
            {
                page++;
            }
            if (page - first >= MinPrefaultPages)
            {
                // Unknown before Linux 5.14.
                _ = LibC.Advise(Memory + (first * PageBytes), (nuint)((page - first) * PageBytes),
                    LibC.MadvPopulateRead);
            }
        }

        bool IsWanted(long page) => (kept[page - start] & 1) != 0 && !isHole(page);
    }
}
