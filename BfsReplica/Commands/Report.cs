using BfsCore;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Commands;

/// <summary>What "bfs fsck" or "bfs rescue" has found in a replica's directory.</summary>
internal sealed record Report
{
    /// <param name="options">Its scratch space holds the lists of damaged files for as long as it exists.</param>
    public Report(OfflineOptions options)
    {
        (Directory, Others) = (options.Directory, options.Others);
        DamagedFiles = new DamageList(new Workspace(options.Scratch));
        DamagedInSnapshots = new DamageList(new Workspace(options.Scratch));
    }

    public Report(OfflineOptions options, OfflineDrive drive, SavedSnapshots snapshots)
        : this(options)
    {
        (IsRunning, Saved, Seq) = (drive.IsRunning, drive.Saved, drive.Seq);
        (Uncommitted, Digest, Checkpoint) = (drive.Uncommitted, drive.Digest, drive.Checkpoint);
        (PagesChecked, DamagedPageCount) = (drive.PagesChecked, drive.Damaged.Count);
        (Snapshots, TimeNanos) = (snapshots.All, drive.TimeNanos);
        Findings = !snapshots.AreTablesDamaged ? drive.Findings : [.. drive.Findings, new Finding(Severity.Damage,
            "the snapshots' tables are damaged: snapshots may be missing, and any file in one may be wrong")];
    }

    /// <summary>The one whose state was read.</summary>
    public string Directory { get; }

    /// <summary>Those that a rescue took only fragments from.</summary>
    public IReadOnlyList<string> Others { get; }
    public bool IsRunning { get; init; }

    /// <summary>The image is of no checkpoint, so nothing is known of batches or files.</summary>
    public bool IsRebuilding { get; init; }
    public SeqNum? Saved { get; }
    public SeqNum? Seq { get; }
    public long? TimeNanos { get; }
    public long Uncommitted { get; }
    public Digest Digest { get; }
    public (SeqNum Seq, Digest Digest)? Checkpoint { get; }
    public long PagesChecked { get; init; }
    public long DamagedPageCount { get; init; }
    public DriveTotals Totals { get; init; }
    public ChunkCounts Chunks { get; init; }
    public DamageList DamagedFiles { get; }
    public IReadOnlyList<Finding> Findings { get; init; } = [];

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<SavedSnapshot> Snapshots { get; } = [];

    /// <summary>The one that the archive and <see cref="Totals"/> are of; null for the live files.</summary>
    public SavedSnapshot? Rescued { get; init; }

    /// <summary>With paths in /.snapshots, the newest first. Only a check looks for them.</summary>
    public DamageList DamagedInSnapshots { get; }

    /// <summary>The first damaged pages, with what each belongs to.</summary>
    public IReadOnlyList<(long Page, string Owner)> DamagedPages { get; init; } = [];

    /// <summary>Null if the structure was not checked.</summary>
    public long? InconsistencyCount { get; init; }

    /// <summary>The first of them.</summary>
    public IReadOnlyList<string> Inconsistencies { get; init; } = [];

    /// <summary>The result in a sentence, and what to do.</summary>
    public string Verdict { get; init; } = "";

    /// <summary>The files are not what the replica wrote.</summary>
    public bool HasDamagedStorage =>
        DamagedPageCount > 0 || Chunks.Damaged > 0 || Findings.Any(f => f.Severity == Severity.Damage);

    public bool IsDamaged =>
        HasDamagedStorage || DamagedFiles.Count > 0 || DamagedInSnapshots.Count > 0 || InconsistencyCount > 0;

    public bool IsIncomplete => Findings.Any(f => f.Severity == Severity.Incomplete);
}
