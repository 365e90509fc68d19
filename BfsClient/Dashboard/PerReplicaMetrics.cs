using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;

namespace BfsClient.Dashboard;

/// <summary>What each replica says of itself. A faulty one can falsify only the series with its own label.</summary>
internal static class PerReplicaMetrics
{
    public static void Add(Exposition metrics, MonitoringSample sample)
    {
        AddStatus(metrics, sample.Status);
        AddBackgroundWork(metrics, sample.Status);
        AddFragments(metrics, sample.Status.Redundancy);
        AddLatencies(metrics, sample.Latencies);
        AddLinks(metrics, sample.Status.Links);
    }

    private static void AddStatus(Exposition metrics, ClusterStatus status)
    {
        MetricFamily reachable = metrics.Gauge("bfs_replica_reachable", "Whether it answers.", "replica");
        MetricFamily offset = metrics.Gauge("bfs_replica_clock_offset_seconds",
            "How far its clock is ahead of this machine's; negative if behind.", "replica");
        for (int id = 0; id < status.Config.N; id++)
        {
            reachable.Add(status.Answers[id] is not null, id);
            offset.Add(status.Clocks.OffsetSeconds(new ReplicaId(id)), id);
        }
        Gauge("active", "Whether it takes part: it neither recovers nor fetches its state.",
            a => ClusterStatus.TakesPart(a) ? 1 : 0);
        Gauge("primary", "Whether it is the primary.", a => status.Primary.Value == a.Id ? 1 : 0);
        Gauge("answer_seconds", "How long it took to answer this query.", a => status.ResponseTimes[a.Id].TotalSeconds);
        Gauge("last_executed", "The last batch of operations executed.", a => a.LastExecuted);
        Gauge("stable_checkpoint", "The last checkpoint that a quorum has confirmed.", a => a.StableCheckpoint);
        Gauge("uptime_seconds", "Time since its start.", a => a.UptimeMicros / 1e6);
        Gauge("disk_free_bytes", "Room for the drive on its disk.", a => a.SpaceLeftBytes);
        Counter("requests_total", "Operations executed since its start.", a => a.RequestsExecuted);
        Counter("view_changes_total", "View changes since its start.", a => a.ViewChanges);
        Counter("pages_damaged_total", "Pages found to be damaged since its start.", a => a.PagesDamaged);
        Counter("received_bytes_total", "Messages from clients and replicas since its start.",
            a => status.Figures[a.Id]?[Figure.ReceivedBytes]);
        Counter("sent_to_clients_bytes_total", "Messages to clients since its start.",
            a => status.Figures[a.Id]?[Figure.SentToClientsBytes]);

        void Gauge(string name, string help, Func<MonitorAnswer, double?> value) =>
            Fill(metrics.Gauge("bfs_replica_" + name, help, "replica"), value);

        void Counter(string name, string help, Func<MonitorAnswer, double?> value) =>
            Fill(metrics.Counter("bfs_replica_" + name, help, "replica"), value);

        // An answer with another replica's id is never accepted.
        void Fill(MetricFamily family, Func<MonitorAnswer, double?> value)
        {
            foreach (MonitorAnswer answer in status.Answers.OfType<MonitorAnswer>())
            {
                family.Add(value(answer), answer.Id);
            }
        }
    }

    private static void AddBackgroundWork(Exposition metrics, ClusterStatus status)
    {
        Gauge("transfer_fetched_bytes", "What its state transfer has fetched.", id => status.TransferOf(id)?.Bytes);
        Gauge("transfer_remaining_bytes", "An estimate of the rest.", id => status.TransferOf(id)?.BytesLeft);
        Gauge("transfer_bytes_per_second", "The rate of its state transfer.",
            id => status.TransferOf(id)?.BytesPerSecond);
        Gauge("transfer_remaining_seconds", "How long the rest takes at that rate.",
            id => status.TransferOf(id)?.MicrosLeft / 1e6);
        Gauge("transfer_stalled_seconds", "Time since its state transfer last advanced.",
            id => status.TransferOf(id)?.StalledMicros / 1e6);
        Gauge("unsaved_seconds", "For how long its saves have failed, or a fetched state has waited for one.",
            id => status.SaveOf(id)?.UnsavedMicros / 1e6);
        Gauge("scrub_period_seconds", "The time in which a scrubbing pass should end.",
            id => status.ScrubOf(id)?.PeriodMicros / 1e6);
        Gauge("scrub_progress_ratio", "How far its current scrubbing pass is.",
            id => status.ScrubOf(id)?.Percent / 100.0);
        Gauge("scrub_age_seconds", "Time since it last completed a scrubbing pass.",
            id => status.ScrubOf(id)?.LastEndedAgoMicros / 1e6);
        Gauge("scrub_window_seconds", "Time since that pass began: each page has been checked or written since.",
            id => status.ScrubOf(id)?.LastBeganAgoMicros / 1e6);

        void Gauge(string name, string help, Func<int, double?> value)
        {
            MetricFamily family = metrics.Gauge("bfs_replica_" + name, help, "replica");
            foreach (int id in status.Answering)
            {
                family.Add(value(id), id);
            }
        }
    }

    private static void AddFragments(Exposition metrics, Redundancy redundancy)
    {
        MetricFamily missing = metrics.Gauge("bfs_replica_chunks_missing_bytes",
            "Chunks whose fragments it lacks; all of them while it is down.", "replica");
        MetricFamily age = metrics.Gauge("bfs_replica_chunks_missing_seconds", "For how long it has.", "replica");
        MetricFamily repaired = metrics.Counter("bfs_replica_chunks_repaired_bytes_total",
            "Chunks whose fragments it has rebuilt since its start.", "replica");
        MetricFamily damaged = metrics.Counter("bfs_replica_fragments_damaged_total",
            "Fragments found to be damaged since its start.", "replica");
        MetricFamily rate = metrics.Gauge("bfs_replica_repair_bytes_per_second", "The rate of its repair.", "replica");
        MetricFamily stalled =
            metrics.Gauge("bfs_replica_repair_stalled_seconds", "Time since its repair last advanced.", "replica");
        foreach ((int id, FragmentReport? report) in redundancy.Census.Reports.Index())
        {
            missing.Add(redundancy.LackOf(id)?.Bytes, id);
            age.Add(redundancy.LackOf(id)?.Micros / 1e6, id);
            repaired.Add(report?.RepairedBytes, id);
            rate.Add(report?.BytesPerSecond, id);
            stalled.Add(report?.StalledMicros / 1e6, id);
            damaged.Add(report?.Damaged, id);
        }
    }

    private static void AddLatencies(Exposition metrics, IReadOnlyList<LatencyReport?> reports)
    {
        MetricFamily requests = metrics.Histogram("bfs_replica_request_duration_seconds",
            "From the arrival of an ordered request to its execution.", "replica");
        MetricFamily syncs = metrics.Histogram("bfs_replica_sync_duration_seconds",
            "Syncs of the write-ahead log to its disk.", "replica");
        for (int id = 0; id < reports.Count; id++)
        {
            if (reports[id] is { } report)
            {
                requests.Add(report.Requests, id);
                syncs.Add(report.Syncs, id);
            }
        }
    }

    /// <summary>Only links between machines have these statistics.</summary>
    private static void AddLinks(Exposition metrics, IReadOnlyList<LinkReport[]?> reports)
    {
        string[] ends = ["from", "to"];
        MetricFamily sent = metrics.Counter("bfs_link_packets_total", "Packets sent to another replica.", ends);
        MetricFamily again = metrics.Counter("bfs_link_packets_sent_again_total", "Packets retransmitted.", ends);
        MetricFamily trip = metrics.Gauge("bfs_link_round_trip_seconds", "Round-trip time.", ends);
        for (int from = 0; from < reports.Count; from++)
        {
            foreach ((int to, LinkReport link) in (reports[from] ?? []).Index().Where(l => l.Item.Sent > 0))
            {
                sent.Add(link.Sent, from, to);
                again.Add(link.SentAgain, from, to);
                trip.Add(link.RoundTripMicros / 1e6, from, to);
            }
        }
    }
}
