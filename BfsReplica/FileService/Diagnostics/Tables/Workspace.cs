namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>The tables of one step of a check. Disposing it releases their chunks, and so ends their use.</summary>
/// <param name="pool">Null keeps all in the heap.</param>
internal sealed class Workspace(IChunkPool? pool) : IDisposable
{
    private readonly List<Chunk> _taken = [];

    /// <returns>A chunk of zeros.</returns>
    public Chunk Take()
    {
        _taken.Add(pool?.Take() ?? Chunk.InHeap());
        return _taken[^1];
    }

    public void Dispose()
    {
        _taken.ForEach(chunk => pool?.Release(chunk));
        _taken.Clear();
    }
}
