namespace BfsSim.Mutants;

/// <summary>What keeps a snapshot complete, unchanged and present.</summary>
internal static class SnapshotMutants
{
    private const string Source = "file-protocol.md, Snapshots";

    public static Mutant[] All { get; } =
    [
        new("snapshot-inodes", "a snapshot's inodes are copied before they change", Source, Snfsd("Storage/Volume"),
            "Shared.Preserve(page, isEmpty);", ""),
        new("snapshot-holders", "a snapshot waits for the holders of delegations", Source,
            Snfsd("Snapshots/SnapshotTaker"), "delegation.AwaitHolders(caller);", ""),
        new("snapshot-age", "nobody deletes a snapshot before its minimum age", Source,
            Snfsd("Snapshots/SnapshotDeleter"), "state.Age.Nanos < Catalog[place].ProtectedUntilNanos",
            "state.Age.Nanos < 0")
        {
            Test = "SnapshotScheduleTests.A_snapshot_cannot_be_deleted_before_its_minimum_age",
        },
        new("snapshot-jump", "a clock that jumps does not age a snapshot", Source, Snfsd("Storage/SnapshotState"),
            "is > 0 and < MaxStepNanos and var step", "is > 0 and var step")
        {
            Test = "SnapshotScheduleTests.A_clock_that_jumps_expires_no_snapshot_and_does_not_stop_the_schedule",
        },
        new("size-unreserved", "a size needs the reservations of a quorum", "membership.md, Members",
            "BfsCore/Engine/Administration/MemberOperation.cs",
            "change.Kind == ChangeKind.Size && machine.Replies.Version >= ProtocolFeatures.Reservations;",
            "change.Kind == ChangeKind.Size && machine.Replies.Version < 0;"),
    ];

    private static string Snfsd(string component) => $"BfsReplica/FileService/{component}.cs";
}
