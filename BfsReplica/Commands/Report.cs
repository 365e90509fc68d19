using BfsCore;
using BfsReplica.Offline;
using BfsReplica.Rescue;

namespace BfsReplica.Commands;

/// <summary>What "bfs fsck" or "bfs rescue" has found in a replica's directory.</summary>
internal sealed record Report
{
    public Report(string directory, OfflineDrive drive, DriveWalk walk)
    {
        (Directory, IsRunning, Saved, Seq) = (directory, drive.IsRunning, drive.Saved, drive.Seq);
        (Uncommitted, Digest, Checkpoint) = (drive.Uncommitted, drive.Digest, drive.Checkpoint);
        (PagesChecked, DamagedPageCount) = (drive.PagesChecked, drive.Damaged.Count);
        (Totals, DamagedFiles, Findings) = (walk.Totals, walk.Damaged, drive.Findings);
        TimeNanos = drive.TimeNanos;
    }

    public string Directory { get; }
    public bool IsRunning { get; }
    public SeqNum? Saved { get; }
    public SeqNum? Seq { get; }
    public long? TimeNanos { get; }
    public long Uncommitted { get; }
    public Digest Digest { get; }
    public (SeqNum Seq, Digest Digest)? Checkpoint { get; }
    public long PagesChecked { get; }
    public long DamagedPageCount { get; }
    public (long Files, long Directories, long Bytes) Totals { get; }
    public IReadOnlyList<DamagedFile> DamagedFiles { get; }
    public IReadOnlyList<Finding> Findings { get; init; }

    /// <summary>The first damaged pages, with what each belongs to.</summary>
    public IReadOnlyList<(long Page, string Owner)> DamagedPages { get; init; } = [];

    /// <summary>Null if the structure was not checked.</summary>
    public long? InconsistencyCount { get; init; }

    /// <summary>The first of them.</summary>
    public IReadOnlyList<string> Inconsistencies { get; init; } = [];

    /// <summary>The result in a sentence, and what to do.</summary>
    public string Verdict { get; init; } = "";

    /// <summary>The files are not what the replica wrote.</summary>
    public bool HasDamagedStorage => DamagedPageCount > 0 || Findings.Any(f => f.Severity == Severity.Damage);

    public bool IsDamaged => HasDamagedStorage || DamagedFiles.Count > 0 || InconsistencyCount > 0;

    public bool IsIncomplete => Findings.Any(f => f.Severity == Severity.Incomplete);
}
