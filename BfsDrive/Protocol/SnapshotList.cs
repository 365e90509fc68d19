using System.Text;

namespace BfsDrive.Protocol;

/// <summary>Frozen numbers.</summary>
[Flags]
internal enum SnapshotFlags : byte
{
    None = 0,

    /// <summary>It is requested, and waits for mounts to write back their changes.</summary>
    Pending = 1,

    /// <summary>It cannot be read any more, and its blocks are being freed.</summary>
    Deleted = 2,

    /// <summary>It lacks changes of a mount that have reached the drive since, or may still reach it.</summary>
    MissesMount = 4,

    /// <summary>The number of its exclusive blocks is still rising, after another snapshot was deleted.</summary>
    Counting = 8,
}

/// <summary>A snapshot in the result of GetSnapshots.</summary>
/// <param name="Id">Never 0; the generation of its handles.</param>
/// <param name="Periods">For which the schedule took it; none if a client requested it.</param>
/// <param name="TimeNanos">When it was taken, since 1970.</param>
/// <param name="ProtectedNanos">For how much longer nobody can delete it.</param>
/// <param name="ExclusiveBlocks">The blocks that deleting only this snapshot would free.</param>
internal sealed record SnapshotInfo(uint Id, string Name, SnapshotFlags Flags, SnapshotPeriods Periods, long TimeNanos,
    long ProtectedNanos, long ExclusiveBlocks)
{
    public void Write(ref WireWriter writer)
    {
        writer.U32(Id);
        writer.Name(Encoding.UTF8.GetBytes(Name));
        writer.U8((byte)Flags);
        writer.U8((byte)Periods);
        writer.I64(TimeNanos);
        writer.I64(ProtectedNanos);
        writer.I64(ExclusiveBlocks);
    }

    public static SnapshotInfo Read(ref WireReader reader) => new(reader.U32(), Encoding.UTF8.GetString(reader.Name()),
        (SnapshotFlags)reader.U8(), (SnapshotPeriods)reader.U8(), reader.I64(), reader.I64(), reader.I64());
}

/// <summary>Frozen numbers.</summary>
internal enum RestorePhase : byte
{
    /// <summary>There has been none.</summary>
    None = 0,

    /// <summary>The snapshot that precedes it is pending.</summary>
    Waiting = 1,
    Running = 2,
    Ended = 3,
}

/// <summary>The progress of the last restore.</summary>
/// <param name="Source">The snapshot that is restored.</param>
/// <param name="Undo">The snapshot that was taken first, which also identifies this restore.</param>
/// <param name="Error">
/// Why it ended early: EINTR if it was cancelled, ESTALE if its source was deleted. EAGAIN while it is paused.
/// </param>
/// <param name="Files">The files and directories that it has compared.</param>
/// <param name="Bytes">The content that it has written.</param>
internal readonly record struct RestoreStatus(RestorePhase Phase, uint Source, uint Undo, Errno Error, long Files,
    long Bytes)
{
    /// <summary>It lacks space, and continues by itself once there is some.</summary>
    public bool IsPaused => Error == Errno.EAGAIN;
}

/// <summary>The result of GetSnapshots.</summary>
/// <param name="Count">All snapshots, including those of other pages.</param>
/// <param name="HeldBlocks">The blocks that deleting all snapshots would free.</param>
/// <param name="IsHidden">The root has a real entry with the name of the snapshots' directory.</param>
/// <param name="Snapshots">Oldest first.</param>
internal sealed record SnapshotList(int Count, long HeldBlocks, bool IsHidden, SnapshotSchedule Schedule,
    RestoreStatus Restore, IReadOnlyList<SnapshotInfo> Snapshots)
{
    private const int HiddenBit = 1;
    private const int ReportBit = 2;

    /// <summary>In place of the snapshots, if the caller has asked for it; null before version 9.</summary>
    public RestoreReport? Report { get; init; }

    /// <summary>Without what others have written or restored.</summary>
    public SnapshotList ForConfinedClient() => new(Count, HeldBlocks: 0, IsHidden: false, Schedule, Restore: default,
        [.. Snapshots.Select(snapshot => snapshot with { ExclusiveBlocks = 0 })]);

    public void Write(ref WireWriter writer)
    {
        writer.U16((ushort)Count);
        writer.I64(HeldBlocks);
        int flags = IsHidden ? HiddenBit : 0;
        if (Report is not null)
        {
            flags |= ReportBit;
        }
        writer.U8((byte)flags);
        Schedule.Write(ref writer);
        writer.U8((byte)Restore.Phase);
        writer.U32(Restore.Source);
        writer.U32(Restore.Undo);
        writer.I32((int)Restore.Error);
        writer.I64(Restore.Files);
        writer.I64(Restore.Bytes);
        Report?.Write(ref writer);
        foreach (SnapshotInfo snapshot in Snapshots)
        {
            snapshot.Write(ref writer);
        }
    }

    public static SnapshotList Read(WireReader reader) => Read(ref reader);

    /// <summary>Reads up to the end. Any bytes are allowed; the reader shows whether they were a list.</summary>
    public static SnapshotList Read(ref WireReader reader)
    {
        List<SnapshotInfo> snapshots = [];
        (int count, long held, int flags) = (reader.U16(), reader.I64(), reader.U8());
        var list = new SnapshotList(count, held, (flags & HiddenBit) != 0, SnapshotSchedule.Read(ref reader),
            new RestoreStatus((RestorePhase)reader.U8(), reader.U32(), reader.U32(), (Errno)reader.I32(), reader.I64(),
                reader.I64()), snapshots)
        {
            Report = (flags & ReportBit) != 0 ? RestoreReport.Read(ref reader) : null,
        };
        while (reader.Ok && reader.Remaining > 0)
        {
            snapshots.Add(SnapshotInfo.Read(ref reader));
        }
        return list;
    }
}
