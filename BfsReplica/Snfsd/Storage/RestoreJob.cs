using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

internal enum RestoreStage
{
    /// <summary>Following the path, and creating the directories that are missing on it.</summary>
    Descending,

    /// <summary>Removing the names that the snapshot's directory lacks.</summary>
    Pruning,

    /// <summary>Restoring the names that it has.</summary>
    Copying,

    /// <summary>Freeing the job.</summary>
    Ending,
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
    private readonly uint _unused;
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
    /// has several names.
    /// </summary>
    public SystemFile Inodes;
}

/// <summary>A position in a directory.</summary>
/// <param name="Skipped">How many names with this key lie before it.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct NameCursor(ulong Key, long Skipped);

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

    /// <summary>Stops it, if one runs. Background work then frees its blocks.</summary>
    public static void End(Volume volume, Errno error)
    {
        if (volume.Super.Snapshots.RestoreBlock != 0 && Get(volume).Stage != RestoreStage.Ending)
        {
            Change(volume).Stage = RestoreStage.Ending;
            ref RestoreStatus status = ref volume.ChangeSuper().Snapshots.Restore;
            status = status with { Error = error };
        }
    }
}
