using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.State;

/// <summary>One thing to fetch: the children of a partition, or (with a mask) pages of a family.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FetchItem
{
    /// <summary>As in messages: counted from the checkpoint's root.</summary>
    public int Level { get; internal init; }
    public long Index { get; internal init; }

    /// <summary>See <see cref="TreeLayout"/>. If the node is transparent, the answer is of one below it.</summary>
    internal int Depth { get; init; }

    /// <summary>Digest of the partition: what META-DATA must hash to.</summary>
    internal Digest Digest { get; init; }

    /// <summary>Pages still wanted; zero for META-DATA.</summary>
    public ulong Mask { get; internal set; }
    internal Digest[]? PageDigests { get; init; }

    /// <summary>The pages in flight: as many as the source's window allows.</summary>
    public ulong AskedMask { get; private set; }

    /// <summary>The replica that it was requested from, and when.</summary>
    public ReplicaId Source { get; private set; }
    public long AskedMicros { get; private set; }

    /// <summary>How many requests for it have failed, and at which replica the last one did.</summary>
    public int Failures { get; private set; }
    public ReplicaId? FailedSource { get; private set; }

    /// <summary>A wrong reply has arrived since it was requested.</summary>
    public bool Contradicted { get; internal set; }

    /// <summary>Pages in flight; META-DATA counts as one.</summary>
    public int Cost => FetchSources.CostOf(AskedMask);

    internal void Ask(ReplicaId source, int room, long nowMicros) =>
        (Source, AskedMask, AskedMicros, Contradicted) = (source, FetchSources.Lowest(Mask, room), nowMicros, false);

    internal void Fail() => (FailedSource, Failures) = (Source, Failures + 1);

    internal void Take(ulong page) => (Mask, AskedMask) = (Mask & ~page, AskedMask & ~page);
}

/// <summary>The effect of a reply on a transfer.</summary>
/// <param name="Item">The item that it answers; null if no such item is in flight.</param>
/// <param name="Settled">Pages that arrived; META-DATA counts as one.</param>
/// <param name="Complete">Everything that was requested has arrived.</param>
/// <param name="Wrong">The reply does not match its digest.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct FetchAnswer(FetchItem? Item, int Settled, bool Complete, bool Wrong);

/// <summary>
/// The fetching side of state transfer (§5.3.2), without I/O. Walks down the partition tree of a checkpoint whose root
/// digest is known, compares it with the local tree, and installs the pages that differ. Every reply is verified
/// against a digest that the root commits to, so its sender does not matter.
/// </summary>
/// <remarks>
/// The state must be that of its newest checkpoint (rolled back to it) when a transfer starts, and nothing else may
/// change it until <see cref="Done"/>. The checkpoint's tree may be higher or lower than the local one, which grows
/// when it lacks a page; so nodes are named by their depth.
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class StateTransfer
{
    private readonly PagedState _pages;
    private readonly SeqNum _base;
    private readonly int _pageDepth;
    private readonly Stack<FetchItem> _waiting = new();
    private readonly List<FetchItem> _asked = [];

    // Ancestors of the pages that this or an abandoned transfer installed: their digests in the tree are stale.
    private readonly HashSet<(int Depth, long Index)> _above;

    /// <summary>The depth of the checkpoint's root, once its children have arrived.</summary>
    private int _rootDepth;

    public StateTransfer(PagedState pages, SeqNum checkpoint, in Digest root, StateTransfer? abandoned = null)
    {
        BfsAssert.That(abandoned is not null || pages.ModifiedPagesInEpoch == 0);
        _pages = pages;
        _base = pages.LastCheckpoint;
        _pageDepth = pages.Levels - 1 - pages.AddedLevels;
        _above = abandoned?._above ?? [];
        Checkpoint = checkpoint;
        Root = root;
        PagesInstalled = abandoned?.PagesInstalled ?? 0;
        PagesCleared = abandoned?.PagesCleared ?? 0;
        if (root.IsZero)
        {
            ClearBelow(TopDepth, 0);
        }
        else if (root != OwnDigest(TopDepth, 0))
        {
            _waiting.Push(new FetchItem { Level = 0, Index = 0, Depth = TopDepth, Digest = root });
        }
    }

    /// <summary>Restarts the transfer after pages were found not to match their digests.</summary>
    public StateTransfer Again() =>
        new(_pages, Checkpoint, Root) { PagesInstalled = PagesInstalled, PagesCleared = PagesCleared };

    public SeqNum Checkpoint { get; }
    public Digest Root { get; }

    /// <summary>Pages whose content was fetched and differed.</summary>
    public long PagesInstalled { get; private set; }

    /// <summary>Pages that differed and are zeros at the checkpoint: not fetched.</summary>
    public long PagesCleared { get; private set; }

    /// <summary>META-DATA messages that were needed.</summary>
    public long MetaDataReceived { get; private set; }

    /// <summary>Replies that did not match their digests.</summary>
    public long WrongAnswers { get; private set; }

    /// <summary>Pages that are known to differ and have not come yet.</summary>
    public long PagesMissing => _waiting.Concat(_asked).Sum(item => (long)BitOperations.PopCount(item.Mask));

    /// <summary>
    /// Partitions that differ and whose children are not known yet: below them more pages may be missing.
    /// </summary>
    public long PartitionsUnknown => _waiting.Count(i => i.Mask == 0) + _asked.Count(i => i.Mask == 0);

    public bool Done => _waiting.Count == 0 && _asked.Count == 0;

    /// <summary>The items in flight; the caller times them out.</summary>
    public IReadOnlyList<FetchItem> Asked => _asked;

    /// <summary>The next item to request; null if all are in flight or done.</summary>
    public FetchItem? Next => _waiting.TryPeek(out FetchItem? item) ? item : null;

    /// <summary>The depth of the highest root that a tree can have.</summary>
    private int TopDepth => _pageDepth + 1 - TreeLayout.MaxLevels;

    /// <summary>Marks the next item as requested, for at most <paramref name="room"/> pages.</summary>
    public void Ask(ReplicaId source, int room, long nowMicros)
    {
        FetchItem item = _waiting.Pop();
        item.Ask(source, room, nowMicros);
        _asked.Add(item);
    }

    /// <summary>Queues an item for a retry after a timeout or a wrong reply.</summary>
    public void GiveUp(FetchItem item)
    {
        item.Fail();
        bool wasAsked = _asked.Remove(item);
        BfsAssert.That(wasAsked);
        _waiting.Push(item);
    }

    public FetchAnswer OnMetaData(in MetaData message)
    {
        if (message.Checkpoint != Checkpoint || Find(message.Level, message.Index, pages: false) is not { } item)
        {
            return default;
        }
        if (DepthOf(item, message.Children) is not { } depth)
        {
            WrongAnswers++;
            item.Contradicted = true;
            return new FetchAnswer(item, 0, false, Wrong: true);
        }
        _asked.Remove(item);
        MetaDataReceived++;
        if (item.Level == 0)
        {
            _rootDepth = depth;
        }
        ClearBeside(item.Depth, depth);
        Compare(depth, item.Index, message.Children);
        return new FetchAnswer(item, 1, Complete: true, false);
    }

    /// <summary>
    /// The depth at which children have an item's digest; null if they are wrong. A transparent node's children are
    /// never accepted: they would fit any digest, and a liar could lead the walk to a node that does not exist.
    /// </summary>
    private static int? DepthOf(FetchItem item, ReadOnlySpan<byte> children)
    {
        for (int depth = item.Depth; depth == item.Depth || (depth <= 0 && item.Index == 0); depth++)
        {
            if (PartitionTree.HashChildren(depth, item.Index, children) == item.Digest)
            {
                return depth;
            }
        }
        return null;
    }

    /// <summary>The first nodes between two depths are transparent: their other children are zero.</summary>
    private void ClearBeside(int from, int to)
    {
        for (int depth = from + 1; depth <= to; depth++)
        {
            for (int index = 1; index < PagedState.Fanout; index++)
            {
                ClearBelow(depth, index);
            }
        }
    }

    private void Compare(int parentDepth, long parent, ReadOnlySpan<byte> children)
    {
        int depth = parentDepth + 1;
        ulong wanted = 0;
        Digest[]? digests = null;
        for (int i = 0; i < PagedState.Fanout; i++)
        {
            long index = (parent * PagedState.Fanout) + i;
            Digest theirs = Digest.Read(children[(i * Digest.SizeBytes)..]);
            if (theirs == OwnDigest(depth, index))
            {
                continue;
            }
            if (theirs.IsZero)
            {
                ClearBelow(depth, index);
            }
            else if (depth == _pageDepth)
            {
                wanted |= 1UL << i;
                (digests ??= new Digest[PagedState.Fanout])[i] = theirs;
            }
            else
            {
                int level = depth - _rootDepth;
                _waiting.Push(new FetchItem { Level = level, Index = index, Depth = depth, Digest = theirs });
            }
        }
        if (wanted != 0)
        {
            _pages.Reserve((parent * PagedState.Fanout) + BitOperations.Log2(wanted) + 1);
            _waiting.Push(new FetchItem
            {
                Level = parentDepth - _rootDepth,
                Index = parent,
                Mask = wanted,
                PageDigests = digests
            });
        }
    }

    public FetchAnswer OnData(in Data message)
    {
        if (message.Checkpoint != Checkpoint
            || Find(_pageDepth - 1 - _rootDepth, message.Family, pages: true) is not { } item)
        {
            return default;
        }
        Span<Digest> digests = stackalloc Digest[BitOperations.PopCount(message.Mask)];
        PageDigests.Of(message.Pages, digests);
        int position = 0;
        int settled = 0;
        bool wrong = false;
        for (ulong rest = message.Mask; rest != 0; rest &= rest - 1, position++)
        {
            int child = BitOperations.TrailingZeroCount(rest);
            ulong page = 1UL << child;
            if ((item.Mask & page) == 0)
            {
                continue;
            }
            if (digests[position] != item.PageDigests![child])
            {
                WrongAnswers++;
                item.Contradicted = wrong = true;
                continue;
            }
            Install((item.Index * PagedState.Fanout) + child, message.Page(position), item.PageDigests[child]);
            PagesInstalled++;
            settled += (item.AskedMask & page) != 0 ? 1 : 0;
            item.Take(page);
        }
        bool complete = item.AskedMask == 0;
        if (complete)
        {
            _asked.Remove(item);
            if (item.Mask != 0)
            {
                _waiting.Push(item);
            }
        }
        return new FetchAnswer(item, settled, complete, wrong && !complete);
    }

    private void Install(long page, ReadOnlySpan<byte> content, in Digest digest)
    {
        _pages.InstallPage(page, content, digest);
        long index = page;
        for (int depth = _pageDepth - 1; depth >= TopDepth; depth--)
        {
            index /= PagedState.Fanout;
            if (!_above.Add((depth, index)))
            {
                return;
            }
        }
    }

    /// <summary>A whole partition is zero at the checkpoint: no page need be fetched.</summary>
    private void ClearBelow(int depth, long index)
    {
        if (OwnDigest(depth, index).IsZero)
        {
            return;
        }
        if (depth == _pageDepth)
        {
            Span<byte> zeros = stackalloc byte[PagedState.PageBytes];
            zeros.Clear();
            Install(index, zeros, default);
            PagesCleared++;
            return;
        }
        for (int i = 0; i < PagedState.Fanout; i++)
        {
            ClearBelow(depth + 1, (index * PagedState.Fanout) + i);
        }
    }

    /// <summary>
    /// The local digest of a partition. One above pages that an abandoned transfer installed has none yet; it gets a
    /// value that matches no digest, so that the walk descends into it.
    /// </summary>
    private Digest OwnDigest(int depth, long index)
    {
        // Above the local root, the first node is transparent and the others are zero.
        int level = Math.Max(depth + _pages.AddedLevels, 0);
        if (index >= _pages.NodesAt(level))
        {
            return default;
        }
        if (depth == _pageDepth)
        {
            return _pages.CurrentPageDigest(index);
        }
        return _above.Contains((depth, index)) ? Unknown : _pages.NodeDigestAt(_base, level, index);
    }

    private static readonly Digest Unknown = Digest.Read("no digest of SHA-256 is this text"u8);

    private FetchItem? Find(int level, long index, bool pages)
    {
        foreach (FetchItem item in _asked)
        {
            if (item.Level == level && item.Index == index && item.Mask != 0 == pages)
            {
                return item;
            }
        }
        return null;
    }
}
