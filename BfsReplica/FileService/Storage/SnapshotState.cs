using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>The superblock's part for snapshots; all zero on a drive that never had one.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct SnapshotState
{
    /// <summary>How many snapshots were ever taken. Each notes the epoch, and ends it.</summary>
    public uint Epoch;

    /// <summary>The entries of the catalog, including a pending snapshot and deleted ones.</summary>
    public int Count;

    /// <summary>The place of the newest readable snapshot in the catalog, plus one; 0: there is none.</summary>
    public int NewestPlace;

    /// <summary>What was born before this epoch is in that snapshot; 0 if there is none.</summary>
    public uint SharedBefore;

    /// <summary>The same for the readable snapshot before it.</summary>
    public uint OlderBefore;

    /// <summary>The last entry is not taken yet.</summary>
    public bool IsPending;

    /// <summary>It waits for the holder of the whole drive.</summary>
    public bool AwaitsDrive;

    /// <summary>Deleted snapshots still hold blocks, or their neighbours are being counted.</summary>
    public bool IsDeleting;
    private readonly byte _unused;

    /// <summary>The partial delegations that the pending snapshot waits for, a bit for each slot.</summary>
    public ulong AwaitedSlots;

    /// <summary>When it was requested, in elapsed time.</summary>
    public long RequestedNanos;

    /// <summary>When a snapshot last became readable or was deleted; strictly increasing.</summary>
    public long ChangedNanos;

    /// <summary>How many are readable.</summary>
    public uint Readable;
    private readonly uint _unusedToo;

    /// <summary>The blocks that only snapshots refer to.</summary>
    public long HeldBlocks;

    public AgeClock Age;

    /// <summary>The age at which the last snapshot's protection ends.</summary>
    public long ProtectedUntilNanos;

    public SnapshotSchedule Schedule;

    /// <summary>The minutes since 1970 in which the schedule last took a snapshot for each period.</summary>
    public InlineArray4<long> Taken;

    /// <summary>The minute of its last attempt.</summary>
    public long TriedMinute;

    public RestoreStatus Restore;

    /// <summary>The block of the <see cref="RestoreJob"/>; 0: there is none.</summary>
    public long RestoreBlock;

    /// <summary>A <see cref="Snapshot"/> for each, oldest first.</summary>
    public SystemFile Catalog;

    /// <summary>A <see cref="PageVersion"/> for each page of the region.</summary>
    public SystemFile Versions;
}

/// <summary>
/// Measures the age of snapshots. It follows the agreed clock only in small steps, so neither a clock that jumps nor an
/// outage ends a snapshot's protection.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct AgeClock
{
    /// <summary>How often it must be advanced while ages matter.</summary>
    private const long TickNanos = 60_000_000_000;
    private const long MaxStepNanos = 5 * TickNanos;

    private long _ageNanos;
    private long _clockNanos;

    /// <summary>As of the last <see cref="Advance"/>.</summary>
    public readonly long Nanos => _ageNanos;

    public readonly long NanosAt(long clockNanos) =>
        _ageNanos + (clockNanos - _clockNanos is > 0 and < MaxStepNanos and var step ? step : 0);

    public readonly bool IsDue(long clockNanos) => clockNanos - _clockNanos is < 0 or >= TickNanos;

    public void Advance(long clockNanos) => (_ageNanos, _clockNanos) = (NanosAt(clockNanos), clockNanos);
}

/// <summary>An entry of the catalog: 128 bytes.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Snapshot
{
    public uint Id;

    /// <summary>It contains what was born in this epoch or before, and still existed at its end.</summary>
    public uint Epoch;

    /// <summary>The date at which it was taken.</summary>
    public long ClockNanos;

    /// <summary>When it was taken, and until when it cannot be deleted, by the <see cref="AgeClock"/>.</summary>
    public long AgeNanos;
    public long ProtectedUntilNanos;

    /// <summary>The first page of its dead list: the versions that it is the newest snapshot to contain.</summary>
    public long FirstDead;

    /// <summary>How many of them no other snapshot contains, except those from <see cref="Uncounted"/> on.</summary>
    public long Exclusive;
    public long Uncounted;

    public SnapshotFlags Flags;
    public SnapshotPeriods Periods;
    private ushort _nameBytes;

    /// <summary>Changes that it lacks have arrived, so it keeps <see cref="SnapshotFlags.MissesMount"/>.</summary>
    public bool IsMarkFinal;
    private readonly byte _unused;
    private readonly ushort _unusedToo;
    private NameBytes _name;

    public readonly bool IsReadable => (Flags & (SnapshotFlags.Pending | SnapshotFlags.Deleted)) == 0;

    public readonly bool IsDeleted => (Flags & SnapshotFlags.Deleted) != 0;

    public readonly bool IsScheduled => Periods != SnapshotPeriods.None;

    [UnscopedRef]
    public readonly ReadOnlySpan<byte> Name => _name[..Math.Min((int)_nameBytes, SnapshotWire.MaxNameBytes)];

    public void SetName(scoped ReadOnlySpan<byte> name)
    {
        name.CopyTo(_name);
        _nameBytes = (ushort)name.Length;
    }

    [InlineArray(SnapshotWire.MaxNameBytes)]
    private struct NameBytes
    {
        private byte _first;
    }
}
