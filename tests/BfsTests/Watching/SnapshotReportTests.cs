using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.Hosting.Sessions;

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
            Assert.Equal(s_truth.Encode(), merged.Encode());
        }
        // A stale replica may agree with the liar.
        Assert.Null(SnapshotReport.Merge([lies[0], lies[0], s_truth, s_truth], Quorums.Byzantine(1)));
    }

    [Fact]
    public void A_report_survives_encoding_and_a_truncated_one_has_no_snapshot()
    {
        byte[] bytes = s_truth.Encode();
        Assert.Equal(bytes, SnapshotReport.Decode(bytes)!.Encode());
        Assert.All(Enumerable.Range(0, bytes.Length),
            length => Assert.Empty(SnapshotReport.Decode(bytes.AsSpan(0, length))?.List.Snapshots ?? []));
    }
}
