using System.Runtime.InteropServices;

namespace BfsCore.State;

/// <summary>A pool of page-sized native buffers for copy-on-write.</summary>
internal sealed unsafe class PageBuffers : IDisposable
{
    /// <summary>The pool retains at most 16 MB.</summary>
    public const int MaxFree = 4096;

    private readonly nint[] _free = new nint[MaxFree];
    private int _freeCount;

    /// <summary>Buffers that have been taken and not returned.</summary>
    public long InUse { get; private set; }

    public byte* Take()
    {
        InUse++;
        return _freeCount > 0 ? (byte*)_free[--_freeCount] : (byte*)NativeMemory.Alloc(PagedState.PageBytes);
    }

    public void Return(byte* buffer)
    {
        InUse--;
        if (_freeCount < MaxFree)
        {
            _free[_freeCount++] = (nint)buffer;
        }
        else
        {
            NativeMemory.Free(buffer);
        }
    }

    public void Dispose()
    {
        while (_freeCount > 0)
        {
            NativeMemory.Free((byte*)_free[--_freeCount]);
        }
    }
}
