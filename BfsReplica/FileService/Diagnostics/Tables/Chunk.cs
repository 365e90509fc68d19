using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>A piece of a table: an array, or memory that is mapped from a file.</summary>
internal readonly unsafe struct Chunk(byte[]? array, nint mapped)
{
    public const int SizeBytes = 1 << 16;

    public bool Exists => array is not null || mapped != 0;

    public static Chunk InHeap() => new(new byte[SizeBytes], 0);

    public Span<T> As<T>() where T : unmanaged => MemoryMarshal.Cast<byte, T>(
        array is not null ? array.AsSpan() : new Span<byte>((void*)mapped, SizeBytes));
}

/// <summary>Supplies the tables of a check, which grow with the drive.</summary>
internal interface IChunkPool
{
    /// <returns>A chunk of zeros.</returns>
    /// <exception cref="IOException">There is no space.</exception>
    Chunk Take();

    void Release(Chunk chunk);
}
