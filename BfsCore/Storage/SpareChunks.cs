using BfsCore.Platform;

namespace BfsCore.Storage;

/// <summary>
/// A pool of the memory of saved chunks, which is moved to where it is needed next. Allocating and zeroing fresh
/// memory, on a virtual machine also by its host, is the largest cost of a write. The kernel may reclaim pooled memory
/// under pressure.
/// </summary>
internal sealed unsafe class SpareChunks : IDisposable
{
    /// <summary>About what is modified between two saves and during one.</summary>
    private const long MaxBytes = 128L << 20;

    private readonly int _chunkBytes;
    private readonly byte* _reserved;
    private readonly byte* _first;
    private int _capacity;
    private int _count;

    /// <param name="chunkBytes">A power of two.</param>
    public SpareChunks(int chunkBytes)
    {
        _chunkBytes = chunkBytes;
        void* reserved = LibC.MapAnonymousMemory(null, MaxBytes + chunkBytes, LibC.ProtNone);
        if (reserved != LibC.MapFailed)
        {
            _reserved = (byte*)reserved;
            _first = LibC.Align(_reserved, chunkBytes);
            _capacity = (int)(MaxBytes / chunkBytes);
        }
    }

    public bool IsEmpty => _count == 0;

    /// <summary>Moves a chunk's memory into the pool. The caller must replace the mapping that is left.</summary>
    /// <returns>Whether it was moved; if not, it is unchanged.</returns>
    public bool TryKeep(byte* chunk)
    {
        if (_count >= _capacity)
        {
            return false;
        }
        byte* place = _first + ((long)_count * _chunkBytes);
        if (!TryMove(chunk, place))
        {
            // Unsupported before Linux 5.7.
            _capacity = 0;
            return false;
        }
        _count++;
        _ = LibC.Advise(place, (nuint)_chunkBytes, LibC.MadvFree);
        return true;
    }

    /// <summary>Moves the chunk that was pooled last to an address. Its content is undefined.</summary>
    /// <returns>Whether there was one; if not, the address may be unmapped.</returns>
    public bool TryTake(byte* to) => _count > 0 && TryMove(_first + (--_count * (long)_chunkBytes), to);

    public void Dispose()
    {
        if (_reserved != null)
        {
            LibC.Unmap(_reserved, (nuint)(MaxBytes + _chunkBytes));
        }
    }

    /// <summary>The addresses stay reserved.</summary>
    private bool TryMove(byte* from, byte* to) =>
        LibC.Remap(from, (nuint)_chunkBytes, (nuint)_chunkBytes, LibC.RemapMayMove | LibC.RemapFixed
            | LibC.RemapDontUnmap, to) == to;
}
