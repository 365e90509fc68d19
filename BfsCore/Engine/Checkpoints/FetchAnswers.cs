using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Serves FETCH messages (§5.3.2), ahead of queued requests, so that a lagging replica catches up under full load
/// (pitfall 29). Each replica's messages wait in a queue of one window for the rate limit and for the disk.
/// </summary>
internal sealed class FetchAnswers(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointPins pins)
{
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

    private readonly Queue<Question>[] _waiting = [.. Enumerable.Range(0, core.N).Select(_ => new Queue<Question>())];
    private readonly int[] _waitingPages = new int[core.N];
    private readonly AnswerBudget _rateLimit = new(core.N, RatePages, RatePages, RateIntervalMicros);
    private (long Pages, AnswerBudget Budget) _totalLimit = TotalLimitFor(core.N, pages.PageCount);
    private long _pagesModified;

    /// <summary>An authentic FETCH.</summary>
    private readonly record struct Question(ReplicaId Replica, SeqNum Checkpoint, int Level, long Index, ulong Mask)
    {
        public int Cost => FetchSources.CostOf(Mask);
    }

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    public void OnFetch(ReadOnlySpan<byte> message)
    {
        if (!Fetch.TryParse(message, core.N, out Fetch fetch) || !MayExist(QuestionOf(fetch)))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.VerifyDirect(fetch.Replica, fetch.Header, fetch.Mac))
        {
            return;
        }
        // Also if it comes too late for this checkpoint: the next that it asks for is then still here.
        pins.Pin(fetch.Replica, fetch.Checkpoint);
        Question question = QuestionOf(fetch);
        if (_waitingPages[fetch.Replica.Value] + question.Cost > FetchSources.MaxWindow)
        {
            core.Inbox.Drop(DropReason.OverBudget, fetch.Replica);
            return;
        }
        _waiting[fetch.Replica.Value].Enqueue(question);
        _waitingPages[fetch.Replica.Value] += question.Cost;
        if (_waiting[fetch.Replica.Value].Count > 1 && Holds(question.Checkpoint))
        {
            // The disk reads for all that wait at once.
            _ = TryLoad(question);
        }
        Serve(fetch.Replica.Value);
    }

    public void Tick()
    {
        if (DeadlineMicros == long.MaxValue)
        {
            return;
        }
        DeadlineMicros = long.MaxValue;
        for (int replica = 0; replica < core.N; replica++)
        {
            Serve(replica);
        }
    }

    private static Question QuestionOf(in Fetch fetch) =>
        new(fetch.Replica, fetch.Checkpoint, fetch.Level, fetch.Index, fetch.Mask);

    private static (long, AnswerBudget) TotalLimitFor(int n, long pages) =>
        (pages, new AnswerBudget(n, Math.Max(pages, RatePages), SparePages, RateIntervalMicros));

    /// <summary>Whether the partition exists below any of the possible roots.</summary>
    private bool MayExist(in Question fetch)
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

    private bool Exists(in Question fetch, int level) => level < pages.Levels - 1 && fetch.Index < pages.NodesAt(level)
        && (fetch.Mask == 0 || level == pages.Levels - 2);

    private void Serve(int replica)
    {
        Queue<Question> waiting = _waiting[replica];
        while (waiting.TryPeek(out Question next) && TryAnswer(next))
        {
            _waitingPages[replica] -= waiting.Dequeue().Cost;
        }
        if (waiting.Count > 0)
        {
            DeadlineMicros = Math.Min(DeadlineMicros, core.NowMicros + (RateIntervalMicros / 4));
        }
    }

    /// <returns>False if it has to wait; true if it was answered or dropped.</returns>
    private bool TryAnswer(in Question fetch)
    {
        if (!Holds(fetch.Checkpoint))
        {
            core.Inbox.Drop(DropReason.OutsideWaterMarks, fetch.Replica);
            return true;
        }
        int level = LevelOf(fetch);
        if (!Exists(fetch, level))
        {
            core.Inbox.Drop(DropReason.Malformed, fetch.Replica);
            return true;
        }
        if (!TryLoad(fetch) || !TrySpend(fetch))
        {
            return false;
        }
        if (fetch.Mask == 0)
        {
            SendMetaData(fetch, fetch.Index == 0 ? pages.SkipTransparent(fetch.Checkpoint, level) : level);
        }
        else
        {
            SendPages(fetch);
        }
        return true;
    }

    private bool Holds(SeqNum checkpoint) =>
        machine.IsWhole && pages.HasCheckpoint(checkpoint) && checkpoint <= machine.LastCommitted;

    /// <summary>The message counts levels from the checkpoint's root, which may lie below the local one.</summary>
    private int LevelOf(in Question fetch) => pages.SkipTransparent(fetch.Checkpoint, 0) + fetch.Level;

    /// <summary>
    /// Whether a family's pages, or their digests, can be read without waiting for the disk; if not, they are being
    /// loaded. The levels above take 1/64 of that, and are read at once. Nothing is read ahead: the waiting messages
    /// keep the disk busy, and the pages between theirs are other sources' share.
    /// </summary>
    private bool TryLoad(in Question fetch)
    {
        if (LevelOf(fetch) != pages.Levels - 2 || fetch.Index >= pages.NodesAt(pages.Levels - 2))
        {
            return true;
        }
        ulong mask = fetch.Mask == 0 ? 1 : fetch.Mask;
        long first = (fetch.Index * PagedState.Fanout) + BitOperations.TrailingZeroCount(mask);
        long end = Math.Min((fetch.Index * PagedState.Fanout) + BitOperations.Log2(mask) + 1, pages.PageCount);
        return first >= end || pages.TryLoad(first, (int)(end - first), fetch.Mask);
    }

    private bool TrySpend(in Question fetch)
    {
        if (_totalLimit.Pages != pages.PageCount)
        {
            _totalLimit = TotalLimitFor(core.N, pages.PageCount);
        }
        _totalLimit.Budget.Give(pages.PagesModified - _pagesModified);
        _pagesModified = pages.PagesModified;
        return _totalLimit.Budget.Covers(fetch.Replica, fetch.Cost, core.NowMicros)
            && _rateLimit.TrySpend(fetch.Replica, fetch.Cost, core.NowMicros)
            && _totalLimit.Budget.TrySpend(fetch.Replica, fetch.Cost, core.NowMicros);
    }

    private void SendMetaData(in Question fetch, int level)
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

    private void SendPages(in Question fetch)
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
}
