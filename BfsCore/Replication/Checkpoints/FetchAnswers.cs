using System.Numerics;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// Serves FETCH messages (§5.3.2), rate-limited. They are answered at once, ahead of queued requests, so that a lagging
/// replica catches up under full load (pitfall 29).
/// </summary>
internal sealed class FetchAnswers(ReplicaCore core, PagedState pages, StateMachine machine)
{
    /// <summary>How long a checkpoint stays pinned after a replica's last FETCH for it (pitfall 29).</summary>
    private const long PinMicros = 3_000_000;

    /// <summary>Pinning stops at this many held checkpoints, or this many copied pages (256 MB).</summary>
    private const int MaxPinnedCheckpoints = 16;
    private const long MaxPinnedCopies = 65_536;

    /// <summary>
    /// The rate limit per replica, in pages per interval: 62 MB/s. A full state transfer uses at least two sources,
    /// which together fill a gigabit link.
    /// </summary>
    private const int RatePages = 320;
    private const long RateIntervalMicros = 20_000;

    /// <summary>
    /// In the long run a replica needs the state once, plus the changes to it. An eighth of the rate limit is allowed
    /// on top, for lost messages and for a replica that loses its state again.
    /// </summary>
    private const int SparePages = RatePages / 8;

    private readonly SeqNum[] _pinned = new SeqNum[core.N];
    private readonly long[] _pinnedUntilMicros = new long[core.N];
    private readonly AnswerBudget _rateLimit = new(core.N, RatePages, RatePages, RateIntervalMicros);
    private (long Pages, AnswerBudget Budget) _totalLimit = TotalLimitFor(core.N, pages.PageCount);
    private long _pagesModified;

    public void OnFetch(ReadOnlySpan<byte> message)
    {
        if (!Fetch.TryParse(message, core.N, out Fetch fetch) || !MayExist(fetch))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.VerifyDirect(fetch.Replica, fetch.Header, fetch.Mac))
        {
            return;
        }
        if (!machine.IsWhole || !pages.HasCheckpoint(fetch.Checkpoint) || fetch.Checkpoint > machine.LastCommitted)
        {
            core.Inbox.Drop(DropReason.OutsideWaterMarks, fetch.Replica);
            return;
        }
        // The message counts levels from the checkpoint's root, which may lie below the local one.
        int level = pages.SkipTransparent(fetch.Checkpoint, 0) + fetch.Level;
        if (!Exists(fetch, level))
        {
            core.Inbox.Drop(DropReason.Malformed, fetch.Replica);
            return;
        }
        Answer(fetch, level, core.NowMicros);
    }

    private static (long, AnswerBudget) TotalLimitFor(int n, long pages) =>
        (pages, new AnswerBudget(n, Math.Max(pages, RatePages), SparePages, RateIntervalMicros));

    /// <summary>Whether the partition exists below any of the possible roots.</summary>
    private bool MayExist(in Fetch fetch)
    {
        for (int root = 0; root <= pages.AddedLevels; root++)
        {
            if (Exists(fetch, root + fetch.Level))
            {
                return true;
            }
        }
        return false;
    }

    private bool Exists(in Fetch fetch, int level) => level < pages.Levels - 1 && fetch.Index < pages.NodesAt(level)
        && (fetch.Mask == 0 || level == pages.Levels - 2);

    private void Answer(in Fetch fetch, int level, long nowMicros)
    {
        if (_totalLimit.Pages != pages.PageCount)
        {
            _totalLimit = TotalLimitFor(core.N, pages.PageCount);
        }
        _totalLimit.Budget.Give(pages.PagesModified - _pagesModified);
        _pagesModified = pages.PagesModified;
        int cost = FetchSources.CostOf(fetch.Mask);
        if (!_rateLimit.TrySpend(fetch.Replica, cost, nowMicros)
            || !_totalLimit.Budget.TrySpend(fetch.Replica, cost, nowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget, fetch.Replica);
            return;
        }
        _pinned[fetch.Replica.Value] = fetch.Checkpoint;
        _pinnedUntilMicros[fetch.Replica.Value] = nowMicros + PinMicros;
        if (fetch.Mask == 0)
        {
            SendMetaData(fetch, fetch.Index == 0 ? pages.SkipTransparent(fetch.Checkpoint, level) : level);
        }
        else
        {
            SendPages(fetch);
        }
    }

    private void SendMetaData(in Fetch fetch, int level)
    {
        int size = MetaData.WriteHeader(core.Outbox.Buffer, fetch.Checkpoint, fetch.Level, fetch.Index, core.Id);
        Span<byte> children = core.Outbox.Buffer.AsSpan(MetaData.HeaderBytes, MetaData.ChildrenBytes);
        children.Clear();
        for (int i = 0; i < PagedState.Fanout; i++)
        {
            long child = (fetch.Index * PagedState.Fanout) + i;
            if (child < pages.NodesAt(level + 1))
            {
                pages.NodeDigestAt(fetch.Checkpoint, level + 1, child).Write(children[(i * Digest.SizeBytes)..]);
            }
        }
        core.Outbox.Forward(fetch.Replica, core.Outbox.Buffer.AsSpan(0, size));
    }

    private void SendPages(in Fetch fetch)
    {
        long first = fetch.Index * PagedState.Fanout;
        ulong rest = fetch.Mask;
        while (rest != 0)
        {
            ulong mask = 0;
            int count = 0;
            for (; rest != 0 && count < Data.MaxPages; rest &= rest - 1)
            {
                long page = first + BitOperations.TrailingZeroCount(rest);
                if (page < pages.PageCount)
                {
                    mask |= rest & (~rest + 1);
                    pages.BeforeReading(page);
                    pages.PageAt(fetch.Checkpoint, page)
                        .CopyTo(core.Outbox.Buffer.AsSpan(Data.HeaderBytes + (count++ * PagedState.PageBytes)));
                }
            }
            if (count > 0 && !pages.IsDamaged)
            {
                int size = Data.WriteHeader(core.Outbox.Buffer, fetch.Checkpoint, fetch.Index, mask);
                core.Outbox.Forward(fetch.Replica, core.Outbox.Buffer.AsSpan(0, size));
                core.Counters.PagesSent += count;
            }
        }
    }

    /// <summary>
    /// The oldest checkpoint to retain: the stable one or, within bounds, an earlier one that is pinned.
    /// </summary>
    public SeqNum OldestNeeded(SeqNum stable)
    {
        SeqNum keepFrom = stable;
        // Before a save punches cleared pages, it copies them for each earlier checkpoint that is held.
        long copies = pages.CopiesHeld + pages.ClearedPages;
        for (int i = 0; i < core.N; i++)
        {
            if (_pinnedUntilMicros[i] > core.NowMicros && _pinned[i] < keepFrom
                && stable - _pinned[i] < (long)MaxPinnedCheckpoints * core.Config.CheckpointPeriod
                && copies < MaxPinnedCopies)
            {
                keepFrom = _pinned[i];
            }
        }
        return keepFrom;
    }
}
