using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Status;

/// <summary>The checks of <see cref="DriveState"/>. None is more than a warning.</summary>
internal static class DriveChecks
{
    private const int NearlyFullPercent = 90;

    public static HealthCheck Snapshots(DriveState? drive)
    {
        var found = new Findings(CheckNames.Snapshots);
        if (drive is null)
        {
            return found.OrUnknown(Findings.TooFewReport);
        }
        string newest = drive.NewestSnapshotAgeMicros is { } age ? $"the newest snapshot is {TimeText.Of(age)} old"
            : "there is no snapshot";
        if (drive.SnapshotPeriodMicros is not { } period)
        {
            return found.Or($"{newest}; none is scheduled");
        }
        if (drive.IsSnapshotOverdue)
        {
            found.Warn($"{newest}, though one is due every {TimeText.Of(period)}",
                "see bfs snapshot list; a full drive takes none, so make room");
        }
        return found.Or(newest + (drive.IsSealed ? "; a sealed drive takes none"
            : $"; one is due every {TimeText.Of(period)}"));
    }

    public static HealthCheck Quotas(DriveState? drive)
    {
        var found = new Findings(CheckNames.Quotas);
        if (drive is null)
        {
            return found.OrUnknown(Findings.TooFewReport);
        }
        if (drive.FullestQuotaPercent >= NearlyFullPercent)
        {
            found.Warn($"a quota is {(drive.FullestQuotaPercent >= 100 ? "used up" : "nearly used up")}, at "
                + $"{drive.FullestQuotaPercent} %", "see which with bfs quota list DIR; remove files, or raise it");
        }
        return found.Or(drive.Quotas == 0 ? "none is set"
            : $"{drive.Quotas} set; the fullest is at {drive.FullestQuotaPercent} %");
    }

    public static HealthCheck Encryption(DriveState? drive)
    {
        var found = new Findings(CheckNames.Encryption);
        if (drive?.Encryption is not { } facts)
        {
            return found.OrUnknown(drive is null ? Findings.TooFewReport
                : "not known until the replicas have searched the drive, which needs protocol version 10");
        }
        if (facts.WithoutClients > 0)
        {
            found.Warn($"no client has a grant for {Directories(facts.WithoutClients)}",
                "see which with bfs encryption list, and give its recovery key to bfs encryption unlock DIR");
        }
        if (facts.WithFormerClients > 0)
        {
            found.Warn($"a former client has the newest key of {Directories(facts.WithFormerClients)}",
                "on a machine that has a grant, run bfs encryption rotate DIR and bfs rewrite DIR");
        }
        return found.Or(facts.Directories == 0 ? "no directory is encrypted"
            : $"only present clients have the newest key of {Directories(facts.Directories)}");

        static string Directories(long count) => $"{count} encrypted {(count == 1 ? "directory" : "directories")}";
    }

    public static HealthCheck Seal(DriveState? drive)
    {
        var found = new Findings(CheckNames.Seal);
        if (drive is null)
        {
            return found.OrUnknown(Findings.TooFewReport);
        }
        if (drive.IsSealed)
        {
            found.Warn("the drive is sealed, and refuses all changes", "found the new cluster on it (bfs cluster "
                + "create --from), or make it writable again: bfs cluster seal --undo");
        }
        return found.Or("the drive is not sealed");
    }
}
