using System.Text.Json.Serialization;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Commands;

/// <summary>The output of --json. Its names are part of the command line's interface.</summary>
internal sealed record ReportJson(string Directory, bool Running, bool Damaged, bool Incomplete, bool Rebuilding,
    long? Batch, DateTime? Time, string? Digest, long? ImageBatch, long UncommittedBatches, long? Checkpoint,
    string? CheckpointDigest, long Files, long Directories, long Bytes, long PagesVerified, long DamagedPageCount,
    IReadOnlyList<PageJson> DamagedPages, IEnumerable<DamagedFile> DamagedFiles, long? InconsistencyCount,
    IReadOnlyList<string> Inconsistencies, IReadOnlyList<FindingJson> Findings, string? Snapshot,
    IReadOnlyList<SnapshotJson> Snapshots, long IntactChunkCount, long DamagedChunkCount, long MissingChunkCount,
    long MissingBytes, int DirectoriesNeeded, IReadOnlyList<string> OtherDirectories, string Verdict);

internal sealed record SnapshotJson(string Name, DateTime Time);

internal sealed record PageJson(long Page, string Owner);

internal sealed record FindingJson(string Severity, string Text);

// Only this mode writes a long list without holding its text.
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, WriteIndented = true,
    GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(ReportJson))]
internal sealed partial class ReportJsonContext : JsonSerializerContext;
