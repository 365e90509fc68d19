using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// Bounds a search in a damaged volume, where many pointers may lead to one block. A stray pointer must not hide a
/// block from its owner, so a block may be read again in each role.
/// </summary>
internal sealed class ReadBlocks(Workspace workspace)
{
    private const int MaxRepeats = 1 << 18;

    private readonly LargeSet _read = new(workspace);
    private readonly HashSet<(long Block, PageKind Kind, int Level)> _repeated = [];

    /// <returns>Whether the block is to be read.</returns>
    public bool Add(long block, PageKind kind, int level) =>
        _read.Add(block) || (_repeated.Count < MaxRepeats && _repeated.Add((block, kind, level)));
}
