using System.Diagnostics.CodeAnalysis;
using BfsReplica.FileService.Operations;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Every change in how operations execute, with the protocol version that introduced it. A log must replay to the same
/// state in every later build, so the behaviour without each feature stays in the code.
/// </summary>
[SuppressMessage("Design", "CA1069", Justification = "A version introduces several features.")]
internal enum Feature
{
    Seek = 1,
    UnnamedFiles = 1,
    Copy = 1,
    ProtectedFiles = 1,
    Acls = 1,

    /// <summary>A file's blocks are freed from its start instead of its end.</summary>
    AscendingFree = 1,

    Quotas = 3,

    /// <summary>Whether a change clears setgid depends on the caller's groups; Allocate clears it too.</summary>
    SetGidByMembership = 4,
    DeviceXattrs = 4,

    /// <summary>Zones, 64-bit block pointers and 48-bit quotas.</summary>
    LargeDrives = 5,
    FileCapabilities = 5,

    UnprivilegedWhiteouts = 6,

    /// <summary>A caller's capabilities override the permissions of the users that its client may act as.</summary>
    CapableCallers = 7,

    /// <summary>SetAttr's KeepPrivileges and LosePrivileges.</summary>
    PrivilegeMasks = 7,

    /// <summary>Releasing all locks needs neither a valid handle nor permission.</summary>
    UnconditionalUnlock = 7,

    /// <summary>The work of a whole request is bounded; see <c>WorkBudget</c>.</summary>
    BoundedWork = 8,
    LockFencing = 8,

    /// <summary>Change times keep increasing when the clock steps back; see <see cref="ChangeClock"/>.</summary>
    ClockSteps = 8,

    /// <summary>Handle generations follow the clock; see <see cref="Generations"/>.</summary>
    ClockGenerations = 8,

    /// <summary>A client that is limited to some users gets only what they could reach and do.</summary>
    LimitedClients = 8,

    /// <summary>Background work releases the delegation, locks and orphans of a revoked client.</summary>
    RevokedClientCleanup = 8,

    /// <summary>A reserved inode is not a file, and no other orphan passes for a reserved inode.</summary>
    StrictReservedInodes = 8,

    /// <summary>Reserved inodes are limited per client, by quota and by disk space.</summary>
    ReservationLimits = 8,

    /// <summary>The pause after a recalled delegation has an upper bound.</summary>
    BoundedDelegationPause = 8,

    /// <summary>Return fails with ESTALE if the delegation was revoked.</summary>
    RevocationNotice = 8,

    /// <summary>An operation checks for its inode and all its blocks once, before it changes anything.</summary>
    SingleSpaceCheck = 8,

    /// <summary>The block of a file's extended attributes is charged to quotas.</summary>
    XattrQuota = 8,

    /// <summary>The quota scan marks a tree from the top down; see <see cref="DirectoryQueue"/>.</summary>
    TopDownQuotaScan = 8,

    /// <summary><see cref="Inode.TruncationId"/> does not repeat while a deferred free refers to it.</summary>
    UniqueTruncationIds = 8,
    DirectoryEntryLimit = 8,

    /// <summary>As on Linux, an ACL with an empty mask is ignored.</summary>
    EmptyAclMask = 8,

    /// <summary>Many clients hold delegations at once, each of some inodes.</summary>
    PartialDelegations = 8,
    Snapshots = 8,

    /// <summary>A removal may name the file that it expects; any other regular file becomes an orphan.</summary>
    ExpectedRemovals = 8,

    /// <summary>A Write carries up to 1 MiB, and its whole blocks go to new places.</summary>
    BulkWrites = 8,

    /// <summary>Locks age from their last renewal, contended or not; see <see cref="LockClock"/>.</summary>
    LockExpiry = 9,

    /// <summary>A write to a block of zeros fails if the disks have lost the space that it had claimed.</summary>
    ClaimedZeros = 9,

    /// <summary>The administrators can end a client's session.</summary>
    Eviction = 9,

    /// <summary>A restore fits or is refused, moves back what was moved, and is exempt from quotas.</summary>
    PlannedRestores = 9,

    /// <summary>A snapshot is one moment across all mounts; see also <see cref="SilentHolders"/>.</summary>
    ExactSnapshots = 9,

    /// <summary>The root of a snapshot shows the snapshot's date as its modification time.</summary>
    SnapshotDates = 9,

    /// <summary>The reserve of snapshots reduces the drive's size, and does not count as used.</summary>
    ReserveIsNotUsed = 9,

    /// <summary>A step that the engine marks as large frees more; see <see cref="FreeingBudget"/>.</summary>
    LargeSteps = 9,

    /// <summary>Background work frees retained files that have expired.</summary>
    BackgroundExpiry = 9,

    /// <summary>Retained files are evicted early enough for an operation that writes a MiB.</summary>
    LargeEvictionMargin = 9,

    /// <summary>Windows of files may be stored in chunks.</summary>
    Chunks = BfsCore.Model.ProtocolFeatures.Chunks,

    /// <summary>Limited clients get partial delegations, of the inodes that they can reach.</summary>
    LimitedHolders = 9,

    /// <summary>The holder of a partial delegation may take a share of a quota; see <c>QuotaShares</c>.</summary>
    QuotaShares = 9,

    /// <summary>The administrators can make the drive read-only.</summary>
    Seals = 9,

    /// <summary>Directories may be encrypted; see <c>EncryptionRules</c>.</summary>
    Encryption = 9,

    /// <summary>Handle generations keep moving while the agreed clock stands still.</summary>
    MovingGenerations = 9,

    /// <summary>A write may require a least size of its file; see <c>WriteFlags</c>.</summary>
    OrderedWrites = 10,

    /// <summary>A limited client's new file is not opened to a group that its process did not ask for.</summary>
    SafeSubstituteGroups = 10,

    /// <summary>The replicas count each client's changes; see <see cref="ChangeCounts"/>.</summary>
    CountedChanges = 10,

    /// <summary>A recall waits for a holder that keeps working; see <see cref="RecallDeadline"/>.</summary>
    PatientRecalls = 10,

    /// <summary>Keyrings are signed, and outlast their directories; see <see cref="KeyringTable"/>.</summary>
    LastingKeyrings = 10,
}

/// <summary>
/// The changes that predate protocol versions, with the <see cref="Superblock.Rules"/> that introduced each. A drive
/// adopts newer rules when a client that knows them mounts.
/// </summary>
[SuppressMessage("Design", "CA1069", Justification = "A revision introduces several rules.")]
internal enum Rule : uint
{
    /// <summary>KeepOpen: an unlinked file is retained while other clients may have it open.</summary>
    RetainedFiles = 1,

    /// <summary>Inodes record their last writer, so that a late change cannot undo another client's.</summary>
    LateChanges = 1,

    /// <summary>The pause after a recalled delegation grows with the time that others waited.</summary>
    ProportionalPause = 1,

    /// <summary>Rename needs no free block if the directory has room for the name.</summary>
    RenameOnFullDrive = 1,

    /// <summary>The blocks of large files are freed incrementally.</summary>
    DeferredFree = 2,
    ZeroedFreeBlocks = 2,

    /// <summary>Some blocks are reserved for directories.</summary>
    BlocksForNames = 2,

    /// <summary>An operation that allocates no block succeeds on a full drive.</summary>
    ExactSpaceCheck = 2,

    Locks = 3,
    Xattrs = 3,
    Allocate = 3,
    Whiteouts = 3,
}

/// <summary>The only comparisons of versions and rules in snfsd.</summary>
internal static class FeatureChecks
{
    public static bool IsIn(this Feature feature, int version) => version >= (int)feature;

    public static bool IsIn(this Rule rule, uint rules) => rules >= (uint)rule;
}
