# Prometheus alert rules for "bfs metrics" (docs/operate/monitoring.md). Most follow a named check of "bfs status --check".
groups:
  - name: bfs
    rules:
      - alert: BfsMonitoringDown
        expr: up{job=~"bfs.*"} == 0 or absent(up{job=~"bfs.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Nothing is known of the drive: bfs metrics cannot be scraped."
          remedy: >-
            Start bfs metrics, or see why it ended with bfs service status. The name of its job must start with bfs.

      - alert: BfsNoQuorum
        expr: bfs_health_check{check="quorum"} == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The drive waits: too few replicas answer and vote."
          remedy: Run bfs status --check to see which, and bfs cluster start on their machines.

      - alert: BfsNothingExecutes
        expr: bfs_health_check{check="execution"} == 2 unless ignoring (check) bfs_health_check{check="quorum"} == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The drive waits: enough replicas answer, but they execute nothing."
          remedy: >-
            Run bfs status --check for the cause. Test the network between the replicas, their clocks and their disks.

      - alert: BfsDriveFull
        expr: bfs_health_check{check=~"space|inodes|disks"} == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes fail: the drive is full (check {{ $labels.check }})."
          remedy: Remove files from the drive, or make room on the replicas' disks.

      - alert: BfsReplicaConfirmedFaulty
        expr: bfs_replica_confirmed_faulty == 1
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.replica }} has misbehaved: its machine is damaged or compromised."
          remedy: Run bfs recover {{ $labels.replica }} on its machine. If it happens again, replace the replica.

      - alert: BfsReplicaAccused
        expr: bfs_health_check{check="misbehavior"} > 0 unless on (job, instance) bfs_replica_confirmed_faulty == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A replica is accused of misbehavior, which is not confirmed.
          remedy: Run bfs status to see who claims what. The witness may be the faulty one, so replace nobody yet.

      - alert: BfsNoFaultTolerated
        expr: bfs_health_check{check="tolerance"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: One more failure stops the drive.
          remedy: Bring back the replicas that bfs status --check names, and stop no other until then.

      - alert: BfsReplicaOutOfService
        expr: bfs_health_check{check="replicas"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica is down, cut off, behind, or restored from an old copy.
          remedy: Run bfs status --check, which names the replica and what to do.

      - alert: BfsReplicasOutOfReach
        expr: bfs_health_check{check="quorum"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The drive works, but too few replicas answer the monitoring.
          remedy: Run bfs doctor on the machine of bfs metrics to test its network.

      - alert: BfsSpaceLow
        expr: bfs_health_check{check="space"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The drive is nearly full.
          remedy: Remove files, or enlarge the drive with bfs cluster resize.

      - alert: BfsInodesLow
        expr: bfs_health_check{check="inodes"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The drive is nearly out of inodes.
          remedy: Remove files, or pack small ones into archives.

      - alert: BfsDiskLow
        expr: bfs_health_check{check="disks"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica's disk is nearly full.
          remedy: Make room on the machine that bfs status --check names.

      - alert: BfsClockSkew
        expr: bfs_health_check{check="clocks"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The clocks disagree.
          remedy: Synchronize them with NTP; bfs status --check says which is off.

      - alert: BfsRecoveryOverdue
        expr: bfs_health_check{check="recovery"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A proactive recovery is overdue or does not end, so an intruder could stay.
          remedy: Run bfs status --check, and bfs recoveries on the machine that it names.

      - alert: BfsMixedVersions
        expr: bfs_health_check{check="versions"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The replicas speak different protocol versions.
          remedy: Finish the upgrade, one replica at a time.

      - alert: BfsStateNotSaved
        expr: bfs_replica_unsaved_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.replica }} cannot save its state, and counts as failed.
          remedy: Read its replica.log, and make room on its disk or repair it.

      - alert: BfsTransferStalled
        expr: bfs_replica_transfer_stalled_seconds > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The state transfer of replica {{ $labels.replica }} makes no progress.
          remedy: Read its replica.log, and run bfs doctor on its machine.

      - alert: BfsScrubbingOverdue
        expr: bfs_health_check{check="scrubbing"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A scrubbing pass is overdue or in doubt, so damage to unread data could go unnoticed.
          remedy: Run bfs status --check, and test the disk of the replica that it names.

      - alert: BfsPagesDamaged
        expr: increase(bfs_replica_pages_damaged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.replica }} has found damaged pages, and fetches them from the others.
          remedy: Test the disk and memory of its machine.

      - alert: BfsRedundancyReduced
        expr: bfs_health_check{check="redundancy"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Some data of large files has less than full redundancy.
          remedy: Run bfs status --check, which names the replica and shows its repair.

      - alert: BfsDataInDanger
        expr: bfs_health_check{check="redundancy"} == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Data of large files is lost, or one more fault would lose it.
          remedy: Run bfs status --check, and take no other replica out of service meanwhile.

      - alert: BfsFragmentsDamaged
        expr: increase(bfs_replica_fragments_damaged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.replica }} has found damaged fragments, and rebuilds them from the others.
          remedy: Test the disk of its machine.

      - alert: BfsDiskSlow
        expr: histogram_quantile(0.99, rate(bfs_replica_sync_duration_seconds_bucket[5m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Syncs to the disk of replica {{ $labels.replica }} take more than a second, which slows fsync.
          remedy: Check that disk for errors and for other load.

      - alert: BfsCallsWaiting
        expr: bfs_mount_longest_wait_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Programs on {{ $labels.mountpoint }} have waited for more than 30 seconds.
          remedy: Run bfs top with that directory on its machine to see why.

      - alert: BfsRebuildStalled
        expr: >-
          bfs_health_check{check="rebuilds"} > 0
          unless on (job, instance) bfs_replica_transfer_stalled_seconds >= 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica makes no progress in rebuilding its fragments.
          remedy: Run bfs status --check, and read the replica.log of the replica that it names.

      - alert: BfsSnapshotOverdue
        expr: bfs_health_check{check="snapshots"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A scheduled snapshot has not been taken.
          remedy: Run bfs snapshot list. A full drive takes none, so make room.

      - alert: BfsQuotaLow
        expr: bfs_health_check{check="quotas"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A quota is nearly or wholly used up.
          remedy: Run bfs quota list on a mount to see which; remove files, or raise it.

      - alert: BfsClientLimitNear
        expr: bfs_health_check{check="clients"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Few further clients can join or mount.
          remedy: Revoke clients that are gone (bfs client list), or unmount idle ones (bfs sessions).

      - alert: BfsTooFewSignatures
        expr: bfs_health_check{check="signatures"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An intruder on a replica's machine could admit a client and change every file.
          remedy: Run bfs status --check, which prints the command that requires more signatures.

      - alert: BfsMountDead
        expr: bfs_mount_up == 0 and on (job, instance) bfs_health_check{check="mounts"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Every call on {{ $labels.mountpoint }} fails: its relay has died."
          remedy: Mount the drive there again; the cause may be in client/N.log of the cluster directory.

      - alert: BfsSilentClientHoldsLocks
        expr: bfs_session_mounted == 0 and bfs_session_locks > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Client {{ $labels.client }} is dead or cut off, and still holds file locks.
          remedy: Run bfs sessions to see its machine and the files, and mount there again or evict it.

      - alert: BfsEncryptionKeysAtRisk
        expr: bfs_health_check{check="encryption"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A former client has the newest key of an encrypted directory, or no client has.
          remedy: Run bfs encryption list, and then bfs encryption rotate or unlock.

      - alert: BfsDriveSealed
        expr: bfs_health_check{check="seal"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The drive is sealed, and refuses all changes.
          remedy: Found the new cluster on it, or run bfs cluster seal --undo.

      - alert: BfsCheckUnknown
        expr: bfs_health_check_unknown{check!="scrubbing"} == 1 and on (job, instance) bfs_health == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The level of the check {{ $labels.check }} is unknown, so its alerts cannot fire.
          remedy: Run bfs status to see why. Replicas of earlier releases report less.
