using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>Why a message was ignored.</summary>
internal enum DropReason
{
    Malformed,
    UnknownTag,
    BadMac,
    StaleKey,
    UnknownClient,
    BadDigest,
    WrongView,
    OutsideWaterMarks,
    NotFromPrimary,
    Conflicting,
    BadTime,
    NotReadOnly,
    Duplicate,
    Stale,
    Unsigned,
    BadSignature,
    OverBudget,
    BadCertificate,

    /// <summary>A read that would show a change with an unacknowledged invalidation, or that hit damage.</summary>
    NotKnown,

    /// <summary>A NEW-KEY or a request from a build of another <see cref="ProtocolVersion.Generation"/>.</summary>
    OtherGeneration,
}

/// <summary>
/// Counts since the replica started. Tests assert on them, because the algorithm masks faults (§10 of the design).
/// </summary>
internal sealed class ReplicaCounters
{
    private readonly long[] _drops = new long[Enum.GetValues<DropReason>().Length];

    public long RequestsExecuted { get; internal set; }
    public long ReadOnlyExecuted { get; internal set; }

    /// <summary>How often a read-only request was set aside because it needed the disk.</summary>
    internal long ReadsSetAside { get; set; }

    /// <summary>Read-only requests executed while the last batch was tentative.</summary>
    public long ReadTentatively { get; internal set; }

    /// <summary>
    /// The 4 KB blocks in read-only results whose digests came from the Merkle tree, and those that were hashed.
    /// </summary>
    public long ReadBlocksKnown { get; internal set; }
    public long ReadBlocksHashed { get; internal set; }
    public long BatchesExecuted { get; internal set; }
    public long StatusSent { get; internal set; }
    public long Retransmitted { get; internal set; }
    public long Rollbacks { get; internal set; }

    /// <summary>Request signatures verified: none in the normal case.</summary>
    public long SignaturesChecked { get; internal set; }

    /// <summary>How often a client was asked to sign.</summary>
    public long SignaturesDemanded { get; internal set; }
    public long ClientsSuspected { get; internal set; }

    /// <summary>Batches executed because f+1 other replicas reported them committed.</summary>
    public long Learned { get; internal set; }

    /// <summary>Votes that a power failure had cut from the log, and that other replicas handed back.</summary>
    internal long VotesRestored { get; set; }

    /// <summary>Batches that this replica, as primary, re-proposed within its view.</summary>
    public long ProposedAnew { get; internal set; }
    public long ViewChanges { get; internal set; }

    /// <summary>Session key refreshes: at startup, every T_k, and when another replica recovers.</summary>
    public long KeysChosen { get; internal set; }

    /// <summary>Recovery requests executed that had an effect.</summary>
    public long RecoveriesExecuted { get; internal set; }
    public long StateTransfers { get; internal set; }

    /// <summary>Pages fetched from others because they differed.</summary>
    public long PagesFetched { get; internal set; }

    /// <summary>
    /// Pages that a state transfer zeroed instead of fetching, because they are zero in the checkpoint.
    /// </summary>
    public long PagesCleared { get; internal set; }

    /// <summary>Steps of state transfers that were handed to the disk before the end.</summary>
    internal long PartialSaves { get; set; }

    /// <summary>Pages in memory that did not match their digests.</summary>
    public long PagesDamaged { get; internal set; }

    /// <summary>Pages that scrubbing has checked, and its completed passes.</summary>
    public long PagesScrubbed { get; internal set; }
    public long ScrubPasses { get; internal set; }
    public long PagesSent { get; internal set; }

    /// <summary>From the arrival of an ordered request to the tick in which it executes.</summary>
    internal LatencyHistogram RequestLatency { get; } = new();

    public long Dropped(DropReason reason) => _drops[(int)reason];

    internal void Count(DropReason reason) => _drops[(int)reason]++;
}
