namespace BfsDrive.Sessions;

/// <summary>What health checks need to know of a drive, beside its space.</summary>
/// <param name="NewestSnapshotNanos">The date of the newest snapshot; 0 if there is none.</param>
/// <param name="SnapshotPeriodSeconds">The shortest period of the schedule; 0 without one.</param>
/// <param name="SnapshotBytes">What deleting all snapshots would free.</param>
/// <param name="FullestQuotaPercent">Of its space or its files, whichever is higher.</param>
/// <param name="Encryption">Null while the replicas search an upgraded drive for encrypted directories.</param>
internal sealed record DriveFacts(bool IsSealed, long Snapshots, long NewestSnapshotNanos, long SnapshotPeriodSeconds,
    long SnapshotBytes, long Quotas, long FullestQuotaPercent, EncryptionFacts? Encryption);

/// <summary>Numbers of encrypted directories.</summary>
/// <param name="WithFormerClients">Their newest key is known to a client that has left the cluster.</param>
/// <param name="WithoutClients">No client of the cluster has a grant.</param>
internal sealed record EncryptionFacts(long Directories, long WithFormerClients, long WithoutClients);
