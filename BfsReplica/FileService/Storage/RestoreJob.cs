using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Frozen numbers. A planned restore goes from <see cref="Locating"/> to <see cref="Admitting"/>, then through
/// <see cref="Descending"/>, <see cref="Placing"/> and <see cref="Sweeping"/>.
/// </summary>
internal enum RestoreStage
{
    /// <summary>Following the path, and creating the directories that are missing on it.</summary>
    Descending,

    /// <summary>Without a plan: removing the names that the snapshot's directory lacks.</summary>
    Pruning,

    /// <summary>Without a plan: restoring the names that it has.</summary>
    Copying,

    /// <summary>Freeing the job.</summary>
    Ending,

    /// <summary>Finding the path in the present tree.</summary>
    Locating,

    /// <summary>Noting where the present tree has the snapshot's files.</summary>
    Surveying,

    /// <summary>Choosing the file for each of the snapshot's names, and counting the cost.</summary>
    Planning,

    /// <summary>Refusing the restore, or reserving its space.</summary>
    Admitting,

    /// <summary>Giving each of the snapshot's names its file.</summary>
    Placing,

    /// <summary>Removing the other names, and restoring the attributes of directories.</summary>
    Sweeping,
}

/// <summary>Whether other writers must leave the space that a planned restore has reserved. Frozen numbers.</summary>
internal enum Reservation : byte
{
    /// <summary>The restore has not begun to change the drive, or has ended.</summary>
    None,
    Held,

    /// <summary>The restore's own step is executing.</summary>
    Spending,

    /// <summary>The restore waits for more space. Clients need its blocks in order to remove files.</summary>
    Paused,
}

/// <summary>Where a restore continues. It lies in a block of its own.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct RestoreJob
{
    /// <summary>The block that holds the path, its length, and how much of it has been followed.</summary>
    public long PathBlock;
    public int PathBytes;
    public int PathAt;

    public RestoreStage Stage;

    /// <summary>The current directory: its inode in the snapshot, and its counterpart on the live drive.</summary>
    public uint Directory;

    /// <summary>The snapshot's directory that contains the path's last name; 0 for the whole drive.</summary>
    public uint Container;

    /// <summary>False if it began under version 8; the fields after <see cref="Inodes"/> are then zero.</summary>
    public bool IsPlanned;
    public RestoreOptions Options;
    public Reservation Reservation;
    private readonly byte _unused;
    public FileHandle Live;

    /// <summary>The next name of the current directory.</summary>
    public NameCursor Next;

    /// <summary>How much of the current file's content is restored.</summary>
    public ulong Offset;

    /// <summary>The live file that this refers to.</summary>
    public FileHandle File;

    /// <summary>What was created last, and may not have its owner yet.</summary>
    public FileHandle Created;

    /// <summary>The live directory that is being removed, and the one within it that is being emptied.</summary>
    public FileHandle Removed;
    public FileHandle Emptied;

    /// <summary>
    /// A <see cref="RestoredInode"/> for each of the snapshot's inodes that is a directory above the current one, or
    /// has several names. In a planned restore, the <see cref="PlannedInode"/>s.
    /// </summary>
    public SystemFile Inodes;

    /// <summary>The path's inode in the snapshot, and in the present tree; 0: it does not exist there.</summary>
    public uint Top;
    public uint PresentTop;

    /// <summary>The last directory above the path that exists, and how many are missing below that.</summary>
    public uint PresentContainer;
    public int MissingAncestors;

    /// <summary>How many directories the walk has entered. At 0, its only entry is the path's last name.</summary>
    public int Depth;

    /// <summary>How many names it has tried for files that it moves aside.</summary>
    public uint AsideNames;

    /// <summary>The file that had the path's last name, if it was moved aside, and the key of its new name.</summary>
    public FileHandle TopAside;
    public ulong TopAsideKey;

    /// <summary>A file that the plan moves back, but that a client has put out of reach.</summary>
    public FileHandle Unreachable;

    /// <summary>The plan's progress within the current file.</summary>
    public ContentCost Content;
    public RestoreCost Cost;

    /// <summary>What other allocations must leave free.</summary>
    public long ReservedBlocks;
    public long ReservedInodes;

    /// <summary>The date at which it last lacked space.</summary>
    public long PausedNanos;
}

/// <summary>What a plan knows about an inode number. A file that has one name and stays there needs none.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct PlannedInode
{
    /// <summary>Of a directory that a walk has entered: where it continues in the parent.</summary>
    public NameCursor After;

    /// <summary>The key of a directory's name on the live drive.</summary>
    public ulong LiveKey;

    /// <summary>The live file that becomes the snapshot's inode; the default until a missing one is created.</summary>
    public FileHandle Live;

    /// <summary>How many names it has within the path, in the present tree.</summary>
    public uint PresentNames;

    /// <summary>The quota tree of <see cref="Live"/>.</summary>
    public ushort Tree;

    /// <summary>The plan has chosen <see cref="Live"/>.</summary>
    public bool IsDecided;

    /// <summary>That has its first name, and its content.</summary>
    public bool IsPlaced;
}

/// <param name="Blocks">What restoring a file's content may allocate, up to the job's offset.</param>
/// <param name="MappedUntil">The file's block up to which that includes indirect blocks.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct ContentCost(long Blocks, long MappedUntil);

[StructLayout(LayoutKind.Sequential, Size = 32)]
internal readonly record struct RestoredInode(FileHandle Live, NameCursor Next);

/// <summary>Begins, finds and ends the one restore that a drive can have.</summary>
internal static class RestoreJobs
{
    public static ref readonly RestoreJob Get(Volume volume) =>
        ref MemoryMarshal.AsRef<RestoreJob>(volume.SystemBlock(volume.Super.Snapshots.RestoreBlock));

    public static ref RestoreJob Change(Volume volume) =>
        ref MemoryMarshal.AsRef<RestoreJob>(volume.ChangeSystemBlock(volume.Super.Snapshots.RestoreBlock));

    /// <summary>Takes two blocks, for which the headroom of the snapshot before it suffices.</summary>
    public static void Begin(Volume volume, uint source, uint undo, scoped ReadOnlySpan<byte> path)
    {
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        state.Restore = new RestoreStatus(RestorePhase.Waiting, source, undo, Errno.Ok, Files: 0, Bytes: 0);
        state.RestoreBlock = volume.AllocateSystemBlock(Reach.Wide);
        ref RestoreJob job = ref Change(volume);
        (job.PathBlock, job.PathBytes) = (volume.AllocateSystemBlock(Reach.Wide), path.Length);
        path.CopyTo(volume.ChangeSystemBlock(job.PathBlock));
        (job.Directory, job.Live) = (FileHandle.Root.Inode, FileHandle.Root);
    }

    /// <summary>Makes the job that has just begun a planned one.</summary>
    public static void Plan(Volume volume, uint top, RestoreOptions options)
    {
        ref RestoreJob job = ref Change(volume);
        (job.IsPlanned, job.Options, job.Top, job.Stage) = (true, options, top, RestoreStage.Locating);
        Annex.Free(volume, AnnexPage.RestoreNotes);
        volume.ChangeSuper().RestorePlan = new RestorePlan { UndoPathBytes = job.PathBytes };
    }

    public static Reservation ReservationOf(Volume volume) =>
        volume.Super.Snapshots.RestoreBlock == 0 ? Reservation.None : Get(volume).Reservation;

    /// <summary>Whether a planned restore is running, in any stage.</summary>
    public static bool HasPlan(Volume volume) =>
        volume.Super.Snapshots.RestoreBlock != 0 && Get(volume) is { IsPlanned: true, Stage: not RestoreStage.Ending };

    /// <summary>A new snapshot makes a running restore copy pages again, so it must add those to the reserve.</summary>
    /// <returns>False if they do not fit besides what the holders of delegations were promised.</returns>
    public static bool TryReserveForSnapshot(Volume volume)
    {
        if (ReservationOf(volume) == Reservation.None)
        {
            return true;
        }
        ref RestoreJob job = ref Change(volume);
        long needed = volume.Super.RestorePlan.NeededBlocks;
        long added = job.Cost.BlocksToCopyAgain(needed) - Math.Max(0, job.ReservedBlocks - needed);
        if (added > volume.Space.BlocksPromised)
        {
            return false;
        }
        job.ReservedBlocks += added;
        return true;
    }

    public static ReadOnlySpan<byte> PathOf(Volume volume) =>
        volume.SystemBlock(Get(volume).PathBlock)[..Get(volume).PathBytes];

    /// <summary>Stops it, if one runs. Background work then frees its blocks.</summary>
    public static void End(Volume volume, Errno error)
    {
        if (volume.Super.Snapshots.RestoreBlock != 0 && Get(volume).Stage != RestoreStage.Ending)
        {
            ref RestoreJob job = ref Change(volume);
            (job.Stage, job.Reservation) = (RestoreStage.Ending, Reservation.None);
            ref RestoreStatus status = ref volume.ChangeSuper().Snapshots.Restore;
            status = status with { Error = error };
        }
    }
}
