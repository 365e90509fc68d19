using System.Globalization;
using BfsClient.Admin.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Recovery;
using Prometheus;

namespace BfsClient.Admin.Monitoring;

/// <summary>
/// A status as Prometheus metrics. They are rebuilt for each scrape: unknown values are absent, and counters reset when
/// a replica restarts. A faulty replica's negative counters are clamped, since the library rejects them.
/// </summary>
internal static class ClusterMetrics
{
    private const double Micro = 1e-6;

    public static void Write(ClusterStatus status, IReadOnlyList<RecoveryRecord> recoveries, Stream output)
    {
        CollectorRegistry registry = Metrics.NewCustomRegistry();
        MetricFactory metrics = Metrics.WithCustomRegistry(registry);
        metrics.CreateGauge("bfs_health", "0: all is well, 1: something needs attention, 2: the drive does not work.")
            .Set(status.Health);
        metrics.CreateGauge("bfs_replicas", "Replicas of the cluster.").Set(status.Config.N);
        metrics.CreateGauge("bfs_view", "The view; it grows when the primary is replaced.").Set(status.View);
        AddReplicas(metrics, status);
        AddClocks(metrics, status);
        AddLinks(metrics, status);
        AddRecoveries(metrics, recoveries);
        registry.CollectAndExportAsTextAsync(output).GetAwaiter().GetResult();
    }

    private static void AddReplicas(MetricFactory metrics, ClusterStatus status)
    {
        Gauge reachable = NewGauge("reachable", "Whether it answers.");
        Gauge active = NewGauge("active", "Whether it takes part: it neither recovers nor fetches its state.");
        Gauge primary = NewGauge("primary", "Whether it is the primary.");
        Gauge latency = NewGauge("answer_seconds", "How long it took to answer this question.");
        Gauge executed = NewGauge("last_executed", "The last batch of operations executed.");
        Gauge stable = NewGauge("stable_checkpoint", "The last checkpoint that a quorum has confirmed.");
        Gauge uptime = NewGauge("uptime_seconds", "Time since its start.");
        Gauge room = NewGauge("disk_free_bytes", "Room for the drive on its disk.");
        Counter requests = NewCounter("requests_total", "Operations executed since its start.");
        Counter viewChanges = NewCounter("view_changes_total", "View changes since its start.");
        Counter damaged = NewCounter("pages_damaged_total", "Pages found to be damaged since its start.");
        foreach (ReplicaInfo replica in status.Config.Replicas)
        {
            string id = Text(replica.Id.Value);
            MonitorAnswer? answer = status.Answers[replica.Id.Value];
            reachable.WithLabels(id).Set(answer is null ? 0 : 1);
            if (answer is not { } known)
            {
                continue;
            }
            active.WithLabels(id).Set(ClusterStatus.TakesPart(known) ? 1 : 0);
            primary.WithLabels(id).Set(status.IsPrimary(replica.Id) ? 1 : 0);
            latency.WithLabels(id).Set(status.ResponseTimes[replica.Id.Value].TotalSeconds);
            executed.WithLabels(id).Set(known.LastExecuted);
            stable.WithLabels(id).Set(known.StableCheckpoint);
            uptime.WithLabels(id).Set(known.UptimeMicros * Micro);
            requests.WithLabels(id).Inc(Math.Max(0, known.RequestsExecuted));
            viewChanges.WithLabels(id).Inc(Math.Max(0, known.ViewChanges));
            damaged.WithLabels(id).Inc(Math.Max(0, known.PagesDamaged));
            if (known.SpaceLeftBytes is { } bytes)
            {
                room.WithLabels(id).Set(bytes);
            }
        }

        Gauge NewGauge(string name, string help) => metrics.CreateGauge("bfs_replica_" + name, help, "replica");

        Counter NewCounter(string name, string help) => metrics.CreateCounter("bfs_replica_" + name, help, "replica");
    }

    private static void AddClocks(MetricFactory metrics, ClusterStatus status)
    {
        Gauge offset = metrics.CreateGauge("bfs_replica_clock_offset_seconds",
            "How far its clock is ahead of this machine's; negative if behind.", "replica");
        foreach (ReplicaInfo replica in status.Config.Replicas)
        {
            if (status.Clocks.OffsetSeconds(replica.Id) is { } seconds)
            {
                offset.WithLabels(Text(replica.Id.Value)).Set(seconds);
            }
        }
        if (status.Clocks.SpreadSeconds is { } spread)
        {
            metrics.CreateGauge("bfs_clock_skew_seconds", "Between the earliest and the latest replica.").Set(spread);
        }
        if (status.Clocks.AgreedAheadSeconds is { } ahead)
        {
            metrics.CreateGauge("bfs_agreed_time_ahead_seconds", "How far the agreed time is ahead of the clocks.")
                .Set(ahead);
        }
    }

    /// <summary>Only links between machines have these statistics.</summary>
    private static void AddLinks(MetricFactory metrics, ClusterStatus status)
    {
        string[] ends = ["from", "to"];
        Counter sent = metrics.CreateCounter("bfs_link_packets_total", "Packets sent to another replica.", ends);
        Counter again = metrics.CreateCounter("bfs_link_packets_sent_again_total", "Those that had got lost.", ends);
        Gauge trip =
            metrics.CreateGauge("bfs_link_round_trip_seconds", "How long a packet and its receipt take.", ends);
        for (int from = 0; from < status.Links.Count; from++)
        {
            LinkReport[] links = status.Links[from] ?? [];
            for (int to = 0; to < links.Length; to++)
            {
                if (links[to].Sent > 0)
                {
                    sent.WithLabels(Text(from), Text(to)).Inc(links[to].Sent);
                    again.WithLabels(Text(from), Text(to)).Inc(Math.Max(0, links[to].SentAgain));
                    trip.WithLabels(Text(from), Text(to)).Set(links[to].RoundTripMicros * Micro);
                }
            }
        }
    }

    private static void AddRecoveries(MetricFactory metrics, IReadOnlyList<RecoveryRecord> recoveries)
    {
        Counter count = metrics.CreateCounter("bfs_recoveries_total", "Recoveries of this machine's replicas.",
            "replica", "outcome");
        Gauge last = metrics.CreateGauge("bfs_last_recovery_timestamp_seconds", "When the last one began, Unix time.",
            "replica");
        foreach (RecoveryRecord record in recoveries)
        {
            count.WithLabels(Text(record.Replica), record.Outcome).Inc();
        }
        foreach (RecoveryRecord record in recoveries.Where(r => r.Outcome != RecoveryRecord.Refused))
        {
            last.WithLabels(Text(record.Replica)).Set(new DateTimeOffset(record.Time).ToUnixTimeMilliseconds() / 1e3);
        }
    }

    private static string Text(int value) => value.ToString(CultureInfo.InvariantCulture);
}
