using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>
/// Finds out, from repeated samples, whether the drive executes and which replicas lag. One sample cannot tell: an idle
/// drive looks like a stuck one, and under load every replica is behind another for a moment. So the replicas are asked
/// for a probe, and get a grace period to catch up. The drive executes if f+1 replicas advance: one of them is correct,
/// and a batch commits only with a quorum.
/// </summary>
internal sealed class ProgressWatch
{
    /// <summary>How long a replica may take to catch up and take part.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(3);

    /// <summary>Between the probes of an idle drive that is watched continuously and looks healthy.</summary>
    public static readonly TimeSpan ProbeInterval = TimeSpan.FromSeconds(30);

    /// <summary>Every watch gives a probe this long: the drive may just have resumed.</summary>
    private static readonly TimeSpan MinWait = TimeSpan.FromSeconds(0.6);

    private readonly ClusterStatus _first;
    private readonly Progress? _earlier;
    private TimeSpan _graceSince;

    /// <param name="earlier">The previous status of a continuous watch, which does not block on a probe.</param>
    public ProgressWatch(ClusterStatus first, ClusterStatus? earlier, TimeSpan now)
    {
        (_first, _earlier, _graceSince) = (first, earlier?.Progress, now);
        bool advanced = _earlier is not null && HasAdvanced(earlier!, first);
        Result = new Progress(now, advanced ? _earlier!.BeganAt : _earlier?.ExecutedAt, Mask(first.Answering))
        {
            WaitingSince = advanced ? null : _earlier?.WaitingSince,
            Target = first.CommittedByCorrect,
        };
        if (!first.HasQuorum || !(now - Result.ExecutedAt < ProbeInterval)
            || first.Answering.Any(i => !first.SeemsAble(i) && !first.IsRecovering(i) && !WasLagging(i)))
        {
            Result = Result with { WaitingSince = Result.WaitingSince ?? now };
        }
        Settle(first);
        IsDone = first.Reachable <= first.Config.F || Result is { WaitingSince: null, Lagging: 0 };
    }

    /// <summary>Final once <see cref="IsDone"/>.</summary>
    public Progress Result { get; private set; }

    public bool IsDone { get; private set; }

    /// <summary>How long a probe may wait: enough for several view changes.</summary>
    public static TimeSpan StallLimit(ClusterConfig config) =>
        TimeSpan.FromMilliseconds(Math.Max(5_000, 8.0 * config.ViewChangeTimeoutMillis));

    /// <summary>For the next <see cref="HealthQuery"/> to a replica; null if no probe is wanted.</summary>
    public long? ProbeAt(int replica) => Result.WaitingSince is null ? null : _first.Answers[replica]?.LastCommitted;

    public void Add(ClusterStatus sample, TimeSpan now)
    {
        Result = Result with { Restored = Mask(sample.Answering.Where(i => IsRestored(sample, i))) };
        if (Result.WaitingSince is { } since)
        {
            bool advanced = HasAdvanced(_first, sample);
            // Replicas of BFT-PK cannot probe. Their connections have to do.
            if (!advanced && sample.Answering.Count(i => sample.Reports[i] is not { CanProbe: true }
                && sample.SeemsAble(i)) <= sample.Config.F)
            {
                KeepWaiting(sample, since, now);
                return;
            }
            _graceSince = now;
            Result = new Progress(Result.BeganAt, advanced ? Result.BeganAt : null, Mask(_first.Answering))
            {
                Restored = Result.Restored,
                Target = sample.CommittedByCorrect,
            };
        }
        Settle(sample);
        IsDone = now - _graceSince >= Grace || (Result.Lagging & ~(_earlier?.Lagging ?? 0)) == 0;
    }

    private static ulong Mask(IEnumerable<int> replicas) => replicas.Aggregate(0UL, (mask, i) => mask | (1UL << i));

    private static bool HasAdvanced(ClusterStatus before, ClusterStatus after) =>
        after.Answering.Count(i => after.Answers[i]?.LastCommitted > before.Answers[i]?.LastCommitted) > after.Config.F;

    private bool WasLagging(int replica) => (_earlier?.Lagging >> replica & 1) == 1;

    private void KeepWaiting(ClusterStatus sample, TimeSpan since, TimeSpan now)
    {
        long claimed = sample.Reports.Select(report => report?.WaitedMicros ?? 0).OrderDescending()
            .ElementAt(sample.Config.Quorum - 1);
        TimeSpan waited = TimeSpan.FromMicroseconds(Math.Max(Math.Min(claimed, 1L << 52),
            (long)(now - since).TotalMicroseconds));
        bool isStalled = waited >= StallLimit(sample.Config) || sample is { HasQuorum: false, IsFirstStart: false };
        // Until then a view change may be all that is needed, and no replica is to blame.
        Result = Result with
        {
            Waited = waited,
            Lagging = isStalled ? Mask(_first.Answering) : _earlier?.Lagging ?? 0,
        };
        if (isStalled)
        {
            Settle(sample);
        }
        IsDone = now - Result.BeganAt >= MinWait && (isStalled || _earlier is not null);
    }

    /// <summary>A recovering replica is not waited for: the recovery has its own deadline.</summary>
    private void Settle(ClusterStatus sample) => Result = Result with
    {
        Lagging = Result.Lagging & ~Mask(sample.Answering.Where(i => sample.Answers[i] is { } answer
            && (sample.IsRecovering(i) || (ClusterStatus.TakesPart(answer) && answer.LastCommitted >= Result.Target)))),
    };

    /// <summary>A counter never decreases, so the others' word must be older than the replica's own.</summary>
    private bool IsRestored(ClusterStatus sample, int replica) => sample.Reports[replica] is { } own
        && _first.Reports.Where((report, i) => i != replica
            && report?.Peers[replica].KeyCounter > own.Peers[replica].KeyCounter).Count() > sample.Liars;
}
