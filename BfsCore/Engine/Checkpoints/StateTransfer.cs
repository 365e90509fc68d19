using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// The fetching side of state transfer (§5.3.2), without I/O. Walks down the partition tree of a checkpoint whose root
/// digest is known, compares it with the local tree, and installs the pages that differ, the lowest first. Every reply
/// is verified against a digest that the root commits to, so its sender does not matter.
/// </summary>
/// <remarks>
/// The state must be that of its newest checkpoint (rolled back to it) when a transfer starts, and nothing else may
/// change it until <see cref="Done"/>.
/// </remarks>
internal sealed class StateTransfer
{
    /// <summary>Bounds the waiting items, and what a change of the target wastes.</summary>
    private const int MaxMetaDataInFlight = 64;

    private readonly PagedState _pages;
    private readonly PriorityQueue<FetchItem, long> _waiting = new();
    private readonly List<FetchItem> _asked = [];

    /// <summary>False if the owner calls <see cref="LocalPartitions.ClearSome"/>.</summary>
    private readonly bool _clearsAtOnce;
    private int _metaDataInFlight;
    private Walk _walk;

    /// <summary>The depth of the checkpoint's root, once its children have arrived.</summary>
    private int _rootDepth;

    public StateTransfer(PagedState pages, SeqNum checkpoint, in Digest root, StateTransfer? abandoned = null)
        : this(pages, abandoned?.Local ?? new LocalPartitions(pages))
    {
        BfsAssert.That(abandoned is not null || pages.ModifiedPagesInEpoch == 0);
        _clearsAtOnce = true;
        Begin(new Walk(checkpoint, root));
    }

    /// <summary>A transfer that waits for <see cref="Begin"/>.</summary>
    internal StateTransfer(PagedState pages, LocalPartitions local) => (_pages, Local) = (pages, local);

    /// <summary>Restarts the transfer after pages were found not to match their digests.</summary>
    public StateTransfer Again()
    {
        Local.OnTreeUpdated();
        return new StateTransfer(_pages, Checkpoint, Root, this);
    }

    public SeqNum Checkpoint => _walk.Checkpoint;
    public Digest Root => _walk.Root;

    /// <summary>Pages whose content was fetched and differed.</summary>
    public long PagesInstalled => Local.PagesInstalled;

    /// <summary>Pages that differed and are zeros at the checkpoint: not fetched.</summary>
    public long PagesCleared => Local.PagesCleared;

    /// <summary>META-DATA messages that were needed.</summary>
    public long MetaDataReceived { get; private set; }

    /// <summary>Replies that did not match their digests.</summary>
    public long WrongAnswers { get; private set; }

    /// <summary>Pages that are known to differ and have not come yet.</summary>
    public long PagesMissing => Open.Sum(item => (long)BitOperations.PopCount(item.Mask));

    /// <summary>
    /// Partitions that differ and whose children are not known yet: below them more pages may be missing.
    /// </summary>
    public long PartitionsUnknown => Open.Count(item => item.Mask == 0);

    public bool Done => _waiting.Count == 0 && _asked.Count == 0 && !Local.IsClearing;

    /// <summary>The items in flight; the caller times them out.</summary>
    public IReadOnlyList<FetchItem> Asked => _asked;

    /// <summary>The next item to request; null if none is left, or enough are in flight.</summary>
    public FetchItem? Next => !Local.IsClearing && _waiting.TryPeek(out FetchItem? item, out _)
        && (item.Mask != 0 || _metaDataInFlight < MaxMetaDataInFlight) ? item : null;

    internal LocalPartitions Local { get; }

    internal TransferEstimate Estimate { get; } = new();

    /// <summary>An estimate of the pages that this walk has yet to fetch.</summary>
    internal long PagesLeft => Open.Sum(item =>
        item.Mask != 0 ? BitOperations.PopCount(item.Mask) : Estimate.PagesBelow(Local.PageDepth - item.Depth));

    /// <summary>Below this page the walk has requested all that differs.</summary>
    internal long Position => _asked.Where(item => item.Mask == 0).Select(item => item.FirstPage)
        .Append(_waiting.TryPeek(out _, out long first) ? first : long.MaxValue).Append(Local.FirstToClear).Min();

    private IEnumerable<FetchItem> Open => _waiting.UnorderedItems.Select(entry => entry.Element).Concat(_asked);

    /// <summary>Leaves the present walk for another. Pages in flight that it does not cover are still used.</summary>
    internal void Begin(in Walk walk)
    {
        // An answer names only the number, and would pass for a lie about the other state.
        bool isOtherHistory = walk.Checkpoint == Checkpoint && walk.Root != Root;
        long covered = walk.OnlyClears ? long.MaxValue : walk.FromPage;
        _asked.RemoveAll(item => item.Mask == 0 || item.FirstPage >= covered || isOtherHistory);
        _asked.ForEach(item => item.IsLeftOver = true);
        _waiting.Clear();
        Local.CancelClearing();
        (_walk, _metaDataInFlight) = (walk, 0);
        if (NeedsFetching(Local.TopDepth, 0, Root))
        {
            Enqueue(new FetchItem { Checkpoint = Checkpoint, Depth = Local.TopDepth, Digest = Root });
        }
        ClearIfAtOnce();
    }

    /// <summary>Marks the next item as requested, for at most <paramref name="room"/> pages.</summary>
    public void Ask(ReplicaId source, int room, long nowMicros)
    {
        FetchItem item = _waiting.Dequeue();
        item.Ask(source, room, nowMicros);
        _asked.Add(item);
        if (item.Mask == 0)
        {
            _metaDataInFlight++;
        }
    }

    /// <summary>Queues an item for a retry after a timeout or a wrong reply.</summary>
    public void GiveUp(FetchItem item)
    {
        item.Fail();
        bool wasAsked = _asked.Remove(item);
        BfsAssert.That(wasAsked);
        if (item.Mask == 0)
        {
            _metaDataInFlight--;
        }
        Enqueue(item);
    }

    public FetchAnswer OnMetaData(in MetaData message)
    {
        if (Find(message.Checkpoint, message.Index, message.Level) is not { } item)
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
        _metaDataInFlight--;
        MetaDataReceived++;
        if (item.Level == 0)
        {
            _rootDepth = depth;
        }
        ClearBeside(item.Depth, depth);
        int differing = depth == Local.PageDepth - 1
            ? ComparePages(item.Index, message.Children) : ComparePartitions(depth, item.Index, message.Children);
        if (!_walk.OnlyClears)
        {
            Estimate.Add(Local.PageDepth - depth, differing);
        }
        ClearIfAtOnce();
        return new FetchAnswer(item, 1, Complete: true, false);
    }

    public FetchAnswer OnData(in Data message)
    {
        if (Find(message.Checkpoint, message.Family, level: null) is not { } item)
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
            Local.Install(item.FirstPage + child, message.Page(position), item.PageDigests[child]);
            settled += (item.AskedMask & page) != 0 ? 1 : 0;
            item.Take(page);
        }
        bool complete = item.AskedMask == 0;
        if (complete)
        {
            _asked.Remove(item);
            if (item.Mask != 0)
            {
                Enqueue(item);
            }
        }
        return new FetchAnswer(item, settled, complete, wrong && !complete);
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

    private static Digest ChildOf(ReadOnlySpan<byte> children, int child) =>
        Digest.Read(children[(child * Digest.SizeBytes)..]);

    /// <summary>The first nodes between two depths are transparent: their other children are zero.</summary>
    private void ClearBeside(int from, int to)
    {
        for (int depth = from + 1; depth <= to; depth++)
        {
            for (int index = 1; index < PagedState.Fanout; index++)
            {
                Local.ClearLater(depth, index);
            }
        }
    }

    /// <returns>How many children are to be fetched.</returns>
    private int ComparePartitions(int parentDepth, long parent, ReadOnlySpan<byte> children)
    {
        int depth = parentDepth + 1, count = 0;
        // The last first, so that the capacity is raised at most once.
        for (int i = PagedState.Fanout - 1; i >= 0; i--)
        {
            long index = (parent * PagedState.Fanout) + i;
            if (NeedsFetching(depth, index, ChildOf(children, i)))
            {
                count++;
                Enqueue(new FetchItem
                {
                    Checkpoint = Checkpoint,
                    Level = depth - _rootDepth,
                    Index = index,
                    Depth = depth,
                    FirstPage = Local.FirstPageOf(depth, index),
                    Digest = ChildOf(children, i),
                });
            }
        }
        return count;
    }

    /// <returns>How many pages are to be fetched.</returns>
    private int ComparePages(long family, ReadOnlySpan<byte> children)
    {
        long first = family * PagedState.Fanout;
        ulong wanted = 0;
        Digest[]? digests = null;
        for (int i = PagedState.Fanout - 1; i >= 0; i--)
        {
            if (NeedsFetching(Local.PageDepth, first + i, ChildOf(children, i)) && !_walk.OnlyClears)
            {
                wanted |= 1UL << i;
                (digests ??= new Digest[PagedState.Fanout])[i] = ChildOf(children, i);
            }
        }
        if (wanted != 0)
        {
            Enqueue(new FetchItem
            {
                Checkpoint = Checkpoint,
                Level = Local.PageDepth - 1 - _rootDepth,
                Index = family,
                FirstPage = first,
                Mask = wanted,
                PageDigests = digests,
            });
        }
        return BitOperations.PopCount(wanted);
    }

    /// <summary>Compares a partition or a page. One that is zero at the checkpoint is cleared instead.</summary>
    private bool NeedsFetching(int depth, long index, in Digest theirs)
    {
        if (Local.FirstPageOf(depth, index + 1) <= _walk.FromPage)
        {
            return false;
        }
        Digest own = Local.DigestOf(depth, index);
        if (theirs == own || (own.IsZero && _walk.OnlyClears))
        {
            return false;
        }
        if (theirs.IsZero)
        {
            Local.ClearLater(depth, index);
            return false;
        }
        Local.Reserve(Local.FirstPageOf(depth, index));
        return true;
    }

    private void Enqueue(FetchItem item)
    {
        if (!item.IsLeftOver)
        {
            _waiting.Enqueue(item, item.FirstPage);
        }
    }

    private void ClearIfAtOnce()
    {
        if (_clearsAtOnce)
        {
            Local.ClearSome(long.MaxValue);
        }
    }

    /// <param name="level">Of META-DATA; null for pages.</param>
    private FetchItem? Find(SeqNum checkpoint, long index, int? level)
    {
        foreach (FetchItem item in _asked)
        {
            if (item.Checkpoint == checkpoint && item.Index == index && level == (item.Mask == 0 ? item.Level : null))
            {
                return item;
            }
        }
        return null;
    }

    /// <summary>What a transfer compares with.</summary>
    /// <param name="FromPage">Partitions that end before it are skipped.</param>
    /// <param name="OnlyClears">No pages are fetched: it only frees those that are zero at the checkpoint.</param>
    internal readonly record struct Walk(SeqNum Checkpoint, Digest Root, long FromPage = 0, bool OnlyClears = false);
}
