using System.Runtime.InteropServices;

namespace BfsCore.Platform;

/// <summary>
/// Zeroed native memory of any size that is committed on first write, so that per-page tables cost memory only for the
/// pages in use.
/// </summary>
internal sealed unsafe class SparseMemory : IDisposable
{
    /// <summary>More is cleared by a new mapping: madvise may keep the page tables, and walk them each time.</summary>
    private const long MaxAdvisedBytes = 64 << 20;

    private readonly nuint _bytes;

    public SparseMemory(long bytes)
    {
        _bytes = (nuint)bytes;
        if (OperatingSystem.IsWindows())
        {
            Start = (byte*)NativeMemory.AllocZeroed(_bytes);
            return;
        }
        void* start = LibC.MapAnonymousMemory(null, bytes, LibC.ProtRead | LibC.ProtWrite);
        Start = start == LibC.MapFailed ? throw LibC.MappingError($"reserving {bytes} bytes") : (byte*)start;
    }

    public byte* Start { get; private set; }

    /// <summary>Zeroes the memory and releases it.</summary>
    public void Clear()
    {
        if (!OperatingSystem.IsWindows() && _bytes > MaxAdvisedBytes
            && LibC.MapAnonymousMemory(Start, (long)_bytes, LibC.ProtRead | LibC.ProtWrite) == Start)
        {
            return;
        }
        if (OperatingSystem.IsWindows() || LibC.Advise(Start, _bytes, LibC.MadvDontNeed) != 0)
        {
            NativeMemory.Clear(Start, _bytes);
        }
    }

    public void Dispose()
    {
        if (Start == null)
        {
            return;
        }
        if (OperatingSystem.IsWindows())
        {
            NativeMemory.Free(Start);
        }
        else
        {
            LibC.Unmap(Start, _bytes);
        }
        Start = null;
    }
}
