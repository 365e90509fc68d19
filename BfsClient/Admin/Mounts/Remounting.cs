using System.Runtime.Versioning;
using BfsClient.Admin.Terminal;
using BfsClient.Fuse;
using BfsCore.Hosting;

namespace BfsClient.Admin.Mounts;

/// <summary>
/// "mount -o remount": the kernel changes what it sees to itself, and the relay goes on as it is. mount(8) gives all
/// words that are to hold afterwards; those that do not change are from fstab or the mount table.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class Remounting
{
    /// <summary>What the mount table has, and fstab has not.</summary>
    private const string OfTable = "user_id=";

    /// <summary>Words that no drive is mounted with.</summary>
    private static readonly string[] s_left = ["remount", OfTable, "group_id=", "max_read="];

    public static void Remount(ClusterDirectory directory, string mountPoint, string words)
    {
        MountEntry? entry = MountTable.Find(mountPoint);
        RunningRelay? relay = entry is null || !File.Exists(directory.ClusterFile) ? null
            : RunningRelay.All(directory, ClusterFile.Read(directory.ClusterFile))
                .FirstOrDefault(r => r.MountPoint == mountPoint);
        if (relay is null)
        {
            throw new CommandException($"no drive of a cluster in {directory.Path} is mounted on {mountPoint}");
        }
        if (!FuseMount.Remount(entry!, Change(relay.Options, entry!.Flags, words), out string error))
        {
            throw new CommandException(error);
        }
    }

    /// <summary>The options that a drive gets.</summary>
    /// <param name="mountedWith">The words that its relay was started with.</param>
    /// <param name="flags">What the mount table says of it now.</param>
    internal static MountOptions Change(string mountedWith, string flags, string words)
    {
        string[] given = words.Split(',', StringSplitOptions.RemoveEmptyEntries);
        // fstab lacks "nosuid" where the drive has it by default; the mount table only if it is to go.
        bool isWhole = given.Any(word => word.StartsWith(OfTable, StringComparison.Ordinal));
        _ = MountOptions.TryParse(mountedWith, out MountOptions options, out _);
        options = options with
        {
            ReadOnly = false,
            NoExecute = false,
            AllowSetId = isWhole || !flags.Split(',').Contains("nosuid"),
            AllowDevices = isWhole || !flags.Split(',').Contains("nodev"),
        };
        foreach (string word in given.Where(w => !s_left.Any(left => w.StartsWith(left, StringComparison.Ordinal))))
        {
            if (!MountOptions.TryParse(word, options, out MountOptions changed, out string error))
            {
                throw new CommandException(error) { ExitCode = 2 };
            }
            if (OfRelay(changed) != OfRelay(options))
            {
                throw new CommandException($"mount option '{word}': cannot change while the drive is mounted; unmount "
                    + "it, and mount it again");
            }
            options = changed;
        }
        return options;
    }

    /// <summary>Without what the kernel sees to.</summary>
    private static MountOptions OfRelay(MountOptions options) =>
        options with { ReadOnly = false, NoExecute = false, AllowSetId = false, AllowDevices = false };
}
