using BfsCore.Net.Calls;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Status;

/// <summary>The drive's seal, snapshots, quotas and keyrings, according to the replicas that are up to date.</summary>
/// <param name="NewestSnapshotAgeMicros">Null if there is no snapshot.</param>
/// <param name="SnapshotPeriodMicros">The shortest period of the schedule; null without one.</param>
/// <param name="SnapshotBytes">What deleting all snapshots would free.</param>
/// <param name="FullestQuotaPercent">Of its space or its files, whichever is higher.</param>
internal sealed record DriveState(bool IsSealed, long Snapshots, long? NewestSnapshotAgeMicros,
    long? SnapshotPeriodMicros, long SnapshotBytes, long Quotas, long FullestQuotaPercent)
{
    /// <summary>A snapshot waits for the mounts to write back, and a failed one is retried each minute.</summary>
    private const long GraceMicros = 5 * TimeSpan.MicrosecondsPerMinute;

    /// <summary>Null while the replicas search an upgraded drive for encrypted directories.</summary>
    public EncryptionFacts? Encryption { get; init; }

    /// <summary>A sealed drive takes none.</summary>
    public bool IsSnapshotOverdue => !IsSealed && SnapshotPeriodMicros is { } period
        && (NewestSnapshotAgeMicros is not { } age || age > period + GraceMicros);

    /// <returns>Null if liars could decide a figure.</returns>
    public static DriveState? Of(ClusterStatus status)
    {
        ReplicaFigures[] claims = Claims(status, Figure.Sealed);
        if (Agreed(claims, Figure.Sealed, status.Liars) is not { } isSealed)
        {
            return null;
        }
        return new DriveState(isSealed != 0, Of(Figure.Snapshots) ?? 0, Of(Figure.NewestSnapshotAgeMicros),
            Of(Figure.SnapshotPeriodMicros), Of(Figure.SnapshotBytes) ?? 0, Of(Figure.Quotas) ?? 0,
            Of(Figure.FullestQuotaPercent) ?? 0)
        {
            Encryption = Of(Figure.EncryptedDirectories) is not { } directories ? null : new(directories,
                Of(Figure.EncryptedWithFormerClients) ?? 0, Of(Figure.EncryptedWithoutClients) ?? 0),
        };

        long? Of(Figure figure) => Agreed(claims, figure, status.Liars);
    }

    /// <returns>Null if liars could decide it.</returns>
    public static long? ClientsMounted(ClusterStatus status) =>
        Agreed(Claims(status, Figure.ClientsMounted), Figure.ClientsMounted, status.Liars);

    private static ReplicaFigures[] Claims(ClusterStatus status, Figure figure) =>
    [
        .. status.Answering.Where(status.IsInService).Select(id => status.Figures[id]).OfType<ReplicaFigures>()
            .Where(figures => figures[figure] is not null),
    ];

    /// <summary>Among 2f+1 claims or more, the highest after f lies between those of two correct replicas.</summary>
    private static long? Agreed(ReplicaFigures[] claims, Figure figure, int liars) => claims.Length <= 2 * liars ? null
        : claims.Select(figures => Claimed.Count(figures, figure)).OrderDescending().ElementAt(liars);
}
