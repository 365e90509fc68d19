using BfsCore;
using BfsDrive.Chunks;

namespace BfsReplica.Offline;

/// <summary>The chunk stores of several directories.</summary>
internal sealed class FragmentSources(IEnumerable<string> directories) : IDisposable
{
    public IReadOnlyList<SavedFragments> Stores { get; } = [.. directories.Select(path => new SavedFragments(path))];

    /// <summary>The digests of a chunk's fragments; null if no store has its label.</summary>
    public Digest[]? ReadLabel(ChunkId chunk) =>
        Stores.Select(store => store.ReadLabel(chunk)).FirstOrDefault(digests => digests is not null);

    public void Dispose()
    {
        foreach (SavedFragments store in Stores)
        {
            store.Dispose();
        }
    }
}
