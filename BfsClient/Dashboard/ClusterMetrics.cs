using BfsClient.Commands.Status;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;
using BfsDrive.Sessions;

namespace BfsClient.Dashboard;

/// <summary>
/// A sample as Prometheus metrics (docs/reference/diagnostics.md). They are rebuilt for each scrape: unknown
/// values are absent, and counters reset when a replica or a relay restarts.
/// </summary>
internal static class ClusterMetrics
{
    public static string Write(MonitoringSample sample)
    {
        var metrics = new Exposition();
        AddHealth(metrics, sample.Status);
        AddUsage(metrics, sample.Status.Usage);
        AddDrive(metrics, sample.Status.Drive);
        AddChunks(metrics, sample.Status.Redundancy);
        AddPlaces(metrics, ClientCensus.Of(sample.Status));
        AddMisbehavior(metrics, sample.Status);
        AddSessions(metrics, sample);
        PerReplicaMetrics.Add(metrics, sample);
        AddRecoveries(metrics, sample.Recoveries);
        MountMetrics.AddLiveness(metrics, sample.Status.Mounts ?? []);
        MountMetrics.Add(metrics, sample.Mounts);
        return metrics.ToString();
    }

    private static void AddHealth(Exposition metrics, ClusterStatus status)
    {
        metrics.Gauge("bfs_health", "0: all is well, 1: needs attention, 2: does not work, or data is in danger.")
            .Add(status.Health);
        MetricFamily checks = metrics.Gauge("bfs_health_check", "0: ok, 1: warning, 2: critical.", "check");
        MetricFamily unknown = metrics.Gauge("bfs_health_check_unknown", "Whether its level is unknown.", "check");
        foreach (HealthCheck check in status.Checks)
        {
            unknown.Add(check.IsUnknown, check.Name);
            checks.Add(check.IsUnknown ? null : (int)check.Level, check.Name);
        }
        metrics.Gauge("bfs_replicas", "Replicas of the cluster.").Add(status.Config.N);
        metrics.Gauge("bfs_faults_tolerated", "Further failures that the drive survives.").Add(status.FaultsTolerated);
        metrics.Gauge("bfs_liars_tolerated", "Replicas that may lie without harm; 0 in a crash-only cluster.")
            .Add(status.Liars);
        metrics.Gauge("bfs_view", "The view; it grows when the primary is replaced.").Add(status.View);
        metrics.Gauge("bfs_clock_skew_seconds", "Between the earliest and the latest replica.")
            .Add(status.Clocks.SpreadSeconds);
        metrics.Gauge("bfs_agreed_time_ahead_seconds", "How far the agreed time is ahead of the clocks.")
            .Add(status.Clocks.AgreedAheadSeconds);
    }

    private static void AddUsage(Exposition metrics, DriveUsage? usage)
    {
        metrics.Gauge("bfs_drive_size_bytes", "What the drive can hold.").Add(usage?.SizeBytes);
        metrics.Gauge("bfs_drive_used_bytes", "What the drive holds.").Add(usage?.UsedBytes);
        metrics.Gauge("bfs_drive_available_bytes", "What can still be written, given the size and the disks.")
            .Add(usage?.AvailableBytes);
        metrics.Gauge("bfs_drive_inodes", "Files and directories that the drive can hold.").Add(usage?.Inodes);
        metrics.Gauge("bfs_drive_inodes_used", "Files and directories that the drive holds.").Add(usage?.UsedInodes);
    }

    private static void AddDrive(Exposition metrics, DriveState? drive)
    {
        metrics.Gauge("bfs_drive_sealed", "Whether the drive is sealed, and refuses changes.")
            .Add(drive is null ? null : Convert.ToDouble(drive.IsSealed));
        metrics.Gauge("bfs_snapshots", "Snapshots of the drive.").Add(drive?.Snapshots);
        metrics.Gauge("bfs_snapshots_bytes", "What deleting all snapshots would free.").Add(drive?.SnapshotBytes);
        metrics.Gauge("bfs_snapshot_age_seconds", "The age of the newest snapshot.")
            .Add(drive?.NewestSnapshotAgeMicros / 1e6);
        metrics.Gauge("bfs_snapshot_period_seconds", "The shortest period of the schedule.")
            .Add(drive?.SnapshotPeriodMicros / 1e6);
        metrics.Gauge("bfs_quotas", "Quotas of users and directories.").Add(drive?.Quotas);
        metrics.Gauge("bfs_quota_fullest_ratio", "How full the fullest quota is.")
            .Add(drive?.FullestQuotaPercent / 100.0);
    }

    private static void AddPlaces(Exposition metrics, ClientCensus clients)
    {
        metrics.Gauge("bfs_client_places", "Clients that the cluster can have at a time.").Add(clients.Places);
        metrics.Gauge("bfs_client_places_taken", "By clients and their further mounts.").Add(clients.Taken);
        metrics.Gauge("bfs_client_places_free", "Neither taken, nor reserved by an invitation.").Add(clients.Free);
    }

    private static void AddChunks(Exposition metrics, Redundancy redundancy)
    {
        ChunkCensus census = redundancy.Census;
        metrics.Gauge("bfs_chunks_degraded_bytes", "Chunks that lack full redundancy, at most.")
            .Add(redundancy.DegradedBytes);
        metrics.Gauge("bfs_chunks_faults_tolerated", "Further replicas that may lose their fragments, at least.")
            .Add(redundancy.FaultsTolerated);
        metrics.Gauge("bfs_data_layout", "How new data of large files is stored: 0 pages, 1 copies, 2 coded.")
            .Add((int?)census.Layout);
        metrics.Gauge("bfs_chunks_bytes", "The content of the drive's chunks.").Add(census.Bytes);
        metrics.Gauge("bfs_chunks_lost_bytes", "Chunks of which too few replicas have fragments.")
            .Add(census.LostBytes);
    }

    /// <summary>Gauges, because a charge ends after a recovery, and its alert must end with it.</summary>
    private static void AddMisbehavior(Exposition metrics, ClusterStatus status)
    {
        MetricFamily faulty =
            metrics.Gauge("bfs_replica_confirmed_faulty", "Whether its misbehavior is confirmed.", "replica");
        for (int id = 0; id < status.Config.N; id++)
        {
            faulty.Add(status.Misbehavior.Faulty.Contains(id), id);
        }
        MetricFamily confirmed = metrics.Gauge("bfs_misbehavior_confirmed",
            "Offenses that a correct replica, or a mount of this machine, have seen.", "replica", "kind");
        MetricFamily claimed =
            metrics.Gauge("bfs_misbehavior_claimed", "Offenses that are not confirmed.", "replica", "kind");
        foreach (Charge charge in status.Misbehavior.Charges.Where(charge => charge.State != ChargeState.Ended))
        {
            (charge.IsConfirmed ? confirmed : claimed).Add(charge.Count, charge.Accused, charge.Offense.Name());
        }
    }

    private static void AddSessions(Exposition metrics, MonitoringSample sample)
    {
        metrics.Gauge("bfs_sessions", "Clients that have the drive mounted.")
            .Add(sample.Sessions?.Clients.Count(session => session.IsMounted));
        Add("mounted", "Whether the client has the drive mounted.", session => session.IsMounted ? 1 : 0);
        Add("locks", "File locks that the client holds.", session => session.Locks);
        Add("delegation", "Whether the client holds a delegation.", session => session.HasDelegation ? 1 : 0);

        void Add(string name, string help, Func<ClientSession, int> value)
        {
            MetricFamily family = metrics.Gauge("bfs_session_" + name, help, "client", "name");
            foreach (ClientSession session in sample.Sessions?.Clients ?? [])
            {
                family.Add(value(session), session.Client.Value, sample.NameOf(session.Client.Value));
            }
        }
    }

    private static void AddRecoveries(Exposition metrics, IReadOnlyList<RecoveryRecord> recoveries)
    {
        MetricFamily count =
            metrics.Counter("bfs_recoveries_total", "Recoveries of this machine's replicas.", "replica", "outcome");
        foreach (((int replica, string outcome), int times) in recoveries.CountBy(r => (r.Replica, r.Outcome)))
        {
            count.Add(times, replica, outcome);
        }
        MetricFamily last =
            metrics.Gauge("bfs_last_recovery_timestamp_seconds", "When the last one began, Unix time.", "replica");
        foreach (RecoveryRecord record in recoveries.Where(r => r.Outcome != RecoveryRecord.Refused).Reverse()
            .DistinctBy(r => r.Replica))
        {
            last.Add(new DateTimeOffset(record.Time).ToUnixTimeMilliseconds() / 1e3, record.Replica);
        }
    }
}
