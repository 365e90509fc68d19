using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Page 0 of the volume. Numbers of pages are relative to the service's region.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Superblock
{
    public const ulong ExpectedMagic = 0x3144_5346_4e53_4642;
    public const uint ExpectedVersion = 1;

    public ulong Magic;
    public uint Version;
    public uint InodeCount;

    /// <summary><see cref="VolumeLayout.NarrowBlockCount"/>.</summary>
    public uint BlockCount;
    public uint InodesFree;

    /// <summary>Of the first <see cref="Zone"/>, like the two block hints below.</summary>
    public uint BlocksFree;

    /// <summary>No inode below this one is free.</summary>
    public uint InodeHint;
    private uint _blockHint;
    public uint InodeBitmapPage;
    public uint BlockBitmapPage;
    public uint InodeTablePage;
    public uint DataPage;

    /// <summary>The next <see cref="Inode.TruncationId"/>; before version 8 also the next generation.</summary>
    public uint NextGeneration;

    /// <summary>The time of the last change to any inode: times are strictly increasing per change.</summary>
    public long LastChangeNanos;
    private uint _freedHint;

    /// <summary>The index of the client that holds the whole drive, plus one; 0: none does.</summary>
    public uint DelegatedTo;

    /// <summary>When the delegation was recalled; 0: it was not.</summary>
    public long RecalledNanos;

    /// <summary>No delegation is granted before this time.</summary>
    public long UndelegatedUntilNanos;

    /// <summary>Changes executed under the current delegation.</summary>
    public ulong DelegatedChanges;

    /// <summary>The last two clients (index plus one) that reported open files, and when each report expires.</summary>
    public uint LastOpener;
    public uint OtherOpener;
    public long LastOpenerUntilNanos;
    public long OtherOpenerUntilNanos;

    /// <summary>Retained files: those that no client has reported as open, and those that one has.</summary>
    public RetainedFiles Unclaimed;
    public RetainedFiles Claimed;

    /// <summary>
    /// Selects the <see cref="Rule"/>s in force. A replica may replay the log of an earlier build and must reach the
    /// same state, so newer rules apply only from an agreed operation on.
    /// </summary>
    public uint Rules;
    private uint _firstDeferred;
    private uint _deferredBlocks;

    /// <summary>When deferred blocks were last freed.</summary>
    public long LastFreedNanos;

    /// <summary>The first block of the <see cref="LockTable"/>, and how many locks that has.</summary>
    public uint FirstLocks;
    public uint Locks;

    /// <summary>The number of quotas in the <see cref="QuotaTable"/>.</summary>
    public uint QuotaCount;

    /// <summary>
    /// How many inodes the quota scan has visited, wrapping from the last to the first; and the count at which it ends.
    /// </summary>
    public ulong Counted;
    public ulong ToCount;

    /// <summary>The key at which the scan resumes within the next inode, if that is a directory.</summary>
    public ulong CountedNames;

    /// <summary>The file that holds the <see cref="QuotaTable"/>.</summary>
    public Inode QuotaFile;

    /// <summary>No inode from this one on is in use. Zero before version 5, like all later fields.</summary>
    public uint InodesEnd;

    // The upper halves of numbers that had 32 bits before version 5.
    private uint _firstDeferredHigh;
    private uint _deferredBlocksHigh;
    private uint _unclaimedBlocksHigh;
    private uint _claimedBlocksHigh;
    private InlineArray7<Zone> _laterZones;

    // Zero before version 8.
    public Generations Generations;
    public ChangeClock Clock;

    /// <summary>
    /// When the last delegation was granted, as a change time. Late changes detect conflicts by comparing with it, so
    /// it counts as a change when the clock steps back.
    /// </summary>
    public long DelegatedNanos;
    public QueuedDirectories Uncounted;
    public ParentScan Parents;

    /// <summary>Revoked and evicted clients that hold nothing any more.</summary>
    public ClientSet Reclaimed;

    public DelegationTable Delegations;

    /// <summary>The blocks beyond the founding size that the zones count.</summary>
    public long AddedBlocks;
    public SnapshotState Snapshots;
    public InlineArray8<BulkCursor> Bulk;

    // Zero before version 9.
    public LockClock LockClock;

    /// <summary>Clients whose operations are refused until they mount again.</summary>
    public ClientSet Evicted;

    /// <summary>Of the last restore.</summary>
    public RestorePlan RestorePlan;

    /// <summary>The page has room for a few more numbers. Anything larger belongs in the annex.</summary>
    public InlineArray8<long> Annex;

    /// <summary>The date at which background work last found no retained file to free; 0: some are left.</summary>
    public long ExpiryCheckedNanos;

    /// <summary>What attached chunks take of the drive, and what fragments take of each host's disk.</summary>
    public long ChunkBlocks;
    public long FragmentBytes;

    /// <summary>The date at which the administrators made the drive read-only; 0: it is not.</summary>
    public long SealedNanos;

    /// <summary>When the recall of the whole drive was last repeated. Zero before version 10.</summary>
    public long PolledNanos;

    /// <summary>When its holder last sent a request during that recall.</summary>
    public long HeardNanos;

    /// <summary>The inode at which the <see cref="KeyringScan"/> continues; 0 before it has begun.</summary>
    public uint KeyringsScannedTo;

    public readonly bool IsSealed => SealedNanos != 0;

    /// <summary>Whether the fields of <see cref="Feature.LargeDrives"/> are initialized.</summary>
    public readonly bool HasZones => InodesEnd != 0;

    /// <summary>Whether the quota scan is in progress.</summary>
    public readonly bool IsCounting => Counted < ToCount || Uncounted.First != 0;

    /// <summary>The block of the first <see cref="DeferredFree"/>; 0: there is none.</summary>
    public long FirstDeferred
    {
        readonly get => Halves.Join(_firstDeferredHigh, _firstDeferred);
        set => (_firstDeferredHigh, _firstDeferred) = Halves.Of(value);
    }

    /// <summary>Deferred blocks that no inode counts any more.</summary>
    public long DeferredBlocks
    {
        readonly get => Halves.Join(_deferredBlocksHigh, _deferredBlocks);
        set => (_deferredBlocksHigh, _deferredBlocks) = Halves.Of(value);
    }

    public long UnclaimedBlocks
    {
        readonly get => Halves.Join(_unclaimedBlocksHigh, Unclaimed.BlocksLow);
        set => (_unclaimedBlocksHigh, Unclaimed.BlocksLow) = Halves.Of(value);
    }

    public long ClaimedBlocks
    {
        readonly get => Halves.Join(_claimedBlocksHigh, Claimed.BlocksLow);
        set => (_claimedBlocksHigh, Claimed.BlocksLow) = Halves.Of(value);
    }

    public readonly Zone GetZone(int index) =>
        index == 0 ? new Zone(BlocksFree, _blockHint, _freedHint) : _laterZones[index - 1];

    public void SetZone(int index, Zone zone)
    {
        if (index == 0)
        {
            (BlocksFree, _blockHint, _freedHint) = zone;
        }
        else
        {
            _laterZones[index - 1] = zone;
        }
    }
}

/// <summary>One bit for each client in the cluster file.</summary>
[InlineArray(Volume.MaxClients / 64)]
internal struct ClientSet
{
    private ulong _first;

    public readonly bool Contains(int client) => ((this[client / 64] >> (client % 64)) & 1) != 0;

    public void Add(int client) => this[client / 64] |= 1UL << (client % 64);

    public void Remove(int client) => this[client / 64] &= ~(1UL << (client % 64));
}

/// <summary>A number whose halves are stored apart.</summary>
internal static class Halves
{
    public static long Join(uint high, uint low) => ((long)high << 32) | low;

    public static (uint High, uint Low) Of(long number) => ((uint)(number >> 32), (uint)number);
}

/// <summary>
/// The blocks that a removal or truncation left to be freed incrementally. Stored at the start of a block.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct DeferredFree
{
    private uint _next;

    /// <summary>
    /// The file that counts these blocks as its own, as long as it has this <see cref="Inode.TruncationId"/>.
    /// </summary>
    public uint Owner;
    public uint TruncationId;
    public MapRoots Map;
    private uint _nextHigh;

    /// <summary><see cref="InodeFlags.Wide"/> if the file was.</summary>
    public InodeFlags Flags;

    /// <summary>There were snapshots when the file lost these blocks, which may contain them.</summary>
    public bool IsShared;

    /// <summary>The block of the next entry.</summary>
    public long Next
    {
        readonly get => Halves.Join(_nextHigh, _next);
        set => (_nextHigh, _next) = Halves.Of(value);
    }
}

/// <summary>A list of retained files in order of expiry, with their totals.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct RetainedFiles
{
    public uint First;
    public uint Last;
    public uint Inodes;
    public uint BlocksLow;
}
