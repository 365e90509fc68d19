using System.Runtime.InteropServices;
using BfsCore.Hosting;

namespace BfsCore.State;

/// <summary>
/// Native memory that starts as zeros and takes none until it is written, of any size: what is kept for each page of a
/// state follows the pages that are in use.
/// </summary>
internal sealed unsafe class SparseMemory : IDisposable
{
    private readonly nuint _bytes;

    public SparseMemory(long bytes)
    {
        _bytes = (nuint)bytes;
        if (OperatingSystem.IsWindows())
        {
            Start = (byte*)NativeMemory.AllocZeroed(_bytes);
            return;
        }
        void* start = LibC.MapPlain(null, bytes, LibC.ProtRead | LibC.ProtWrite);
        Start = start == LibC.MapFailed ? throw LibC.MappingError($"reserving {bytes} bytes") : (byte*)start;
    }

    public byte* Start { get; private set; }

    /// <summary>Makes all of it zeros again, and gives it back.</summary>
    public void Clear()
    {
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
