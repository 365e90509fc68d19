namespace BfsCore.Hosting.Storage;

/// <summary>
/// Memory of chunks that were saved, for the next ones. New memory has to be found and cleared by the system, and on a
/// virtual machine by its host too, which takes longer than all else that writing does; what is kept here is moved to
/// where it is needed. The system may have it when it is short of memory.
/// </summary>
internal sealed unsafe class SpareChunks : IDisposable
{
    /// <summary>As much as is usually modified from one save to the next, and while one is under way.</summary>
    private const long MostBytes = 128L << 20;

    private readonly int _chunkBytes;
    private readonly byte* _reserved;
    private readonly byte* _first;
    private int _most;
    private int _count;

    /// <param name="chunkBytes">A power of two.</param>
    public SpareChunks(int chunkBytes)
    {
        _chunkBytes = chunkBytes;
        void* reserved = LibC.MapPlain(null, MostBytes + chunkBytes, LibC.ProtNone);
        if (reserved != LibC.MapFailed)
        {
            _reserved = (byte*)reserved;
            _first = LibC.Align(_reserved, chunkBytes);
            _most = (int)(MostBytes / chunkBytes);
        }
    }

    /// <summary>Keeps a chunk's memory. What is in its place afterwards is not said, and to be replaced.</summary>
    /// <returns>Whether it was kept; if not, it is where it was.</returns>
    public bool TryKeep(byte* chunk)
    {
        if (_count >= _most)
        {
            return false;
        }
        byte* place = _first + ((long)_count * _chunkBytes);
        if (!TryMove(chunk, place))
        {
            // As before Linux 5.7.
            _most = 0;
            return false;
        }
        _count++;
        _ = LibC.Advise(place, (nuint)_chunkBytes, LibC.MadvFree);
        return true;
    }

    /// <summary>Puts the chunk that was kept last there, with whatever content.</summary>
    /// <returns>Whether there was one; if not, nothing may be mapped there.</returns>
    public bool TryTake(byte* to) => _count > 0 && TryMove(_first + (--_count * (long)_chunkBytes), to);

    public void Dispose()
    {
        if (_reserved != null)
        {
            LibC.Unmap(_reserved, (nuint)(MostBytes + _chunkBytes));
        }
    }

    /// <summary>The addresses stay reserved.</summary>
    private bool TryMove(byte* from, byte* to) =>
        LibC.Remap(from, (nuint)_chunkBytes, (nuint)_chunkBytes, LibC.RemapMayMove | LibC.RemapFixed
            | LibC.RemapDontUnmap, to) == to;
}
