using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsTests.Health;

namespace BfsTests.Watching;

/// <summary>The list of snapshots that the replicas' hosts give to an administrator.</summary>
public sealed class SnapshotReportTests
{
    private static readonly SnapshotInfo s_snapshot = new(7, "monday", default, default, 1000, 500, 20);

    private static readonly SnapshotReport s_truth = new(new SnapshotList(1, 30, false, default, default, [s_snapshot]),
        [new SnapshotMount("monday", "attic", "/backup")]);

    [Fact]
    public void A_liar_changes_neither_names_nor_numbers_nor_mounts()
    {
        SnapshotReport[] lies =
        [
            new(s_truth.List with { Snapshots = [s_snapshot with { Name = "junk" }] }, []),
            new(s_truth.List with { HeldBlocks = 0, Snapshots = [s_snapshot with { ProtectedNanos = 0 }] },
                [new SnapshotMount("monday", "invented", "/")]),
        ];
        foreach (SnapshotReport lie in lies)
        {
            SnapshotReport merged = SnapshotReport.Merge([lie, s_truth, s_truth, s_truth], Quorums.Byzantine(1))!;
            Assert.Equal(Encode(s_truth), Encode(merged));
        }
        // A stale replica may agree with the liar.
        Assert.Null(SnapshotReport.Merge([lies[0], lies[0], s_truth, s_truth], Quorums.Byzantine(1)));
    }

    [Fact]
    public void A_report_survives_encoding_and_no_truncation_of_it_is_accepted()
    {
        byte[] bytes = Encode(s_truth);
        Assert.Equal(s_truth.List.Snapshots, Decode(bytes)!.List.Snapshots);
        Assert.Equal(bytes, Encode(Decode(bytes)!));
        Assert.All(Enumerable.Range(0, bytes.Length), length => Assert.Null(Decode(bytes[..length])));
    }

    [Fact]
    public void No_JSON_of_a_liar_changes_the_list()
    {
        foreach (SnapshotReport lie in JsonLiar.Variants(Encode(s_truth)).Select(Decode).OfType<SnapshotReport>())
        {
            Assert.Equal(Encode(s_truth),
                Encode(SnapshotReport.Merge([lie, s_truth, s_truth, s_truth], Quorums.Byzantine(1))!));
        }
    }

    private static byte[] Encode(SnapshotReport report) => CallJson.Write(SessionJson.Default, report);

    private static SnapshotReport? Decode(byte[] json) =>
        CallJson.TryRead(SessionJson.Default, json, out SnapshotReport? report) && report.IsWellFormed()
            ? report : null;
}
