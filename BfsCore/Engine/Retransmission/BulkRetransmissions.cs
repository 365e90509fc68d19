using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Retransmission;

/// <summary>
/// Decides when a bulk request, or a batch with one, is sent to a replica that asks for it. The client's copy is often
/// still in transit, and every replica hears the question, so most answers would be wasted.
/// </summary>
internal sealed class BulkRetransmissions(int n, ClusterConfig config, ReplicaClock clock, ViewState view)
{
    /// <summary>How long after the first question the primary sends it, and a backup does.</summary>
    private const long PrimaryWaitMicros = 30_000;
    private const long BackupWaitMicros = 120_000;

    private const long RepeatMicros = 150_000;
    private const long PeriodMicros = 20_000;

    /// <summary>64 MB/s: a replica that clients leave out can follow, at the cost of one more copy.</summary>
    private readonly AnswerBudget _firstCopies = new(n, 4 << 20, 1_280_000, PeriodMicros);

    /// <summary>6 MB/s: all that a liar gets beyond that.</summary>
    private readonly AnswerBudget _repeats = new(n, 2 << 20, 128 << 10, PeriodMicros);

    /// <summary>For each replica what it has asked for: when first, or when that was last sent.</summary>
    private readonly Dictionary<Digest, (long Micros, bool WasSent)>[] _asked =
        [.. Enumerable.Range(0, n).Select(_ => new Dictionary<Digest, (long, bool)>())];

    /// <param name="digest">Of a request or batch that is here.</param>
    /// <param name="isUrgent">A view change needs it, so the first copy does not wait.</param>
    public bool TrySpend(ReplicaId to, in Digest digest, long bytes, bool isUrgent = false)
    {
        Dictionary<Digest, (long Micros, bool WasSent)> asked = _asked[to.Value];
        if (!asked.TryGetValue(digest, out (long Micros, bool WasSent) last))
        {
            if (asked.Count >= 16 * config.LogSize)
            {
                asked.Clear();
            }
            asked[digest] = last = (clock.Micros, false);
        }
        long wait = (last.WasSent, isUrgent) switch
        {
            (true, _) => RepeatMicros,
            (_, true) => 0,
            _ => view.IsPrimary ? PrimaryWaitMicros : BackupWaitMicros,
        };
        if (clock.Micros - last.Micros < wait
            || !(last.WasSent ? _repeats : _firstCopies).TrySpend(to, bytes, clock.Micros))
        {
            return false;
        }
        asked[digest] = (clock.Micros, true);
        return true;
    }
}
