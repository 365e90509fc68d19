using System.Buffers.Binary;
using BfsCore.Model;

namespace BfsCore.Collections;

/// <summary>
/// A page of a <see cref="PageTree"/>: records in the order of their keys, without gaps.
///
///     0 is inner u16   2 records u16   4 bytes of all records u16   8 first child u32   16 where each record is, u16
///     records, at the end of the page: key length u16   value length u16   key   content
///
/// The content is the value; its first page u32 if it is longer than <see cref="MaxInlineBytes"/>; in an inner page the
/// child u32 with the keys from this one on.
/// </summary>
internal static class TreePage
{
    public const int MaxKeyBytes = 512;
    public const int MaxInlineBytes = 512;
    public const int PointerBytes = sizeof(uint);

    private const int PageBytes = RegionPages.PageBytes;
    private const int CountAt = 2;
    private const int UsedAt = 4;
    private const int FirstChildAt = 8;
    private const int SlotsAt = 16;
    private const int SlotBytes = 2;
    private const int HeadBytes = 4;

    public static bool IsInner(ReadOnlySpan<byte> page) => page[0] != 0;

    public static int Count(ReadOnlySpan<byte> page) => U16(page, CountAt);

    /// <summary>The child with the keys before the first record's.</summary>
    public static uint FirstChild(ReadOnlySpan<byte> page) =>
        BinaryPrimitives.ReadUInt32LittleEndian(page[FirstChildAt..]);

    public static void MakeInner(Span<byte> page, uint firstChild)
    {
        page[0] = 1;
        BinaryPrimitives.WriteUInt32LittleEndian(page[FirstChildAt..], firstChild);
    }

    public static ReadOnlySpan<byte> Key(ReadOnlySpan<byte> page, int index) =>
        page.Slice(Offset(page, index) + HeadBytes, U16(page, Offset(page, index)));

    public static int ValueBytes(ReadOnlySpan<byte> page, int index) => U16(page, Offset(page, index) + 2);

    public static ReadOnlySpan<byte> Content(ReadOnlySpan<byte> page, int index)
    {
        int at = Offset(page, index);
        return page.Slice(at + HeadBytes + U16(page, at), ContentBytes(U16(page, at + 2)));
    }

    /// <param name="index">-1: the first child.</param>
    public static uint Child(ReadOnlySpan<byte> page, int index) =>
        index < 0 ? FirstChild(page) : BinaryPrimitives.ReadUInt32LittleEndian(Content(page, index));

    /// <summary>The first record whose key is not before this one.</summary>
    public static int Find(ReadOnlySpan<byte> page, ReadOnlySpan<byte> key, out bool found)
    {
        (int low, int high) = (0, Count(page));
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (Key(page, middle).SequenceCompareTo(key) < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }
        found = low < Count(page) && Key(page, low).SequenceEqual(key);
        return low;
    }

    public static int ContentBytes(int valueBytes) => valueBytes > MaxInlineBytes ? PointerBytes : valueBytes;

    public static int RecordBytes(int keyBytes, int contentBytes) => SlotBytes + HeadBytes + keyBytes + contentBytes;

    public static int FreeBytes(ReadOnlySpan<byte> page) =>
        PageBytes - SlotsAt - (SlotBytes * Count(page)) - U16(page, UsedAt);

    public static void Insert(Span<byte> page, int index, ReadOnlySpan<byte> key, int valueBytes,
        ReadOnlySpan<byte> content)
    {
        int count = Count(page), used = U16(page, UsedAt) + HeadBytes + key.Length + content.Length;
        int at = PageBytes - used;
        Span<byte> slots = page.Slice(SlotsAt, SlotBytes * (count + 1));
        BfsAssert.That(index <= count && SlotsAt + slots.Length <= at);
        slots[(SlotBytes * index)..^SlotBytes].CopyTo(slots[(SlotBytes * (index + 1))..]);
        Write(page, SlotsAt + (SlotBytes * index), at);
        Write(page, CountAt, count + 1);
        Write(page, UsedAt, used);
        Write(page, at, key.Length);
        Write(page, at + 2, valueBytes);
        key.CopyTo(page[(at + HeadBytes)..]);
        content.CopyTo(page[(at + HeadBytes + key.Length)..]);
    }

    /// <summary>Compacts the page, so that the free space stays contiguous and zeroed.</summary>
    public static void Remove(Span<byte> page, int index)
    {
        int count = Count(page), used = U16(page, UsedAt), at = Offset(page, index);
        int size = HeadBytes + Key(page, index).Length + Content(page, index).Length, start = PageBytes - used;
        page[start..at].CopyTo(page[(start + size)..]);
        page.Slice(start, size).Clear();
        Span<byte> slots = page.Slice(SlotsAt, SlotBytes * count);
        slots[(SlotBytes * (index + 1))..].CopyTo(slots[(SlotBytes * index)..]);
        slots[^SlotBytes..].Clear();
        Write(page, CountAt, count - 1);
        Write(page, UsedAt, used - size);
        for (int i = 0; i < count - 1; i++)
        {
            if (Offset(page, i) < at)
            {
                Write(page, SlotsAt + (SlotBytes * i), Offset(page, i) + size);
            }
        }
    }

    /// <summary>The split point nearest to half of the page: both halves have space for any record.</summary>
    public static int Middle(ReadOnlySpan<byte> page)
    {
        int half = U16(page, UsedAt) / 2, before = 0, index = 0;
        while (true)
        {
            int size = HeadBytes + Key(page, index).Length + Content(page, index).Length;
            if (before + (size / 2) >= half)
            {
                return Math.Max(1, index);
            }
            before += size;
            index++;
        }
    }

    /// <summary>Moves the records from <paramref name="index"/> on to a page that has none.</summary>
    public static void MoveFrom(Span<byte> page, int index, Span<byte> to)
    {
        for (int i = index; i < Count(page); i++)
        {
            Insert(to, i - index, Key(page, i), ValueBytes(page, i), Content(page, i));
        }
        while (Count(page) > index)
        {
            Remove(page, Count(page) - 1);
        }
    }

    private static int Offset(ReadOnlySpan<byte> page, int index) => U16(page, SlotsAt + (SlotBytes * index));

    private static int U16(ReadOnlySpan<byte> page, int at) => BinaryPrimitives.ReadUInt16LittleEndian(page[at..]);

    private static void Write(Span<byte> page, int at, int value) =>
        BinaryPrimitives.WriteUInt16LittleEndian(page[at..], (ushort)value);
}
