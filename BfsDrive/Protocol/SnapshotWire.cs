using System.Text;

namespace BfsDrive.Protocol;

/// <summary>The handles, names and bounds of snapshots (docs/internals/file-protocol.md, "Snapshots").</summary>
internal static class SnapshotWire
{
    /// <summary>No drive has so many inodes, so this bit marks the handles of snapshots.</summary>
    private const uint InodeBit = 1u << 31;

    public const int MaxNameBytes = 64;

    /// <summary>The most snapshots that clients have requested, and the most that the schedule has taken.</summary>
    public const int MaxPerOrigin = 2048;

    /// <summary>The most snapshots in one result of GetSnapshots.</summary>
    public const int MaxListed = 512;

    /// <summary>The longest path of a RestoreSnapshot.</summary>
    public const int MaxPathBytes = 4095;

    /// <summary>The directory that lists the snapshots.</summary>
    public static readonly FileHandle Directory = HandleOf(snapshot: 0, FileHandle.Root.Inode);

    /// <summary>Its name in the drive's root, which no listing shows.</summary>
    public static ReadOnlySpan<byte> DirectoryName => ".snapshots"u8;

    /// <summary>Clients cannot take names that begin so: the replicas give them to their own snapshots.</summary>
    public static ReadOnlySpan<byte> ScheduledPrefix => "auto-"u8;

    /// <summary>Begins the name of the snapshot that a restore takes first.</summary>
    public static ReadOnlySpan<byte> UndoPrefix => "before-restore-"u8;

    /// <summary>Whether a handle names <see cref="Directory"/> or a file in a snapshot. None can be changed.</summary>
    public static bool IsOfSnapshot(this FileHandle handle) => (handle.Inode & InodeBit) != 0;

    public static FileHandle HandleOf(uint snapshot, uint inode) => new(inode | InodeBit, snapshot);

    /// <summary>The number that a snapshot's file has, or had, on the live drive.</summary>
    public static uint LiveInode(this FileHandle handle) => handle.Inode & ~InodeBit;

    /// <summary>A name must be usable as a directory's on Linux and Windows, and harmless on a terminal.</summary>
    public static bool IsValidName(ReadOnlySpan<byte> name) => name.Length is > 0 and <= MaxNameBytes
        && System.Text.Unicode.Utf8.IsValid(name) && name[0] is not ((byte)'-' or (byte)' ')
        && name[^1] is not ((byte)'.' or (byte)' ')
        && !Encoding.UTF8.GetString(name).Any(c => char.IsControl(c) || "/\\:*?\"<>|,".Contains(c));
}
