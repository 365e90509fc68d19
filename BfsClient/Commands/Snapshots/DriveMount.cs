using System.Runtime.InteropServices;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>A mount point, and the directory of the drive that it shows.</summary>
/// <param name="Top">That directory's path from the drive's root when it was mounted; empty for the root.</param>
internal sealed record DriveMount(RunningRelay Relay, string Top)
{
    /// <summary>STATX_INO, and the offset of stx_ino in struct statx.</summary>
    private const uint StatusInode = 0x100;
    private const int InodeOffset = 32;

    public string MountPoint => Relay.MountPoint;

    /// <summary>The mounts that are visible where their relays have made them. Bind mounts are left out.</summary>
    public static DriveMount[] Of(IEnumerable<RunningRelay> relays, ClusterConfig config)
    {
        List<DriveMount> mounts = [];
        foreach (RunningRelay relay in relays)
        {
            if (OperatingSystem.IsLinux() && !IsVisible(relay, File.ReadAllText(MountTable.Path).Split('\n')))
            {
                continue;
            }
            if (config.FindClient(relay.Client) is { IsRevoked: false } client)
            {
                mounts.Add(new(relay, Subdirectories.Normalize($"{client.Subdirectory}/{relay.Subdirectory}")));
            }
        }
        return [.. mounts.Where(mount => mounts.Count(other => other.MountPoint == mount.MountPoint) == 1)];
    }

    /// <summary>Whether the last mount on the relay's mount point is the root of the relay's file system.</summary>
    /// <param name="table">The lines of mountinfo, whose fourth field is the directory that a bind mount shows.</param>
    [SupportedOSPlatform("linux")]
    public static bool IsVisible(RunningRelay relay, string[] table)
    {
        for (int i = table.Length - 1; i >= 0; i--)
        {
            if (MountTable.Find([table[i]], relay.MountPoint) is { } entry)
            {
                // A relay records its device only just after mounting.
                return table[i].Split(' ')[3] == "/" && (relay.Device.Length > 0 ? entry.Device == relay.Device
                    : entry.FileSystemType is FuseMount.TypeName or "fuse");
            }
        }
        return false;
    }

    /// <summary>A mount keeps its directory when that is moved, and <see cref="Top"/> may then name another.</summary>
    /// <param name="path">A path at or below <see cref="Top"/>, in stored names.</param>
    /// <exception cref="CommandException">It is not certain that the path leads through this directory.</exception>
    public void RequireInPlace(DriveConnection drive, string path)
    {
        // Nothing moves in a snapshot, and a relay that records no device and no directory shows the whole drive.
        if (Relay.Snapshot is not null || (Top.Length == 0 && Relay.Device.Length == 0))
        {
            return;
        }
        ulong? shown = OperatingSystem.IsLinux() ? InodeOf(MountPoint) : null;
        if (shown is null && Top.Length == 0)
        {
            return;
        }
        int depth = Top.Split('/', StringSplitOptions.RemoveEmptyEntries).Length;
        if (shown is null || shown != LookUp(drive, path.Split('/').Take(depth)))
        {
            throw UsageError.Of($"{MountPoint} was mounted as {PrintableName.OfPath(RawPath.Encode(Top))} of the "
                + "drive, and may show another directory now, or is another user's. In a working directory outside "
                + "the mount, give PATH from the drive's root, as \"bfs snapshot diff\" prints it");
        }
    }

    private static ulong? LookUp(DriveConnection drive, IEnumerable<string> names)
    {
        FileHandle directory = FileHandle.Root;
        foreach (string name in names)
        {
            RawReply reply = drive.Invoke(DriveCall.On(FileOp.Lookup, directory, RawPath.Encode(name)));
            if (reply.Status != Errno.Ok)
            {
                return null;
            }
            directory = reply.Reader.Attributes().Handle;
        }
        return directory.Inode;
    }

    /// <summary>A mount of the live drive shows the drive's own inode numbers.</summary>
    [SupportedOSPlatform("linux")]
    private static ulong? InodeOf(string path)
    {
        if (Native.StatusAt(Native.WorkingDirectory, [.. RawPath.Encode(path), 0], Native.AtNoFollow, StatusInode,
            out Native.FileStatus status) != 0)
        {
            return null;
        }
        ReadOnlySpan<byte> bytes = MemoryMarshal.AsBytes(new ReadOnlySpan<Native.FileStatus>(in status));
        return MemoryMarshal.Read<ulong>(bytes[InodeOffset..]);
    }
}
