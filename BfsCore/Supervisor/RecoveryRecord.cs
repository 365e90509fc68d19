using System.Text.Json.Serialization;
using BfsCore.Host;

namespace BfsCore.Supervisor;

/// <summary>A phase of a recovery as in Table 8.11.</summary>
internal sealed record PhaseTime(string Name, double Millis);

/// <summary>A page that did not match its digest or the other replicas.</summary>
/// <param name="What">What it belongs to, as far as that is known: "inode 17 (/src/main.c)".</param>
internal sealed record CorruptPage(long Page, string? What);

/// <summary>
/// The record of one recovery, or of damage found without one; one line of JSON in recoveries.jsonl. What a compromised
/// replica reported before its restart cannot be trusted.
/// </summary>
internal sealed record RecoveryRecord
{
    /// <summary>The <see cref="Outcome"/> if the replica was left running, as it would not have come back.</summary>
    internal const string Refused = "refused";

    /// <summary>When it began, UTC.</summary>
    public DateTime Time { get; init; }
    public int Replica { get; init; }

    /// <summary>"operator", "watchdog"; or "scrubbing", "start": damage that was found otherwise.</summary>
    public string Cause { get; init; } = "";

    /// <summary>The operator's name, from the socket's peer credentials.</summary>
    public string? Who { get; init; }

    /// <summary>"recovered", "repaired" (damage found otherwise), "failed", or "refused".</summary>
    public string Outcome { get; init; } = "";

    /// <summary>What went wrong, in a sentence.</summary>
    public string? Error { get; init; }
    public IReadOnlyList<PhaseTime> Phases { get; init; } = [];
    public double TotalMillis { get; init; }

    /// <summary>The directory to which its damaged state was moved; null if it stayed.</summary>
    public string? StateSetAside { get; init; }

    /// <summary>The recovery stood still for longer than the cluster file's recoveryAlarmSeconds.</summary>
    public bool Alarm { get; init; }

    /// <summary>The replica was the primary, and handed over before it was stopped.</summary>
    public bool HandedOver { get; init; }

    /// <summary>The replica saved its state when told to; otherwise it was killed.</summary>
    public bool StateSaved { get; init; }
    public long ViewBefore { get; init; }
    public long ViewAfter { get; init; }

    /// <summary>H_M, n_R and H of §4.3.2.</summary>
    public long Bound { get; init; }
    public long RequestSeq { get; init; }
    public long Point { get; init; }

    /// <summary>Pages in private memory that were compared with their digests before the restart.</summary>
    public long MemoryPagesChecked { get; init; }

    /// <summary>
    /// Pages of the image and of the fragments that were compared with their digests: after an operator's recovery all
    /// that are in use. A scheduled one leaves that to scrubbing.
    /// </summary>
    public long PagesChecked { get; init; }

    /// <summary>Pages fetched from the others, because they were old or damaged.</summary>
    public long PagesFetched { get; init; }

    /// <summary>All damaged pages that were found; the list may be shorter.</summary>
    public long PagesCorrupt { get; init; }
    public IReadOnlyList<CorruptPage> CorruptPages { get; init; } = [];

    /// <summary>
    /// Files with the damaged pages: for each its number (8 bytes, little-endian) and its 4096 bytes.
    /// </summary>
    public IReadOnlyList<string> SavedPages { get; init; } = [];
    public IReadOnlyList<TamperedFile> ProgramFiles { get; init; } = [];

    /// <summary>Null if none was found.</summary>
    [JsonInclude]
    internal DamagedFragments? DamagedFragments { get; init; }
}
