# Unit tests for "promtool test rules". Each alert stays silent until its condition has lasted, fires, and ends.
rule_files: [alerts.yml]
tests:
  - name: a healthy cluster raises nothing
    interval: 1m
    input_series:
      - {series: 'up{job="bfs",instance="a"}', values: 1x30}
      - {series: 'bfs_replica_confirmed_faulty{replica="2",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_replica_pages_damaged_total{replica="2",job="bfs",instance="a"}', values: 3x30}
      - {series: 'bfs_health_check{check="quorum",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="execution",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="replicas",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="tolerance",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="misbehavior",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="space",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="inodes",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="disks",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="clocks",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="recovery",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="versions",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="scrubbing",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_health_check{check="redundancy",job="bfs",instance="a"}', values: 0x30}
      - {series: 'bfs_replica_unsaved_seconds{replica="2",job="bfs",instance="a"}', values: 0x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: a lost quorum raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="bfs",instance="a"}', values: 1x30}
      - {series: 'bfs_health_check{check="quorum",job="bfs",instance="a"}', values: 2x30}
      - {series: 'bfs_health_check{check="execution",job="bfs",instance="a"}', values: 2x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 30m
        exp_samples: [{labels: '{alertname="BfsNoQuorum"}', value: 1}]

  - name: a confirmed liar is not also called unconfirmed
    interval: 1m
    input_series:
      - {series: 'up{job="bfs",instance="a"}', values: 1x30}
      - {series: 'bfs_health_check{check="misbehavior",job="bfs",instance="a"}', values: 1x30}
      - {series: 'bfs_replica_confirmed_faulty{replica="2",job="bfs",instance="a"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 30m
        exp_samples: [{labels: '{alertname="BfsReplicaConfirmedFaulty"}', value: 1}]

  - name: a missing job is noticed
    interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 30m
        exp_samples: [{labels: '{alertname="BfsMonitoringDown"}', value: 1}]

  - name: BfsMonitoringDown
    interval: 1m
    input_series:
      - series: 'up{job="bfs",instance="a"}'
        values: 1 1 0x7 1x2
    alert_rule_test:
      - {alertname: BfsMonitoringDown, eval_time: 6m}
      - alertname: BfsMonitoringDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a}
            exp_annotations:
              summary: "Nothing is known of the drive: bfs metrics cannot be scraped."
              remedy: >-
                Start bfs metrics, or see why it ended with bfs service status. The name of its job must start with
                bfs.
      - {alertname: BfsMonitoringDown, eval_time: 11m}

  - name: BfsNoQuorum
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="quorum",job="bfs",instance="a"}'
        values: 0 0 2x3 0x2
    alert_rule_test:
      - {alertname: BfsNoQuorum, eval_time: 2m}
      - alertname: BfsNoQuorum
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a, check: quorum}
            exp_annotations:
              summary: "The drive waits: too few replicas answer and vote."
              remedy: Run bfs status --check to see which, and bfs cluster start on their machines.
      - {alertname: BfsNoQuorum, eval_time: 7m}

  - name: BfsNothingExecutes
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="execution",job="bfs",instance="a"}'
        values: 0 0 2x3 0x2
      - series: 'bfs_health_check{check="quorum",job="bfs",instance="a"}'
        values: 0x7
    alert_rule_test:
      - {alertname: BfsNothingExecutes, eval_time: 2m}
      - alertname: BfsNothingExecutes
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a, check: execution}
            exp_annotations:
              summary: "The drive waits: enough replicas answer, but they execute nothing."
              remedy: >-
                Run bfs status --check for the cause. Test the network between the replicas, their clocks and their
                disks.
      - {alertname: BfsNothingExecutes, eval_time: 7m}

  - name: BfsDriveFull
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="inodes",job="bfs",instance="a"}'
        values: 0 0 2x3 0x2
    alert_rule_test:
      - {alertname: BfsDriveFull, eval_time: 2m}
      - alertname: BfsDriveFull
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a, check: inodes}
            exp_annotations:
              summary: "Writes fail: the drive is full (check inodes)."
              remedy: Remove files from the drive, or make room on the replicas' disks.
      - {alertname: BfsDriveFull, eval_time: 7m}

  - name: BfsReplicaConfirmedFaulty
    interval: 1m
    input_series:
      - series: 'bfs_replica_confirmed_faulty{replica="2",job="bfs",instance="a"}'
        values: 0 0 1x2 0x2
    alert_rule_test:
      - {alertname: BfsReplicaConfirmedFaulty, eval_time: 1m}
      - alertname: BfsReplicaConfirmedFaulty
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: "Replica 2 has misbehaved: its machine is damaged or compromised."
              remedy: Run bfs recover 2 on its machine. If it happens again, replace the replica.
      - {alertname: BfsReplicaConfirmedFaulty, eval_time: 6m}

  - name: BfsReplicaAccused
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="misbehavior",job="bfs",instance="a"}'
        values: 0 0 1x7 0x2
      - series: 'bfs_replica_confirmed_faulty{replica="2",job="bfs",instance="a"}'
        values: 0x11
    alert_rule_test:
      - {alertname: BfsReplicaAccused, eval_time: 6m}
      - alertname: BfsReplicaAccused
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: misbehavior}
            exp_annotations:
              summary: A replica is accused of misbehavior, which is not confirmed.
              remedy: Run bfs status to see who claims what. The witness may be the faulty one, so replace nobody yet.
      - {alertname: BfsReplicaAccused, eval_time: 11m}

  - name: BfsNoFaultTolerated
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="tolerance",job="bfs",instance="a"}'
        values: 0 0 1x7 0x2
    alert_rule_test:
      - {alertname: BfsNoFaultTolerated, eval_time: 6m}
      - alertname: BfsNoFaultTolerated
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: tolerance}
            exp_annotations:
              summary: One more failure stops the drive.
              remedy: Bring back the replicas that bfs status --check names, and stop no other until then.
      - {alertname: BfsNoFaultTolerated, eval_time: 11m}

  - name: BfsReplicaOutOfService
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="replicas",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsReplicaOutOfService, eval_time: 11m}
      - alertname: BfsReplicaOutOfService
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: replicas}
            exp_annotations:
              summary: A replica is down, cut off, behind, or restored from an old copy.
              remedy: Run bfs status --check, which names the replica and what to do.
      - {alertname: BfsReplicaOutOfService, eval_time: 16m}

  - name: BfsReplicasOutOfReach
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="quorum",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsReplicasOutOfReach, eval_time: 11m}
      - alertname: BfsReplicasOutOfReach
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: quorum}
            exp_annotations:
              summary: The drive works, but too few replicas answer the monitoring.
              remedy: Run bfs doctor on the machine of bfs metrics to test its network.
      - {alertname: BfsReplicasOutOfReach, eval_time: 16m}

  - name: BfsSpaceLow
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="space",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsSpaceLow, eval_time: 11m}
      - alertname: BfsSpaceLow
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: space}
            exp_annotations:
              summary: The drive is nearly full.
              remedy: Remove files, or enlarge the drive with bfs cluster resize.
      - {alertname: BfsSpaceLow, eval_time: 16m}

  - name: BfsInodesLow
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="inodes",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsInodesLow, eval_time: 11m}
      - alertname: BfsInodesLow
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: inodes}
            exp_annotations:
              summary: The drive is nearly out of inodes.
              remedy: Remove files, or pack small ones into archives.
      - {alertname: BfsInodesLow, eval_time: 16m}

  - name: BfsDiskLow
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="disks",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsDiskLow, eval_time: 11m}
      - alertname: BfsDiskLow
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: disks}
            exp_annotations:
              summary: A replica's disk is nearly full.
              remedy: Make room on the machine that bfs status --check names.
      - {alertname: BfsDiskLow, eval_time: 16m}

  - name: BfsClockSkew
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="clocks",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsClockSkew, eval_time: 11m}
      - alertname: BfsClockSkew
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: clocks}
            exp_annotations:
              summary: The clocks disagree.
              remedy: Synchronize them with NTP; bfs status --check says which is off.
      - {alertname: BfsClockSkew, eval_time: 16m}

  - name: BfsRecoveryOverdue
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="recovery",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsRecoveryOverdue, eval_time: 11m}
      - alertname: BfsRecoveryOverdue
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: recovery}
            exp_annotations:
              summary: A proactive recovery is overdue or does not end, so an intruder could stay.
              remedy: Run bfs status --check, and bfs recoveries on the machine that it names.
      - {alertname: BfsRecoveryOverdue, eval_time: 16m}

  - name: BfsMixedVersions
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="versions",job="bfs",instance="a"}'
        values: 0 0 1x62 0x2
    alert_rule_test:
      - {alertname: BfsMixedVersions, eval_time: 61m}
      - alertname: BfsMixedVersions
        eval_time: 63m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: versions}
            exp_annotations:
              summary: The replicas speak different protocol versions.
              remedy: Finish the upgrade, one replica at a time.
      - {alertname: BfsMixedVersions, eval_time: 66m}

  - name: BfsStateNotSaved
    interval: 1m
    input_series:
      - series: 'bfs_replica_unsaved_seconds{replica="2",job="bfs",instance="a"}'
        values: 0 5 90x3 0x2
    alert_rule_test:
      - {alertname: BfsStateNotSaved, eval_time: 2m}
      - alertname: BfsStateNotSaved
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: Replica 2 cannot save its state, and counts as failed.
              remedy: Read its replica.log, and make room on its disk or repair it.
      - {alertname: BfsStateNotSaved, eval_time: 7m}

  - name: BfsTransferStalled
    interval: 1m
    input_series:
      - series: 'bfs_replica_transfer_stalled_seconds{replica="2",job="bfs",instance="a"}'
        values: 0 90 700x3 0x2
    alert_rule_test:
      - {alertname: BfsTransferStalled, eval_time: 2m}
      - alertname: BfsTransferStalled
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: The state transfer of replica 2 makes no progress.
              remedy: Read its replica.log, and run bfs doctor on its machine.
      - {alertname: BfsTransferStalled, eval_time: 7m}

  - name: BfsScrubbingOverdue
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="scrubbing",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsScrubbingOverdue, eval_time: 11m}
      - alertname: BfsScrubbingOverdue
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: scrubbing}
            exp_annotations:
              summary: A scrubbing pass is overdue or in doubt, so damage to unread data could go unnoticed.
              remedy: Run bfs status --check, and test the disk of the replica that it names.
      - {alertname: BfsScrubbingOverdue, eval_time: 16m}

  - name: BfsPagesDamaged
    interval: 1m
    input_series:
      - series: 'bfs_replica_pages_damaged_total{replica="2",job="bfs",instance="a"}'
        values: 0 0 0 3x90
    alert_rule_test:
      - {alertname: BfsPagesDamaged, eval_time: 2m}
      - alertname: BfsPagesDamaged
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: Replica 2 has found damaged pages, and fetches them from the others.
              remedy: Test the disk and memory of its machine.
      - {alertname: BfsPagesDamaged, eval_time: 70m}

  - name: BfsRedundancyReduced
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="redundancy",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsRedundancyReduced, eval_time: 11m}
      - alertname: BfsRedundancyReduced
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: redundancy}
            exp_annotations:
              summary: Some data of large files has less than full redundancy.
              remedy: Run bfs status --check, which names the replica and shows its repair.
      - {alertname: BfsRedundancyReduced, eval_time: 16m}

  - name: BfsDataInDanger
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="redundancy",job="bfs",instance="a"}'
        values: 0 0 2x4 0x2
    alert_rule_test:
      - {alertname: BfsDataInDanger, eval_time: 2m}
      - alertname: BfsDataInDanger
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a, check: redundancy}
            exp_annotations:
              summary: Data of large files is lost, or one more fault would lose it.
              remedy: Run bfs status --check, and take no other replica out of service meanwhile.
      - {alertname: BfsDataInDanger, eval_time: 8m}

  - name: BfsFragmentsDamaged
    interval: 1m
    input_series:
      - series: 'bfs_replica_fragments_damaged_total{replica="2",job="bfs",instance="a"}'
        values: 0 0 0 3x90
    alert_rule_test:
      - {alertname: BfsFragmentsDamaged, eval_time: 2m}
      - alertname: BfsFragmentsDamaged
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: Replica 2 has found damaged fragments, and rebuilds them from the others.
              remedy: Test the disk of its machine.
      - {alertname: BfsFragmentsDamaged, eval_time: 70m}

  - name: BfsDiskSlow
    interval: 1m
    input_series:
      - series: 'bfs_replica_sync_duration_seconds_bucket{replica="2",le="0.524288",job="bfs",instance="a"}'
        values: 0+60x5 300+30x29 1200+60x20
      - series: 'bfs_replica_sync_duration_seconds_bucket{replica="2",le="2.097152",job="bfs",instance="a"}'
        values: 0+60x56
      - series: 'bfs_replica_sync_duration_seconds_bucket{replica="2",le="+Inf",job="bfs",instance="a"}'
        values: 0+60x56
    alert_rule_test:
      - {alertname: BfsDiskSlow, eval_time: 20m}
      - alertname: BfsDiskSlow
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, replica: "2"}
            exp_annotations:
              summary: Syncs to the disk of replica 2 take more than a second, which slows fsync.
              remedy: Check that disk for errors and for other load.
      - {alertname: BfsDiskSlow, eval_time: 45m}

  - name: BfsCallsWaiting
    interval: 1m
    input_series:
      - series: 'bfs_mount_longest_wait_seconds{client="1024",mountpoint="/mnt",job="bfs",instance="a"}'
        values: 0 0 45x3 0x2
    alert_rule_test:
      - {alertname: BfsCallsWaiting, eval_time: 2m}
      - alertname: BfsCallsWaiting
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, client: "1024", mountpoint: /mnt}
            exp_annotations:
              summary: Programs on /mnt have waited for more than 30 seconds.
              remedy: Run bfs top with that directory on its machine to see why.
      - {alertname: BfsCallsWaiting, eval_time: 7m}

  - name: BfsRebuildStalled
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="rebuilds",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsRebuildStalled, eval_time: 11m}
      - alertname: BfsRebuildStalled
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: rebuilds}
            exp_annotations:
              summary: A replica makes no progress in rebuilding its fragments.
              remedy: Run bfs status --check, and read the replica.log of the replica that it names.
      - {alertname: BfsRebuildStalled, eval_time: 16m}

  - name: BfsSnapshotOverdue
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="snapshots",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsSnapshotOverdue, eval_time: 11m}
      - alertname: BfsSnapshotOverdue
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: snapshots}
            exp_annotations:
              summary: A scheduled snapshot has not been taken.
              remedy: Run bfs snapshot list. A full drive takes none, so make room.
      - {alertname: BfsSnapshotOverdue, eval_time: 16m}

  - name: BfsQuotaLow
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="quotas",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsQuotaLow, eval_time: 11m}
      - alertname: BfsQuotaLow
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: quotas}
            exp_annotations:
              summary: A quota is nearly or wholly used up.
              remedy: Run bfs quota list on a mount to see which; remove files, or raise it.
      - {alertname: BfsQuotaLow, eval_time: 16m}

  - name: BfsClientLimitNear
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="clients",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsClientLimitNear, eval_time: 11m}
      - alertname: BfsClientLimitNear
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: clients}
            exp_annotations:
              summary: Few further clients can join or mount.
              remedy: Revoke clients that are gone (bfs client list), or unmount idle ones (bfs sessions).
      - {alertname: BfsClientLimitNear, eval_time: 16m}

  - name: BfsTooFewSignatures
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="signatures",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsTooFewSignatures, eval_time: 11m}
      - alertname: BfsTooFewSignatures
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: signatures}
            exp_annotations:
              summary: An intruder on a replica's machine could admit a client and change every file.
              remedy: Run bfs status --check, which prints the command that requires more signatures.
      - {alertname: BfsTooFewSignatures, eval_time: 16m}

  - name: BfsMountDead
    interval: 1m
    input_series:
      - series: 'bfs_mount_up{mountpoint="/mnt",job="bfs",instance="a"}'
        values: 1 1 0x3 1x2
      - series: 'bfs_health_check{check="mounts",job="bfs",instance="a"}'
        values: 1x9
    alert_rule_test:
      - {alertname: BfsMountDead, eval_time: 2m}
      - alertname: BfsMountDead
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: bfs, instance: a, mountpoint: /mnt}
            exp_annotations:
              summary: "Every call on /mnt fails: its relay has died."
              remedy: Mount the drive there again; the cause may be in client/N.log of the cluster directory.
      - {alertname: BfsMountDead, eval_time: 7m}

  - name: BfsSilentClientHoldsLocks
    interval: 1m
    input_series:
      - series: 'bfs_session_mounted{client="1024",job="bfs",instance="a"}'
        values: 1 1 0x12 1x2
      - series: 'bfs_session_locks{client="1024",job="bfs",instance="a"}'
        values: 1x18
    alert_rule_test:
      - {alertname: BfsSilentClientHoldsLocks, eval_time: 11m}
      - alertname: BfsSilentClientHoldsLocks
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, client: "1024"}
            exp_annotations:
              summary: Client 1024 is dead or cut off, and still holds file locks.
              remedy: Run bfs sessions to see its machine and the files, and mount there again or evict it.
      - {alertname: BfsSilentClientHoldsLocks, eval_time: 16m}

  - name: BfsEncryptionKeysAtRisk
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="encryption",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsEncryptionKeysAtRisk, eval_time: 11m}
      - alertname: BfsEncryptionKeysAtRisk
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: encryption}
            exp_annotations:
              summary: A former client has the newest key of an encrypted directory, or no client has.
              remedy: Run bfs encryption list, and then bfs encryption rotate or unlock.
      - {alertname: BfsEncryptionKeysAtRisk, eval_time: 16m}

  - name: BfsDriveSealed
    interval: 1m
    input_series:
      - series: 'bfs_health_check{check="seal",job="bfs",instance="a"}'
        values: 0 0 1x12 0x2
    alert_rule_test:
      - {alertname: BfsDriveSealed, eval_time: 11m}
      - alertname: BfsDriveSealed
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: seal}
            exp_annotations:
              summary: The drive is sealed, and refuses all changes.
              remedy: Found the new cluster on it, or run bfs cluster seal --undo.
      - {alertname: BfsDriveSealed, eval_time: 16m}

  - name: BfsCheckUnknown
    interval: 1m
    input_series:
      - series: 'bfs_health_check_unknown{check="quotas",job="bfs",instance="a"}'
        values: 0 0 1x32 0x2
      - series: 'bfs_health{job="bfs",instance="a"}'
        values: 0x38
    alert_rule_test:
      - {alertname: BfsCheckUnknown, eval_time: 31m}
      - alertname: BfsCheckUnknown
        eval_time: 33m
        exp_alerts:
          - exp_labels: {severity: warning, job: bfs, instance: a, check: quotas}
            exp_annotations:
              summary: The level of the check quotas is unknown, so its alerts cannot fire.
              remedy: Run bfs status to see why. Replicas of earlier releases report less.
      - {alertname: BfsCheckUnknown, eval_time: 36m}
