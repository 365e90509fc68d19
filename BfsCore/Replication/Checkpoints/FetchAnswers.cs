using System.Numerics;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// Answers those who fetch state (§5.3.2). At once, before requests that came earlier are ordered or executed, so that
/// a replica that is behind catches up under full load (pitfall 29), and within bounds.
/// </summary>
internal sealed class FetchAnswers(ReplicaCore core, PagedState pages, StateMachine machine)
{
    /// <summary>
    /// How long a checkpoint is kept for a replica that fetches it, after its last FETCH (pitfall 29).
    /// </summary>
    private const long PinMicros = 3_000_000;

    /// <summary>
    /// Checkpoints are kept for others only while fewer than this many are held, and fewer pages copied: 256 MB.
    /// </summary>
    private const int MaxPinnedCheckpoints = 16;
    private const long MaxPinnedCopies = 65_536;

    /// <summary>
    /// Pages that one replica is sent in so many microseconds: 62 MB/s. One that fetches the whole state gets it from
    /// at least two others, which together fill a link of a gigabit.
    /// </summary>
    private const int PacePages = 320;
    private const long PaceMicros = 20_000;

    /// <summary>
    /// In the long run nobody needs more than the state once, and then what changes in it. For what is lost on the way,
    /// and for who has lost everything again, there is an eighth of the pace.
    /// </summary>
    private const int SparePages = PacePages / 8;

    private readonly SeqNum[] _pinned = new SeqNum[core.N];
    private readonly long[] _pinnedUntilMicros = new long[core.N];
    private readonly AnswerBudget _pace = new(core.N, PacePages, PacePages, PaceMicros);
    private readonly AnswerBudget _need =
        new(core.N, Math.Max(pages.PageCount, PacePages), SparePages, PaceMicros);
    private long _pagesModified;

    public void OnFetch(ReadOnlySpan<byte> message)
    {
        if (!Fetch.TryParse(message, core.N, out Fetch fetch) || fetch.Level >= pages.Levels - 1
            || fetch.Index >= pages.NodesAt(fetch.Level) || (fetch.Mask != 0 && fetch.Level != pages.Levels - 2))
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
        Answer(fetch, core.NowMicros);
    }

    private void Answer(in Fetch fetch, long nowMicros)
    {
        _need.Give(pages.PagesModified - _pagesModified);
        _pagesModified = pages.PagesModified;
        int cost = FetchSources.CostOf(fetch.Mask);
        if (!_pace.TrySpend(fetch.Replica, cost, nowMicros) || !_need.TrySpend(fetch.Replica, cost, nowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget, fetch.Replica);
            return;
        }
        _pinned[fetch.Replica.Value] = fetch.Checkpoint;
        _pinnedUntilMicros[fetch.Replica.Value] = nowMicros + PinMicros;
        if (fetch.Mask == 0)
        {
            SendMetaData(fetch);
        }
        else
        {
            SendPages(fetch);
        }
    }

    private void SendMetaData(in Fetch fetch)
    {
        int size = MetaData.WriteHeader(core.Outbox.Buffer, fetch.Checkpoint, fetch.Level, fetch.Index, core.Id);
        Span<byte> children = core.Outbox.Buffer.AsSpan(MetaData.HeaderBytes, MetaData.ChildrenBytes);
        children.Clear();
        for (int i = 0; i < PagedState.Fanout; i++)
        {
            long child = (fetch.Index * PagedState.Fanout) + i;
            if (child < pages.NodesAt(fetch.Level + 1))
            {
                pages.NodeDigestAt(fetch.Checkpoint, fetch.Level + 1, child).Write(children[(i * Digest.SizeBytes)..]);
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
    /// The first checkpoint to keep: the stable one, or an earlier one that a fetching replica still needs, within
    /// bounds.
    /// </summary>
    public SeqNum KeepFrom(SeqNum stable)
    {
        SeqNum keepFrom = stable;
        for (int i = 0; i < core.N; i++)
        {
            if (_pinnedUntilMicros[i] > core.NowMicros && _pinned[i] < keepFrom
                && stable - _pinned[i] < (long)MaxPinnedCheckpoints * core.Config.CheckpointPeriod
                && pages.CopiesHeld < MaxPinnedCopies)
            {
                keepFrom = _pinned[i];
            }
        }
        return keepFrom;
    }
}
