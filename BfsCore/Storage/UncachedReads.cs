using BfsCore.Platform;
using BfsCore.State;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Storage;

/// <summary>
/// Reads a <see cref="LongFile"/> through a descriptor of its own, and leaves the page cache as it was. Direct I/O
/// would miss damage in cached pages, which are what the replica uses.
/// </summary>
internal static unsafe class UncachedReads
{
    private const int PageBytes = PagedState.PageBytes;

    /// <inheritdoc cref="IStorageSystem.ReadAside"/>
    public static void Read(string path, long offset, Span<byte> bytes, bool caches)
    {
        while (!bytes.IsEmpty)
        {
            (long segment, long at) = Math.DivRem(offset, LongFile.UsualPieceBytes);
            int count = (int)Math.Min(bytes.Length, LongFile.UsualPieceBytes - at);
            using SafeFileHandle file = SmallFile.Open(segment == 0 ? path : $"{path}.{segment}");
            ReadSegment(file, at, bytes[..count], caches);
            offset += count;
            bytes = bytes[count..];
        }
    }

    private static void ReadSegment(SafeFileHandle file, long offset, Span<byte> bytes, bool caches)
    {
        // Pages that the kernel read ahead would count as cached in the next call.
        _ = LibC.AdviseFile(file, 0, 0, LibC.FadvRandom);
        long start = offset - (offset % PageBytes);
        byte[] wasCached = caches ? [] : FindCached(file, start, offset + bytes.Length - start);
        while (!bytes.IsEmpty)
        {
            int count = RandomAccess.Read(file, bytes, offset);
            if (count == 0)
            {
                throw new EndOfStreamException($"the file has no byte {offset}");
            }
            offset += count;
            bytes = bytes[count..];
        }
        for (int first = 0, end; first < wasCached.Length; first = end + 1)
        {
            end = first;
            while (end < wasCached.Length && (wasCached[end] & 1) == 0)
            {
                end++;
            }
            if (end > first)
            {
                _ = LibC.AdviseFile(file, start + (first * PageBytes), (end - first) * PageBytes, LibC.FadvDontNeed);
            }
        }
    }

    /// <returns>A byte for each page, whose low bit is set if it is cached; none if that is unknown.</returns>
    private static byte[] FindCached(SafeFileHandle file, long offset, long length)
    {
        void* mapping = LibC.Map(null, (nuint)length, LibC.ProtRead, LibC.MapPrivate, file, offset);
        if (mapping == LibC.MapFailed)
        {
            return [];
        }
        var isCached = new byte[(length + PageBytes - 1) / PageBytes];
        bool isKnown = LibC.FindResident(mapping, (nuint)length, isCached) == 0;
        LibC.Unmap(mapping, (nuint)length);
        return isKnown ? isCached : [];
    }
}
