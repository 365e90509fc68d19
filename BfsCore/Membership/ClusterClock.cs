using BfsCore.Net.Calls;

namespace BfsCore.Membership;

/// <summary>The replicas' time, by which invitations expire, whatever this machine's clock says.</summary>
/// <param name="Offset">How far the replicas are ahead of this machine; negative if behind.</param>
internal readonly record struct ClusterClock(TimeSpan Offset)
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    public long NowNanos => (DateTime.UtcNow + Offset - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;

    public static async Task<ClusterClock> AskAsync(ClusterConfig config) =>
        Of(await ClockReport.AskAllAsync(config, AnswerTimeout).ConfigureAwait(false), config.WeakQuorum);

    /// <summary>Corrects this machine's clock by no more than a correct replica says.</summary>
    /// <param name="witnesses">So many reports include a correct one.</param>
    public static ClusterClock Of(IEnumerable<ClockReport?> reports, int witnesses)
    {
        double[] offsets = [.. reports.OfType<ClockReport>().Select(report => report.OffsetSeconds).Order()];
        if (offsets.Length < witnesses)
        {
            return default;
        }
        double ahead = Math.Max(0, offsets[^witnesses]), behind = Math.Min(0, offsets[witnesses - 1]);
        return new ClusterClock(TimeSpan.FromSeconds(ahead + behind));
    }
}
