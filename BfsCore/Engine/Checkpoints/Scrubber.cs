using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Status;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Finds and handles damaged pages (§5.3.3, pitfall 31). Other replicas would mask the damage until more than f have
/// some, so a few pages at a time are compared with their digests in the background. A host with an image does that
/// itself, off this thread.
/// </summary>
internal sealed class Scrubber(ReplicaCore core, PagedState pages, StateMachine machine, StatusSchedule schedule,
    StatusSender status)
{
    /// <summary>Short steps delay no request, and long intervals let an idle replica sleep.</summary>
    private const long IntervalMicros = 100_000;

    private long _nextPage;

    public long DeadlineMicros { get; private set; }

    public void Start() => DeadlineMicros = core.NowMicros;

    public void Tick()
    {
        long rate = core.Host.Scrubs ? 0 : core.Settings.ScrubPagesPerSecond;
        bool wasTurnedOn = DeadlineMicros == long.MaxValue && rate > 0;
        if (core.NowMicros < DeadlineMicros && !wasTurnedOn)
        {
            return;
        }
        DeadlineMicros = rate == 0 ? long.MaxValue : core.NowMicros + IntervalMicros;
        Span<long> batch = stackalloc long[PageDigests.Batch];
        for (int left = rate == 0 ? 0 : (int)Math.Max(1, rate * IntervalMicros / 1_000_000);
            left > 0 && machine.IsWhole;)
        {
            int count = 0;
            for (long page = _nextPage; count < Math.Min(left, batch.Length) && (page = pages.NextUsedPage(page)) >= 0;
                page++)
            {
                batch[count++] = page;
            }
            if (count == 0)
            {
                _nextPage = 0;
                core.Counters.ScrubPasses++;
                return;
            }
            left -= Check(batch[..count]);
        }
    }

    /// <summary>
    /// Everything since the stable checkpoint may rest on the damage. It is rolled back, and executed again when the
    /// pages have been fetched.
    /// </summary>
    public void DiscardDamaged()
    {
        core.Counters.PagesDamaged += pages.Damaged.Count;
        foreach (long page in pages.Damaged)
        {
            core.Host.DamagedPageFound?.Invoke(page);
        }
        machine.MarkDiverged();
        machine.RollBack(core.Marks.Stable);
        pages.GiveUpDamaged();
        if (!core.Mode.IsReplaying)
        {
            schedule.Reset();
            status.Send();
        }
    }

    /// <returns>How many pages were checked: through the first damaged one.</returns>
    private int Check(ReadOnlySpan<long> batch)
    {
        int damaged = pages.FirstDamaged(batch);
        int count = damaged < 0 ? batch.Length : damaged + 1;
        _nextPage = batch[count - 1] + 1;
        core.Counters.PagesScrubbed += count;
        if (damaged >= 0)
        {
            pages.NoteDamaged(batch[damaged]);
            DiscardDamaged();
        }
        return count;
    }
}
