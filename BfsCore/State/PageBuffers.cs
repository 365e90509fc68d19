using System.Runtime.InteropServices;

namespace BfsCore.State;

/// <summary>A pool of page-sized native buffers for copy-on-write.</summary>
internal sealed unsafe class PageBuffers : IDisposable
{
    /// <summary>The pool retains at most 16 MB.</summary>
    public const int MaxFree = 4096;

    private readonly Stack<nint> _free = new(MaxFree);

    /// <summary>Buffers that have been taken and not returned.</summary>
    public long InUse { get; private set; }

    public byte* Take()
    {
        InUse++;
        return _free.Count > 0 ? (byte*)_free.Pop() : (byte*)NativeMemory.Alloc(PagedState.PageBytes);
    }

    public void Return(byte* buffer)
    {
        InUse--;
        if (_free.Count < MaxFree)
        {
            _free.Push((nint)buffer);
        }
        else
        {
            NativeMemory.Free(buffer);
        }
    }

    public void Dispose()
    {
        while (_free.Count > 0)
        {
            NativeMemory.Free((byte*)_free.Pop());
        }
    }
}
