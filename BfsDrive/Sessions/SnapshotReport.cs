using System.Text.Json;
using System.Text.Json.Serialization;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsDrive.Sessions;

/// <summary>A mount of one snapshot, as the mount says.</summary>
internal sealed record SnapshotMount(string? Snapshot, string? Host, string? MountPoint);

/// <summary>What a replica says of the snapshots to a member, who need not be a client.</summary>
internal sealed record SnapshotReport(SnapshotList List, IReadOnlyList<SnapshotMount> Mounts)
{
    public const int MaxMounts = 64;

    /// <summary>The most that a correct replica's report takes.</summary>
    public const int MaxBytes = (2 * SnapshotListJson.MaxBytes) + (MaxMounts * (64 + (3 * SessionReport.MaxTextBytes)));

    /// <summary>Whether a report that a replica has sent is safe to use.</summary>
    public bool IsWellFormed() =>
        List is not null && Mounts?.Count <= MaxMounts && Mounts.All(mount => mount is not null);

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

/// <summary>A list of snapshots as the file protocol writes it, in base64.</summary>
internal sealed class SnapshotListJson : JsonConverter<SnapshotList>
{
    /// <summary>Before base64.</summary>
    public const int MaxBytes = MaxHeaderBytes + (2 * SnapshotWire.MaxPerOrigin * MaxSnapshotBytes);

    private const int MaxHeaderBytes = 128;
    private const int MaxSnapshotBytes = 32 + SnapshotWire.MaxNameBytes;

    public override SnapshotList Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
    {
        var wire = new WireReader(reader.GetBytesFromBase64());
        var list = SnapshotList.Read(ref wire);
        return wire.Ok ? list : throw new JsonException();
    }

    public override void Write(Utf8JsonWriter writer, SnapshotList value, JsonSerializerOptions options)
    {
        byte[] bytes = new byte[MaxHeaderBytes + (value.Snapshots.Count * MaxSnapshotBytes)];
        var wire = new WireWriter(bytes);
        value.Write(ref wire);
        writer.WriteBase64StringValue(bytes.AsSpan(0, wire.Length));
    }
}
