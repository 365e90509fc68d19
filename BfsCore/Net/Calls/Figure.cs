namespace BfsCore.Net.Calls;

/// <summary>
/// A number in <see cref="ReplicaFigures"/>. The values are positions in the list on the wire: never change or
/// reuse one. Times are ages by the replica's clock, so that they do not depend on the asker's.
/// </summary>
internal enum Figure : ushort
{
    None = 0,

    /// <summary>An estimate; zero while unknown. This and the next two are absent without a state transfer.</summary>
    TransferPagesLeft = 1,

    /// <summary>Absent until it has been measured.</summary>
    TransferBytesPerSecond = 2,

    /// <summary>Since the transfer last advanced; zero if it did in the last second.</summary>
    TransferStalledMicros = 3,

    /// <summary>For how long a fetched state has waited to be saved; absent if none does.</summary>
    FetchedUnsavedMicros = 4,

    /// <summary>Since the first of the failed saves; absent unless the last save failed.</summary>
    SavesFailingMicros = 5,

    /// <summary>The period in which a pass should end; absent if the replica does not scrub.</summary>
    ScrubPeriodMicros = 6,

    /// <summary>Of the current pass.</summary>
    ScrubPagesChecked = 7,
    ScrubPagesInPass = 8,

    /// <summary>Since the current pass began; absent if unknown.</summary>
    ScrubBeganAgoMicros = 9,

    /// <summary>Since the last complete pass began and ended; absent if there was none.</summary>
    LastScrubBeganAgoMicros = 10,
    LastScrubEndedAgoMicros = 11,

    /// <summary>The layout in force. This and the next nine are absent without a chunk store.</summary>
    DataLayout = 12,

    /// <summary>The content of the attached chunks. It grows while the replica surveys its store.</summary>
    ChunkBytes = 13,

    /// <summary>The most fragments that one of them needs; zero without chunks.</summary>
    ChunkDataFragments = 14,

    /// <summary>The content of the chunks whose fragments it lacks; absent until its survey is complete.</summary>
    ChunksMissingBytes = 15,

    /// <summary>The part of that which too few replicas had when it last asked.</summary>
    ChunksLostBytes = 16,

    /// <summary>It has the fragments of all chunks that were attached longer ago, except for the lost ones.</summary>
    ChunksLagMicros = 17,

    /// <summary>Since its start, like the next.</summary>
    ChunksRepairedBytes = 18,
    FragmentsDamaged = 19,

    /// <summary>Absent until it has been measured, and while nothing is to be repaired, like the next.</summary>
    RepairBytesPerSecond = 20,
    RepairStalledMicros = 21,

    /// <summary>1 or 0. This and the next six are absent without a drive, and while its state cannot be read.</summary>
    Sealed = 22,
    Snapshots = 23,

    /// <summary>Absent without a snapshot.</summary>
    NewestSnapshotAgeMicros = 24,

    /// <summary>The shortest period of the schedule; absent without one.</summary>
    SnapshotPeriodMicros = 25,

    /// <summary>What deleting all snapshots would free.</summary>
    SnapshotBytes = 26,
    Quotas = 27,
    FullestQuotaPercent = 28,

    /// <summary>The clients that it has heard lately, and that have not unmounted.</summary>
    ClientsMounted = 29,

    /// <summary>Messages from clients and replicas since its start, without status queries.</summary>
    ReceivedBytes = 30,

    /// <summary>Messages since its start, without retransmitted packets.</summary>
    SentToClientsBytes = 31,

    /// <summary>This and the next two are the drive's EncryptionFacts, if those are known.</summary>
    EncryptedDirectories = 32,
    EncryptedWithFormerClients = 33,
    EncryptedWithoutClients = 34,
}
