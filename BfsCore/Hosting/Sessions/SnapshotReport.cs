using BfsCore.FileProtocol;

namespace BfsCore.Hosting.Sessions;

/// <summary>A mount of one snapshot, as the mount says.</summary>
internal sealed record SnapshotMount(string? Snapshot, string? Host, string? MountPoint);

/// <summary>What a replica says of the snapshots to a member, who need not be a client.</summary>
internal sealed record SnapshotReport(SnapshotList List, IReadOnlyList<SnapshotMount> Mounts)
{
    private const int MaxMounts = 64;
    private const int MaxMountBytes = 3 * (2 + (3 * SessionReport.MaxTextLength));
    private const int MaxHeaderBytes = 128;
    private const int MaxSnapshotBytes = 32 + SnapshotWire.MaxNameBytes;

    /// <summary>The most that a correct replica's report takes.</summary>
    public const int MaxBytes =
        MaxHeaderBytes + (MaxMounts * MaxMountBytes) + (2 * SnapshotWire.MaxPerOrigin * MaxSnapshotBytes);

    public byte[] Encode()
    {
        byte[] bytes = new byte[MaxHeaderBytes + (Mounts.Count * MaxMountBytes)
            + (List.Snapshots.Count * MaxSnapshotBytes)];
        var writer = new WireWriter(bytes);
        writer.U8((byte)Math.Min(Mounts.Count, MaxMounts));
        foreach (SnapshotMount mount in Mounts.Take(MaxMounts))
        {
            SessionReport.WriteText(ref writer, mount.Snapshot);
            SessionReport.WriteText(ref writer, mount.Host);
            SessionReport.WriteText(ref writer, mount.MountPoint);
        }
        List.Write(ref writer);
        return bytes[..writer.Length];
    }

    /// <summary>Any bytes are allowed; null if they are no report.</summary>
    public static SnapshotReport? Decode(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        List<SnapshotMount> mounts = [];
        for (int left = reader.U8(); left > 0 && reader.Ok; left--)
        {
            mounts.Add(new SnapshotMount(SessionReport.ReadText(ref reader), SessionReport.ReadText(ref reader),
                SessionReport.ReadText(ref reader)));
        }
        var list = SnapshotList.Read(ref reader);
        return reader.Ok ? new SnapshotReport(list, mounts) : null;
    }

    /// <summary>
    /// A quorum must list the same snapshots and schedule. Numbers that move while the drive is in use are the medians
    /// of those reports, which liars cannot push beyond what a correct replica says.
    /// </summary>
    /// <returns>Null if no quorum agrees.</returns>
    public static SnapshotReport? Merge(IReadOnlyList<SnapshotReport> reports, Quorums quorums)
    {
        SnapshotReport[]? equal = reports.Select(one => reports.Where(other => Agree(one.List, other.List)).ToArray())
            .FirstOrDefault(group => group.Length >= quorums.Quorum);
        if (equal is null)
        {
            return null;
        }
        SnapshotList first = equal[0].List;
        SnapshotList merged = first with
        {
            HeldBlocks = Median(list => list.HeldBlocks),
            Restore = first.Restore with
            {
                Files = Median(list => list.Restore.Files),
                Bytes = Median(list => list.Restore.Bytes),
            },
            Snapshots = [.. first.Snapshots.Select((snapshot, i) => snapshot with
            {
                ProtectedNanos = Median(list => list.Snapshots[i].ProtectedNanos),
                ExclusiveBlocks = Median(list => list.Snapshots[i].ExclusiveBlocks),
            })],
        };
        return new SnapshotReport(merged, [.. reports.SelectMany(report => report.Mounts.Distinct())
            .CountBy(mount => mount).Where(claim => claim.Value >= quorums.Weak).Select(claim => claim.Key)]);

        long Median(Func<SnapshotList, long> number) =>
            equal.Select(report => number(report.List)).Order().ElementAt(equal.Length / 2);
    }

    private static bool Agree(SnapshotList a, SnapshotList b) =>
        (a.Count, a.IsHidden, a.Schedule, a.Report) == (b.Count, b.IsHidden, b.Schedule, b.Report)
        && a.Restore with { Files = 0, Bytes = 0 } == b.Restore with { Files = 0, Bytes = 0 }
        && a.Snapshots.Select(WithoutNumbers).SequenceEqual(b.Snapshots.Select(WithoutNumbers));

    private static SnapshotInfo WithoutNumbers(SnapshotInfo snapshot) =>
        snapshot with { ProtectedNanos = 0, ExclusiveBlocks = 0 };
}
