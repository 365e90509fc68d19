using System.Runtime.InteropServices;

namespace BfsClient.Cache;

/// <summary>
/// All that a file held at a change time, with what programs have written here since, whether or not the replicas have
/// that. Kept by <see cref="DataCache"/>.
/// </summary>
internal sealed unsafe class CachedData(CachedInode file)
{
    /// <summary>Memory grows by so many bytes; that of a short file by a quarter or more.</summary>
    public const int ChunkBytes = 64 << 10;

    // Not the garbage collector's, which would copy all contents from each generation to the next.
    private byte* _memory;

    public CachedInode Inode => file;

    /// <summary>Bytes of the file.</summary>
    public int Length { get; private set; }

    /// <summary>Since when it counts.</summary>
    public CacheStamp Stamp { get; set; }

    /// <summary>Change time in the attributes that belong to it, but for what is on its way.</summary>
    public long CtimeNanos { get; set; }

    /// <summary>
    /// False if others may have changed the file between two changes of ours: the change time does not tell that.
    /// </summary>
    public bool IsExact { get; set; } = true;

    /// <summary>It has the change time of an unleased local write, which others' writes may precede.</summary>
    public bool MayLackWrites { get; set; }

    /// <summary>
    /// Something was appended, and it is not known yet whether others have done so too: then it is not where it is
    /// here.
    /// </summary>
    public bool HasAppended { get; set; }

    /// <summary>The file was empty, and was written through an opening that can read it too.</summary>
    public bool IsNew { get; set; }

    /// <summary>
    /// Whether a write to a new file did not begin at its end: more of the kind will follow, and what is written will
    /// be read.
    /// </summary>
    public bool IsWrittenOutOfOrder { get; private set; }

    /// <summary>Where <see cref="DataCache"/> has it.</summary>
    public LinkedListNode<CachedData>? LruNode { get; set; }

    /// <summary>Bytes that there is memory for.</summary>
    public int CapacityBytes { get; private set; }

    private Span<byte> Bytes => new(_memory, CapacityBytes);

    /// <summary>Takes memory for so many bytes, which are more than it has.</summary>
    public void Reserve(int bytes)
    {
        int capacity = bytes > ChunkBytes ? (bytes + ChunkBytes - 1) / ChunkBytes * ChunkBytes
            : Math.Clamp(CapacityBytes * 5 / 4, bytes, ChunkBytes);
        _memory = (byte*)NativeMemory.Realloc(_memory, (nuint)capacity);
        CapacityBytes = capacity;
    }

    /// <summary>Gives all memory back.</summary>
    public void Release()
    {
        NativeMemory.Free(_memory);
        _memory = null;
        Length = CapacityBytes = 0;
    }

    /// <summary>Adds what is written to the file; there is memory for it.</summary>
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

    /// <summary>Makes the file shorter or longer; there is memory for it.</summary>
    public void Resize(int length)
    {
        Resize(length, zeroUpTo: length);
        if (length == 0)
        {
            (IsNew, IsWrittenOutOfOrder) = (true, false);
        }
    }

    /// <summary>What lies between the end and what is written behind it is a hole, which reads as zeros.</summary>
    private void Resize(int length, int zeroUpTo)
    {
        Bytes[Length..Math.Max(Length, zeroUpTo)].Clear();
        Length = length;
    }

    /// <summary>Copies what there is from an offset on: as many bytes as it returns.</summary>
    public int Read(ulong offset, Span<byte> destination)
    {
        int start = (int)Math.Min(offset, (ulong)Length);
        int count = Math.Min(destination.Length, Length - start);
        Bytes.Slice(start, count).CopyTo(destination);
        return count;
    }
}
