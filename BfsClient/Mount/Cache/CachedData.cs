using System.Runtime.InteropServices;

namespace BfsClient.Mount.Cache;

/// <summary>
/// A file's whole data at a change time, with all local writes since, whether or not the replicas have them. Owned by
/// the <see cref="DataCache"/>.
/// </summary>
internal sealed unsafe class CachedData(CachedInode inode, long ctimeNanos, CacheStamp stamp, bool isNew)
{
    /// <summary>The buffer grows in steps of this size; that of a small file by at least a quarter.</summary>
    public const int ChunkBytes = 64 << 10;

    // Native memory: the garbage collector would copy all data from each generation to the next.
    private byte* _memory;

    public CachedInode Inode => inode;

    /// <summary>The file's size.</summary>
    public int Length { get; private set; }

    /// <summary>The stamp of the request that brought or confirmed the data.</summary>
    public CacheStamp Stamp { get; private set; } = stamp;

    /// <summary>The change time of this version, apart from writes in flight.</summary>
    public long CtimeNanos { get; private set; } = ctimeNanos;

    /// <summary>
    /// False if another mount may have changed the file between two local mutations, which the change time does not
    /// show.
    /// </summary>
    public bool IsExact { get; private set; } = true;

    /// <summary>
    /// Its change time is that of an unleased local write, so it may lack earlier writes of other mounts.
    /// </summary>
    public bool MayLackWrites { get; private set; }

    /// <summary>
    /// An append has no result yet. If another mount has appended too, its real offset differs from the cached one.
    /// </summary>
    public bool HasAppended { get; set; }

    /// <summary>The file was empty when it was cached or last truncated.</summary>
    public bool IsNew { get; private set; } = isNew;

    /// <summary>
    /// A write to a new file did not start at its end. More such writes will follow, and the data will be read back.
    /// </summary>
    public bool IsWrittenOutOfOrder { get; private set; }

    /// <summary>Its node in the LRU list of the <see cref="DataCache"/>.</summary>
    public LinkedListNode<CachedData>? LruNode { get; set; }

    public int CapacityBytes { get; private set; }

    private Span<byte> Bytes => new(_memory, CapacityBytes);

    /// <summary>A later reply has the same change time.</summary>
    public void Confirm(in CacheStamp later)
    {
        if (IsExact)
        {
            Stamp = Stamp.Max(later);
        }
    }

    /// <summary>Takes the change time of a local mutation that the data already contains.</summary>
    /// <param name="isLeased">No other mount can have changed the file before that mutation.</param>
    public void NoteMutation(long newCtimeNanos, bool isLeased)
    {
        IsExact &= isLeased;
        MayLackWrites |= !IsExact;
        CtimeNanos = newCtimeNanos;
    }

    /// <summary>Grows the buffer to at least this size.</summary>
    public void Reserve(int bytes)
    {
        int capacity = bytes > ChunkBytes ? (bytes + ChunkBytes - 1) / ChunkBytes * ChunkBytes
            : Math.Clamp(CapacityBytes * 5 / 4, bytes, ChunkBytes);
        _memory = (byte*)NativeMemory.Realloc(_memory, (nuint)capacity);
        CapacityBytes = capacity;
    }

    public void Release()
    {
        NativeMemory.Free(_memory);
        _memory = null;
        Length = CapacityBytes = 0;
    }

    /// <summary>The buffer must be large enough.</summary>
    public void Write(int offset, ReadOnlySpan<byte> data)
    {
        if (data.Length == 0)
        {
            return;
        }
        IsWrittenOutOfOrder |= IsNew && offset != Length;
        Resize(Math.Max(Length, offset + data.Length), zeroUpTo: offset);
        data.CopyTo(Bytes[offset..]);
    }

    /// <summary>Truncates or extends the file; the buffer must be large enough.</summary>
    public void Resize(int length)
    {
        Resize(length, zeroUpTo: length);
        if (length == 0)
        {
            (IsNew, IsWrittenOutOfOrder) = (true, false);
        }
    }

    /// <summary>The gap between the old end and a write beyond it is a hole, which reads as zeros.</summary>
    private void Resize(int length, int zeroUpTo)
    {
        Bytes[Length..Math.Max(Length, zeroUpTo)].Clear();
        Length = length;
    }

    /// <returns>The number of bytes copied.</returns>
    public int Read(ulong offset, Span<byte> destination)
    {
        int start = (int)Math.Min(offset, (ulong)Length);
        int count = Math.Min(destination.Length, Length - start);
        Bytes.Slice(start, count).CopyTo(destination);
        return count;
    }
}
