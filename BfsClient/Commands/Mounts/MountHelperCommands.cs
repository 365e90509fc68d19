using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;

namespace BfsClient.Commands.Mounts;

/// <summary>The commands behind the helpers of mount(8) and umount(8), with the arguments that those pass.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class MountHelperCommands
{
    private const string SourcePrefix = RelayProcess.SourcePrefix;

    /// <summary>At boot the replicas start at the same time, and systemd waits 90 seconds.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    public static Command Mount()
    {
        Argument<string> source = new("SOURCE");
        Argument<string> mountPoint = new("MOUNTPOINT");
        Option<string> options = new("-o") { DefaultValueFactory = _ => "" };
        Option<bool> fake = new("-f");
        Option<bool> sloppy = new("-s");
        var command = new Command(MountHelpers.MountCommand) { source, mountPoint, options, fake, sloppy };
        AddIgnored(command);
        command.SetAction(parsed =>
        {
            if (parsed.GetValue(fake))
            {
                return 0;
            }
            string words = parsed.GetValue(options)!;
            ClusterDirectory directory = ClusterOf(parsed.GetValue(source)!);
            string used = parsed.GetValue(sloppy) ? Understood(words) : words;
            if (words.Split(',').Contains("remount"))
            {
                Remounting.Remount(directory, MountPoints.Resolve(parsed.GetValue(mountPoint)!), used);
                return 0;
            }
            return MountCommand.Mount(directory, parsed.GetValue(mountPoint)!, used, Timeout);
        });
        return command;
    }

    public static Command Unmount()
    {
        Argument<string> mountPoint = new("MOUNTPOINT");
        Option<bool> lazy = new("-l");
        Option<bool> force = new("-f");
        var command = new Command(MountHelpers.UnmountCommand) { mountPoint, lazy, force, new Option<bool>("-r") };
        AddIgnored(command);
        command.SetAction(parsed => UnmountCommand.Unmount(MountPoints.Resolve(parsed.GetValue(mountPoint)!), null,
            parsed.GetValue(lazy) || parsed.GetValue(force), stopStarted: false));
        return command;
    }

    /// <summary>The cluster's directory, as fstab and the mount table name it.</summary>
    internal static ClusterDirectory ClusterOf(string source) =>
        source is "" or SourcePrefix
            ? throw UsageError.Of("name the cluster's directory, as in bfs:/srv/bfs")
            : new(source.StartsWith(SourcePrefix, StringComparison.Ordinal) ? source[SourcePrefix.Length..] : source);

    /// <summary>Only the known options, for "mount -s".</summary>
    internal static string Understood(string options) => string.Join(',', options.Split(',')
        .Where(word => MountOptions.TryParse(word, out _, out _)));

    /// <summary>Verbose, without mtab, and the type, which is known.</summary>
    private static void AddIgnored(Command command)
    {
        command.Hidden = true;
        command.Add(new Option<bool>("-v"));
        command.Add(new Option<bool>("-n"));
        command.Add(new Option<string>("-t"));
    }
}
