namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>An array without an end, initially zero. Only the chunks that were written take space.</summary>
internal sealed class LargeArray<T>(Workspace workspace) where T : unmanaged
{
    private readonly List<Chunk> _chunks = [];

    public static int PerChunk => Chunk.SizeBytes / Unsafe.SizeOf<T>();

    /// <summary>Nothing was written from this index on.</summary>
    public long End => (long)_chunks.Count * PerChunk;

    public T this[long index]
    {
        get => From(index) is [var first, ..] ? first : default;
        set => Change(index) = value;
    }

    public ref T Change(long index) => ref ChangeFrom(index)[0];

    /// <summary>The elements from an index to the end of its chunk; none if that was never written.</summary>
    public ReadOnlySpan<T> From(long index)
    {
        (long number, long within) = Math.DivRem(index, PerChunk);
        return number < _chunks.Count && _chunks[(int)number] is { Exists: true } chunk
            ? chunk.As<T>()[(int)within..] : [];
    }

    /// <summary>The elements from an index to the end of its chunk, to change.</summary>
    public Span<T> ChangeFrom(long index)
    {
        (long number, long within) = Math.DivRem(index, PerChunk);
        while (_chunks.Count <= number)
        {
            _chunks.Add(default);
        }
        if (!_chunks[(int)number].Exists)
        {
            _chunks[(int)number] = workspace.Take();
        }
        return _chunks[(int)number].As<T>()[(int)within..];
    }

    public void Clear()
    {
        foreach (Chunk chunk in _chunks.Where(chunk => chunk.Exists))
        {
            chunk.As<byte>().Clear();
        }
    }
}
