using BfsClient.Commands.Status;
using BfsClient.Mount.Statistics;
using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsClient.Dashboard;

/// <summary>What the plots show of one interval. Null is unknown, and leaves a gap. Latencies are in seconds.</summary>
internal sealed record HistoryPoint(DateTimeOffset Time, int Health)
{
    /// <summary>A rate that f+1 replicas claim or exceed, so that no faulty one can inflate it.</summary>
    public double? OperationsPerSecond { get; private init; }

    /// <summary>What a replica receives, believed in the same way. Writes make most of it.</summary>
    public double? ReceivedBytesPerSecond { get; private init; }

    /// <summary>The sum of all claims, since a single replica may serve a read. A faulty one can inflate it.</summary>
    public double? SentBytesPerSecond { get; private init; }

    /// <summary>The 99th percentile, by replica.</summary>
    public IReadOnlyList<double?> RequestLatency { get; private init; } = [];

    /// <summary>The 99th percentile, by replica.</summary>
    public IReadOnlyList<double?> SyncLatency { get; private init; } = [];

    /// <summary>Of all mounts of this machine, as are the following two.</summary>
    public double? CallsPerSecond { get; private init; }

    public double? CallLatencyMedian { get; private init; }

    public double? CallLatency99 { get; private init; }

    public double? SpacePercent { get; private init; }

    public double? InodesPercent { get; private init; }

    /// <param name="before">Null after a gap: there are no rates or latencies then.</param>
    public static HistoryPoint Between(MonitoringSample? before, MonitoringSample now, DateTimeOffset time)
    {
        DriveUsage? usage = now.Status.Usage;
        var point = new HistoryPoint(time, now.Status.Health)
        {
            SpacePercent = Percent(usage?.UsedBytes, usage?.SizeBytes),
            InodesPercent = Percent(usage?.UsedInodes, usage?.Inodes),
        };
        return before?.Status.Config.N == now.Status.Config.N
            ? point.WithReplicas(before, now).WithMounts(before.Mounts, now.Mounts) : point;
    }

    public static double? Percent(long? part, long? whole) =>
        part is { } known && whole > 0 ? Math.Clamp(100.0 * known / whole.Value, 0, 100) : null;

    private HistoryPoint WithReplicas(MonitoringSample before, MonitoringSample now)
    {
        double?[] rates = [.. before.Status.Answers.Zip(now.Status.Answers, Rate)];
        double?[] sent = RatesOf(Figure.SentToClientsBytes);
        return this with
        {
            OperationsPerSecond = rates.OrderDescending().ElementAt(now.Status.Config.F),
            ReceivedBytesPerSecond = RatesOf(Figure.ReceivedBytes).OrderDescending().ElementAt(now.Status.Config.F),
            SentBytesPerSecond = sent.Any(rate => rate is not null) ? sent.Sum() : null,
            RequestLatency = Percentiles(report => report?.Requests),
            SyncLatency = Percentiles(report => report?.Syncs),
        };

        double?[] RatesOf(Figure figure) => [.. Enumerable.Range(0, rates.Length).Select(i => Rate(
            (double?)now.Status.Figures[i]?[figure] - before.Status.Figures[i]?[figure],
            before.Status.Answers[i], now.Status.Answers[i]))];

        double?[] Percentiles(Func<LatencyReport?, LatencyCounts?> of) => [.. rates.Select((rate, i) =>
            rate is null ? null : Percentile99(of(before.Latencies[i]), of(now.Latencies[i])))];
    }

    private HistoryPoint WithMounts(IReadOnlyList<RelaySnapshot> before, IReadOnlyList<RelaySnapshot> now)
    {
        (double? perSecond, Latencies latencies) = (null, Latencies.None);
        foreach (RelaySnapshot last in now)
        {
            if (before.FirstOrDefault(m => m.Pid == last.Pid && m.UptimeMicros < last.UptimeMicros) is { } first)
            {
                long calls = last.Operations.Sum(o => o.Calls) - first.Operations.Sum(o => o.Calls);
                perSecond = (perSecond ?? 0) + (calls * 1e6 / (last.UptimeMicros - first.UptimeMicros));
                latencies = latencies.Plus(Total(last).Since(Total(first)));
            }
        }
        return this with
        {
            CallsPerSecond = perSecond,
            CallLatencyMedian = latencies.PercentileMicros(50) / 1e6,
            CallLatency99 = latencies.PercentileMicros(99) / 1e6,
        };

        static Latencies Total(RelaySnapshot mount) =>
            mount.Operations.Aggregate(Latencies.None, (sum, operation) => sum.Plus(operation.Latency));
    }

    private static double? Rate(MonitorAnswer? before, MonitorAnswer? now) =>
        Rate((double?)now?.RequestsExecuted - before?.RequestsExecuted, before, now);

    /// <summary>Null across a restart. In floating point, which a faulty replica cannot make overflow.</summary>
    private static double? Rate(double? count, MonitorAnswer? before, MonitorAnswer? now)
    {
        double? micros = (double?)now?.UptimeMicros - before?.UptimeMicros;
        return count >= 0 && micros > 0 ? count * 1e6 / micros : null;
    }

    /// <summary>Interpolated within its bucket, as Prometheus does; at most the last bound.</summary>
    private static double? Percentile99(LatencyCounts? before, LatencyCounts? now)
    {
        double[] counts = before is null || now is null ? []
            : [.. now.Counts.Zip(before.Counts, (last, first) => (double)(last - first))];
        double rank = 0.99 * counts.Sum();
        if (rank <= 0 || counts.Min() < 0)
        {
            return null;
        }
        double lower = 0;
        for (int i = 0; i < counts.Length - 1; i++)
        {
            double upper = LatencyHistogram.UpperBoundMicros(i) / 1e6;
            if (rank <= counts[i])
            {
                return lower + ((upper - lower) * rank / counts[i]);
            }
            (rank, lower) = (rank - counts[i], upper);
        }
        return lower;
    }
}
