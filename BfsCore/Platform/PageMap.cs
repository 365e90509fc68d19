using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Platform;

/// <summary>
/// Asks the kernel which pages of a private file mapping are copies. That touches no page, and adds no page table.
/// </summary>
internal static class PageMap
{
    private const int PageBytes = 4096;
    private const ulong Present = 1UL << 63;
    private const ulong Swapped = 1UL << 62;
    private const ulong OfFile = 1UL << 61;

    private static readonly SafeFileHandle? s_file = TryOpen();

    /// <returns>One bit for each of at most 64 pages; none if the kernel does not say.</returns>
    public static ulong FindCopies(nint address, int count)
    {
        Span<ulong> entries = stackalloc ulong[count];
        long offset = (long)address / PageBytes * sizeof(ulong);
        int bytes = s_file is null ? 0 : RandomAccess.Read(s_file, MemoryMarshal.AsBytes(entries), offset);
        ulong copies = 0;
        for (int i = 0; i < bytes / sizeof(ulong); i++)
        {
            if ((entries[i] & (Present | Swapped)) != 0 && (entries[i] & OfFile) == 0)
            {
                copies |= 1UL << i;
            }
        }
        return copies;
    }

    private static SafeFileHandle? TryOpen()
    {
        try
        {
            return SmallFile.Open("/proc/self/pagemap");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
