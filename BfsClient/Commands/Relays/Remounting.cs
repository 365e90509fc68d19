using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;

namespace BfsClient.Commands.Relays;

/// <summary>
/// "mount -o remount" changes the flags that the kernel enforces; the relay is unaffected. mount(8) passes all options
/// that are to apply, taking the unchanged ones from fstab or the mount table.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class Remounting
{
    /// <summary>An option that only the mount table has, not fstab.</summary>
    private const string OfTable = "user_id=";

    /// <summary>Options that mount(8) adds, and that are ignored.</summary>
    private static readonly string[] s_ignored = ["remount", OfTable, "group_id=", "max_read="];

    public static void Remount(ClusterDirectory directory, string mountPoint, string words)
    {
        MountEntry? entry = MountTable.Find(mountPoint);
        if (entry is null
            || RunningRelay.All(directory).FirstOrDefault(r => r.MountPoint == mountPoint) is not { } relay)
        {
            throw new CommandException($"no drive of a cluster in {directory.Path} is mounted on {mountPoint}");
        }
        if (!FuseMount.Remount(entry, Change(relay.Options, entry.Flags, words), out string error))
        {
            throw new CommandException(error);
        }
    }

    /// <summary>The options after the remount.</summary>
    /// <param name="mountedWith">The options with which the relay was started.</param>
    /// <param name="flags">The current flags in the mount table.</param>
    internal static MountOptions Change(string mountedWith, string flags, string words)
    {
        string[] given = words.Split(',', StringSplitOptions.RemoveEmptyEntries);
        // fstab omits "nosuid" because it is the default; the mount table omits it only to clear it.
        bool isWhole = given.Any(word => word.StartsWith(OfTable, StringComparison.Ordinal));
        _ = MountOptions.TryParse(mountedWith, out MountOptions options, out _);
        options = options with
        {
            ReadOnly = false,
            NoExecute = false,
            AllowSetId = isWhole || !flags.Split(',').Contains("nosuid"),
            AllowDevices = isWhole || !flags.Split(',').Contains("nodev"),
        };
        foreach (string word in given.Where(w => !s_ignored.Any(left => w.StartsWith(left, StringComparison.Ordinal))))
        {
            if (!MountOptions.TryParse(word, options, out MountOptions changed, out string error))
            {
                throw UsageError.Of(error);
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

    /// <summary>The options without the flags that the kernel enforces.</summary>
    private static MountOptions OfRelay(MountOptions options) =>
        options with { ReadOnly = false, NoExecute = false, AllowSetId = false, AllowDevices = false };
}
