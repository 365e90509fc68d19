using System.Text.Json.Serialization;
using BfsClient.Commands.Misbehavior;

namespace BfsClient.Commands.Status;

// The output of "bfs status --json". Scripts rely on the fields' names and order.

internal sealed record ClusterJson(int N, int F, string? Tolerates, string? Caveat, string Durability, long View,
    int Primary, bool PrimaryReachable, bool ViewChanging, int? Version, int Health, int FaultsTolerated,
    CheckJson[] Checks, UsageJson? Usage, ChargeJson[] Misbehavior, ClocksJson Clocks, int[] Alarms,
    ReplicaJson[] Replicas, string? Data, ChunksJson Chunks, bool? Sealed, SnapshotsJson? Snapshots, QuotasJson? Quotas,
    ClientCensus Clients, MountJson[]? Mounts, ConflictJson[] Conflicts);

internal sealed record SnapshotsJson(long Count, long Bytes, double? NewestSecondsAgo, double? PeriodSeconds,
    bool Overdue);

internal sealed record QuotasJson(long Count, long FullestPercent);

internal sealed record MountJson(string MountPoint, bool Alive);

internal sealed record ConflictJson(DateTimeOffset Time, string Text);

internal sealed record ChunksJson(long? Bytes, int DataFragments, long? DegradedBytes, double? DegradedSeconds,
    long? LostBytes, int? FaultsTolerated);

internal sealed record FragmentsJson(long? MissingBytes, double? MissingSeconds, long? LostBytes, long? RepairedBytes,
    long? BytesPerSecond, double? SecondsWithoutProgress, long? Damaged);

internal sealed record CheckJson(string Name, string Level, string Cause, string? Remedy, bool Unknown);

internal sealed record UsageJson(long SizeBytes, long UsedBytes, long AvailableBytes, long Inodes, long UsedInodes);

internal sealed record ClocksJson(double? SkewSeconds, double? LocalAheadSeconds, double? AgreedAheadSeconds);

internal sealed record ReplicaJson(int Id, int? Pid, bool Reachable, string Is, bool IsPrimary, string? Build,
    int? SpeaksVersion, long? View, long? LastExecuted, long? LastCommitted, long? StableCheckpoint,
    string? StableDigest, double RequestsPerSecond, long? ViewChanges, bool? ViewChanging,
    ViewChangeJson? LastViewChange, TransferJson? Transfer, ScrubbingJson? State, RecoveryPhaseJson? Recovery,
    string? NextRecovery, long? DiskSpaceLeft, string? Problem, string? RecoveryRefused, bool Blank,
    double? ClockOffsetSeconds, LinkJson[]? Links, ScrubPassJson? Scrubbing, SavingJson? Saving,
    FragmentsJson? Fragments);

internal sealed record ViewChangeJson(long From, long To, string Reason, double SecondsAgo, double TookMillis);

internal sealed record TransferJson(long Checkpoint, long PagesFetched, long PagesKnownMissing, int? Percent,
    long? PagesLeft, long? BytesPerSecond, double? SecondsLeft, double? SecondsWithoutProgress);

internal sealed record ScrubPassJson(double? PeriodSeconds, long PagesChecked, long PagesInPass, int? Percent,
    double? LastPassBeganSecondsAgo, double? LastPassEndedSecondsAgo, bool Overdue);

internal sealed record SavingJson(double? FailingSeconds, double? FetchedUnsavedSeconds, bool Overdue);

/// <summary>The results of scrubbing since the replica's start (§5.3.3).</summary>
internal sealed record ScrubbingJson(bool FilesWereDamaged, long PagesChecked, long PagesScrubbed, long PagesDamaged,
    long PagesFetched);

/// <summary>The recovery for which the replica was started.</summary>
internal sealed record RecoveryPhaseJson(string Phase, long Bound, long RequestSeq, long Point);

internal sealed record LinkJson(int To, long Sent, long SentAgain, long RoundTripMicros);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ClusterJson))]
internal sealed partial class StatusJsonContext : JsonSerializerContext;
