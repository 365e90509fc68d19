using BfsCore.Model;

namespace BfsCore.Net.Calls;

/// <summary>What a replica is doing, in one word.</summary>
internal enum ReplicaActivity : byte
{
    /// <summary>Participates in the protocol.</summary>
    Active = 1,

    /// <summary>Fetches state from other replicas before it can continue (§5.3.2).</summary>
    Fetching = 2,

    /// <summary>
    /// Its state is damaged or differs from a quorum's, and it waits for a checkpoint to repair it from.
    /// </summary>
    Diverged = 3,

    /// <summary>
    /// Non-voting: it may have forgotten votes, and casts none until it cannot contradict them (pitfall 33).
    /// </summary>
    Silent = 4,
}

/// <summary>A replica's status, by its own word: for operators, not for the protocol.</summary>
internal readonly record struct MonitorAnswer
{
    public int Id { get; init; }
    public int Pid { get; init; }
    public ReplicaActivity Activity { get; init; }
    public bool IsPrimary { get; init; }
    public long View { get; init; }
    public long LastExecuted { get; init; }
    public long LastCommitted { get; init; }
    public long StableCheckpoint { get; init; }
    public Digest StableDigest { get; init; }

    /// <summary>Operations executed since the start, ordered and read-only ones.</summary>
    public long RequestsExecuted { get; init; }
    public long UptimeMicros { get; init; }

    /// <summary>One bit for each replica that it has not heard from lately.</summary>
    public ulong MissingPeers { get; init; }

    /// <summary>The checkpoint that it fetches; zero when it does not.</summary>
    public long TransferTarget { get; init; }

    /// <summary>Pages of that checkpoint fetched so far.</summary>
    public long TransferPages { get; init; }

    /// <summary>Pages of it that are known to be missing.</summary>
    public long TransferMissing { get; init; }

    /// <summary>
    /// Partitions that have not been examined yet. <see cref="TransferMissing"/> is complete only when there are none.
    /// </summary>
    public int TransferUnknown { get; init; }

    /// <summary>It has left its view and not yet entered <see cref="View"/>.</summary>
    public bool ViewChanging { get; init; }

    /// <summary>How often it left a view since its start.</summary>
    public long ViewChanges { get; init; }

    /// <summary>Of the current or the last view change; meaningless when <see cref="ViewChanges"/> is zero.</summary>
    public ViewChangeReason ViewChangeReason { get; init; }
    public long ViewChangeFrom { get; init; }
    public long ViewChangeTo { get; init; }

    /// <summary>How long ago it left the view <see cref="ViewChangeFrom"/>.</summary>
    public long ViewChangeAgoMicros { get; init; }

    /// <summary>Replicas whose datagrams it drops for a test, one bit each.</summary>
    public ulong CutFrom { get; init; }

    /// <summary>Replicas that it sends nothing to for a test, one bit each.</summary>
    public ulong CutTo { get; init; }

    /// <summary>How long that view change took, or has taken so far.</summary>
    public long ViewChangeTookMicros { get; init; }

    /// <summary>
    /// Pages in use whose digests the start computed, and those compared in the background since (§5.3.3).
    /// </summary>
    public long PagesChecked { get; init; }
    public long PagesScrubbed { get; init; }

    /// <summary>Pages found damaged since the start, on disk or in memory.</summary>
    public long PagesDamaged { get; init; }

    /// <summary>Pages fetched from others since the start, because they were old or damaged.</summary>
    public long PagesFetched { get; init; }

    /// <summary>The files on disk were damaged when it started.</summary>
    public bool FilesWereDamaged { get; init; }

    /// <summary>The recovery that it was started for (§4.3.2).</summary>
    public RecoveryReport Recovery { get; init; }

    /// <summary>That recovery takes longer than it should (pitfall 42).</summary>
    public bool RecoveryAlarm { get; init; }

    /// <summary>
    /// One bit for each replica whose recovery takes longer than it should, as this one sees it (§4.3.3).
    /// </summary>
    public ulong SlowRecoveries { get; init; }

    /// <summary>How much more disk space the drive may use, rounded down to megabytes; null if unknown.</summary>
    public long? SpaceLeftBytes { get; init; }

    /// <summary>It started without its vote log, or with a restored one, and has not voted since.</summary>
    public bool IsBlank { get; init; }

    /// <summary>It knows of no batch, as in a new cluster.</summary>
    public bool HasNoHistory { get; init; }

    /// <summary>With the space left in whole megabytes, and so small that sums of it do not overflow.</summary>
    public MonitorAnswer Bounded() => this with
    {
        SpaceLeftBytes = SpaceLeftBytes is { } left ? Math.Clamp(left >> 20, 0, uint.MaxValue) << 20 : null,
    };
}
