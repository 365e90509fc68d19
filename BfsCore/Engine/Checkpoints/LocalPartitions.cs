using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// The local state as a transfer sees and changes it. A checkpoint's tree may be higher or lower than the local one,
/// which grows when it lacks a page; so partitions are named by their depth (<see cref="TreeLayout"/>).
/// </summary>
internal sealed class LocalPartitions(PagedState pages)
{
    /// <summary>So many lazily cleared pages take as much memory as one that is held.</summary>
    private const int ClearedPerPage = 32;

    /// <summary>The ancestors of changed pages, whose digests in the tree are stale; null until computed.</summary>
    private readonly Dictionary<(int Depth, long Index), Digest?> _changed = [];

    /// <summary>Partitions that are to become zeros.</summary>
    private readonly Stack<(int Depth, long Index)> _toClear = new();
    private long _held;
    private long _clearedLazily;

    public int PageDepth { get; } = pages.Levels - 1 - pages.AddedLevels;

    /// <summary>The depth of the highest root that a tree can have.</summary>
    public int TopDepth => PageDepth + 1 - TreeLayout.MaxLevels;

    public Digest Root => DigestOf(TopDepth, 0);

    public long PagesInstalled { get; private set; }

    public long PagesCleared { get; private set; }

    /// <summary>The memory that the changes since <see cref="OnTreeUpdated"/> take, in pages.</summary>
    public long UnsavedPages => _held + (_clearedLazily / ClearedPerPage);

    public bool IsClearing => _toClear.Count > 0;

    /// <summary>The first page that is yet to be cleared, or <see cref="long.MaxValue"/>.</summary>
    public long FirstToClear =>
        _toClear.Select(at => FirstPageOf(at.Depth, at.Index)).DefaultIfEmpty(long.MaxValue).Min();

    public long FirstPageOf(int depth, long index) => index << ((PageDepth - depth) * TreeLayout.FanoutBits);

    public Digest DigestOf(int depth, long index)
    {
        // Above the local root, the first node is transparent and the others are zero.
        int level = Math.Max(depth + pages.AddedLevels, 0);
        if (index >= pages.NodesAt(level))
        {
            return default;
        }
        if (depth == PageDepth)
        {
            return pages.CurrentPageDigest(index);
        }
        if (!_changed.TryGetValue((depth, index), out Digest? digest))
        {
            return pages.NodeDigestAt(pages.LastCheckpoint, level, index);
        }
        return digest ?? Compute(depth, index);
    }

    /// <summary>Raises the capacity, so that it includes a page.</summary>
    public void Reserve(long page) => pages.Reserve(page + 1);

    public void Install(long page, ReadOnlySpan<byte> content, in Digest digest)
    {
        pages.InstallPage(page, content, digest);
        PagesInstalled++;
        _held++;
        NoteChanged(page);
    }

    /// <summary>
    /// A whole partition is zero at the checkpoint. It may be of any size, so it is cleared in steps.
    /// </summary>
    public void ClearLater(int depth, long index)
    {
        if (!DigestOf(depth, index).IsZero)
        {
            _toClear.Push((depth, index));
        }
    }

    public void ClearSome(long maxPages)
    {
        while (maxPages > 0 && _toClear.TryPop(out (int Depth, long Index) next))
        {
            if (next.Depth == PageDepth)
            {
                Clear(next.Index);
                maxPages--;
                continue;
            }
            for (int i = PagedState.Fanout - 1; i >= 0; i--)
            {
                ClearLater(next.Depth + 1, (next.Index * PagedState.Fanout) + i);
            }
        }
    }

    public void CancelClearing() => _toClear.Clear();

    /// <summary>The state's own tree has been brought up to date with the changes.</summary>
    public void OnTreeUpdated()
    {
        _changed.Clear();
        (_held, _clearedLazily) = (0, 0);
    }

    private void Clear(long page)
    {
        if (pages.TryInstallZerosLazily(page))
        {
            _clearedLazily++;
        }
        else
        {
            pages.InstallPage(page, PageMemory.Zeros, default);
            _held++;
        }
        PagesCleared++;
        NoteChanged(page);
    }

    private void NoteChanged(long page)
    {
        long index = page;
        for (int depth = PageDepth - 1; depth >= TopDepth; depth--)
        {
            index = TreeLayout.ParentOf(index);
            if (_changed.TryGetValue((depth, index), out Digest? digest) && digest is null)
            {
                // So are those above it.
                return;
            }
            _changed[(depth, index)] = null;
        }
    }

    private Digest Compute(int depth, long index)
    {
        Span<byte> children = stackalloc byte[TreeLayout.FamilyBytes];
        for (int i = 0; i < PagedState.Fanout; i++)
        {
            DigestOf(depth + 1, (index * PagedState.Fanout) + i).Write(children[(i * Digest.SizeBytes)..]);
        }
        Digest digest = PartitionTree.NodeDigest(depth, index, children);
        _changed[(depth, index)] = digest;
        return digest;
    }
}
