using System.Buffers.Binary;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Collections;

/// <summary>
/// The page allocator of a region. Page 0 holds the free list and the directory of collections. A free page is zero
/// except for the number of the next free one.
///
///    0 magic u64   8 pages ever used u32   12 first free page u32   16 free pages u32
///   64 collections of 64 bytes each:
///      0 bytes of its name u8   1 name   44 root u32   48 count i64   56 next number i64
/// </summary>
internal sealed class RegionPages
{
    public const int PageBytes = PagedState.PageBytes;
    public const int MaxNameBytes = 43;
    public const int MaxCollections = (PageBytes - FirstEntryAt) / EntryBytes;

    private const ulong Magic = 0x3130_4C4C_4F43_4642; // "BFCOLL01"
    private const int UsedAt = 8;
    private const int FreeAt = 12;
    private const int FreeCountAt = 16;
    private const int FirstEntryAt = 64;
    private const int EntryBytes = 64;
    private const int RootAt = 44;
    private const int CountAt = 48;
    private const int NextAt = 56;

    private readonly StateRegion _region;
    private readonly long _pages;

    public RegionPages(StateRegion region)
    {
        _region = region;
        _pages = Math.Min(region.SizeBytes / PageBytes, uint.MaxValue);
        if (_pages < 2 || region.Get<ulong>(0) is not (0 or Magic))
        {
            throw new ArgumentException("a region for collections has two pages at least, and holds nothing else",
                nameof(region));
        }
    }

    /// <summary>The number of pages that can still be allocated.</summary>
    public long Available => _pages - Math.Max(1, _region.Get<uint>(UsedAt)) + _region.Get<uint>(FreeCountAt);

    public ReadOnlySpan<byte> Read(uint page) => _region.Read((long)page * PageBytes, PageBytes);

    public Span<byte> Modify(uint page) => _region.Modify((long)page * PageBytes, PageBytes);

    /// <summary>Allocates a zeroed page; one must be available.</summary>
    public uint Allocate()
    {
        BfsAssert.That(Available > 0);
        uint free = _region.Get<uint>(FreeAt);
        if (free == 0)
        {
            ref uint used = ref _region.Modify<uint>(UsedAt);
            used = Math.Max(1, used) + 1;
            return used - 1;
        }
        Span<byte> page = Modify(free);
        _region.Modify<uint>(FreeAt) = BinaryPrimitives.ReadUInt32LittleEndian(page);
        _region.Modify<uint>(FreeCountAt)--;
        page.Clear();
        return free;
    }

    public void Free(uint page)
    {
        BfsAssert.That(page > 0);
        Span<byte> content = Modify(page);
        content.Clear();
        BinaryPrimitives.WriteUInt32LittleEndian(content, _region.Get<uint>(FreeAt));
        _region.Modify<uint>(FreeAt) = page;
        _region.Modify<uint>(FreeCountAt)++;
    }

    /// <summary>A collection's entry; the default until something has been stored in it.</summary>
    public CollectionEntry Find(ReadOnlySpan<byte> name)
    {
        int at = EntryOf(name);
        return at < 0 ? default : new CollectionEntry(_region.Get<uint>(at + RootAt), _region.Get<long>(at + CountAt),
            _region.Get<long>(at + NextAt));
    }

    /// <summary>Whether there is space for a collection of that name.</summary>
    public bool CanStore(ReadOnlySpan<byte> name) => EntryOf(name) >= 0 || EntryOf([]) >= 0;

    public void Store(ReadOnlySpan<byte> name, CollectionEntry entry)
    {
        int at = EntryOf(name);
        if (at < 0)
        {
            at = EntryOf([]);
            BfsAssert.That(at >= 0);
            _region.Modify<ulong>(0) = Magic;
            _region.Modify<byte>(at) = (byte)name.Length;
            name.CopyTo(_region.Modify(at + 1, name.Length));
        }
        _region.Modify<uint>(at + RootAt) = entry.Root;
        _region.Modify<long>(at + CountAt) = entry.Count;
        _region.Modify<long>(at + NextAt) = entry.Next;
    }

    /// <param name="name">Empty: the first unused entry.</param>
    private int EntryOf(ReadOnlySpan<byte> name)
    {
        for (int at = FirstEntryAt; at < PageBytes; at += EntryBytes)
        {
            int length = _region.Get<byte>(at);
            if (length == name.Length && _region.Read(at + 1, length).SequenceEqual(name))
            {
                return at;
            }
            if (length == 0)
            {
                break;
            }
        }
        return -1;
    }
}

/// <summary>A collection's root page, its count, and for a log the number of its next entry.</summary>
internal readonly record struct CollectionEntry(uint Root, long Count, long Next);
