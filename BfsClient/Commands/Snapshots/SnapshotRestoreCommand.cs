using System.CommandLine;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

internal static class SnapshotRestoreCommand
{
    public static Command Create()
    {
        Argument<string?> name = new("NAME") { Description = "The snapshot", Arity = ArgumentArity.ZeroOrOne };
        Argument<string?> path = new("PATH")
        {
            Description = "A file or directory: on the mounted drive, in .snapshots/NAME, or from the drive's root "
                + "(default: the whole drive)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Option<bool> cancel = new("--cancel") { Description = "End the restore that is running, as Ctrl-C does" };
        Option<bool> force = new("--force")
        {
            Description = "Begin although the files may not fit or an encrypted directory leaves its path, and "
                + "remove a PATH that the snapshot lacks",
        };
        Option<bool> dryRun = new("--dry-run") { Description = "Show what would change and whether it fits" };
        Option<bool> yes = new("--yes", "-y") { Description = "Restore the whole drive without asking" };
        Option<bool> json = SnapshotCommands.JsonOption();
        DriveOptions options = new();
        Command command = new Command("restore", "Make a path equal to its state in a snapshot, removing what was "
            + "added since. A new snapshot keeps the present state.")
        {
            name, path, cancel, force, dryRun, yes, json, options,
        }.WithExamples("""
            bfs snapshot restore before-upgrade ~/bfs/projects
            bfs snapshot restore auto-2026-03-01-0900 --dry-run
            bfs snapshot restore --cancel
            """);
        command.SetAction(parsed =>
        {
            bool hasName = parsed.GetValue(name) is not null;
            if (parsed.GetValue(cancel) == hasName)
            {
                throw UsageError.Of("give either a snapshot's NAME (see \"bfs snapshot list\") or --cancel");
            }
            if (parsed.GetValue(cancel) && parsed.GetValue(dryRun))
            {
                throw UsageError.Of("--cancel has no dry run; \"bfs snapshot list\" shows the running restore");
            }
            string? typed = parsed.GetValue(path) is { } word ? HomePath.Expand(word) : null;
            using DriveConnection drive = options.Connect(parsed, typed);
            if (parsed.GetValue(name) is { } source)
            {
                // A program that reads the output may have been written for 1.1.0, which never asked.
                bool hasPerson = !Console.IsInputRedirected && !Console.IsOutputRedirected && !parsed.GetValue(json);
                Restore(drive, source, typed, new Caution(parsed.GetValue(dryRun), parsed.GetValue(force)),
                    asks: hasPerson && !parsed.GetValue(yes), parsed.GetValue(json));
            }
            else
            {
                Cancel(new DriveSnapshots(drive.Invoke), parsed.GetValue(json));
            }
        });
        return command;
    }

    private static void Restore(DriveConnection drive, string name, string? typed, Caution caution, bool asks,
        bool json)
    {
        var snapshots = new DriveSnapshots(drive.Invoke);
        SnapshotList list = snapshots.Ask();
        SnapshotInfo source = list.Named(name);
        if (drive.Confinement.Length > 0)
        {
            throw new CommandException($"this client is confined to /{UserText.Of(drive.Confinement)}, and cannot "
                + "restore. Use a client that is not confined, and give PATH from the drive's root");
        }
        string path = typed is null ? "" : Place(drive, list, source, typed, caution);
        SnapshotText.WarnIfIncomplete(source);
        if (path.Length == 0 && asks && !caution.DryRun)
        {
            Confirm(source);
        }

        using var interrupt = new CancellationTokenSource();
        using var signal = PosixSignalRegistration.Create(PosixSignal.SIGINT, context =>
        {
            // A second Ctrl-C ends the command without waiting for the replicas.
            context.Cancel = !interrupt.IsCancellationRequested;
            interrupt.Cancel();
        });
        uint undo = snapshots.BeginRestore(source, path, OptionsFor(source, caution));
        Conclude(snapshots.AwaitRestore(undo, interrupt.Token), source, RawPath.Encode(path), json);
    }

    /// <returns>The path from the drive's root, in stored names.</returns>
    private static string Place(DriveConnection drive, SnapshotList list, SnapshotInfo source, string typed,
        Caution caution)
    {
        IReadOnlyList<DriveMount> mounts = drive.Mounts;
        var paths = new RestorePath([.. mounts.Select(one => one.MountPoint)],
            [.. DriveOptions.MountPoints, .. drive.MountPoints],
            given => DriveOptions.Resolve(RawPath.InWorkingDirectory(given)))
        {
            OfOtherSnapshots = drive.MountPointsOfSnapshotsBut(source.Name),
            Tops = mounts.ToDictionary(one => one.MountPoint, one => one.Top),
        };
        string path =
            EncryptedPath.Translate(drive, source, paths.Parse(typed, list.IsHidden ? null : source.Name), caution);
        string? mountPoint = paths.MountPointOf(typed);
        if (mounts.FirstOrDefault(one => one.MountPoint == mountPoint) is { } mount
            && (list.IsHidden || mount.Top.Split('/')[0] != ".snapshots"))
        {
            mount.RequireInPlace(drive, path);
        }
        return path;
    }

    /// <summary>A path that the snapshot lacks may be a mistake, unless a restore that created it is undone.</summary>
    private static RestoreOptions OptionsFor(SnapshotInfo source, Caution caution)
    {
        bool undoes = Encoding.UTF8.GetBytes(source.Name).AsSpan().StartsWith(SnapshotWire.UndoPrefix);
        RestoreOptions options = default;
        if (caution.DryRun)
        {
            options |= RestoreOptions.DryRun;
        }
        if (caution.Force)
        {
            options |= RestoreOptions.Force;
        }
        if (caution.Force || undoes)
        {
            options |= RestoreOptions.MayRemovePath;
        }
        return options;
    }

    private static void Confirm(SnapshotInfo source)
    {
        Console.Error.Write($"Roll the whole drive back to \"{source.Name}\" of {SnapshotText.Time(source.Time)} UTC, "
            + "for all users? [y/N] ");
        if (Console.ReadLine()?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
        {
            throw new CommandException("nothing was changed. To restore only a part, add its PATH");
        }
    }

    private static void Conclude(SnapshotList list, SnapshotInfo source, byte[] path, bool json)
    {
        SnapshotText.WarnIfIncomplete(list.Find(list.Restore.Undo));
        if (json)
        {
            PrintJson(list);
        }
        if (list.Restore.Error != Errno.Ok)
        {
            throw SnapshotErrors.OfRestore(list, path);
        }
        foreach (string note in RestoreText.Notes(list.Report))
        {
            Output.Warn($"warning: {note}");
        }
        if (json)
        {
            return;
        }
        if (list.Report?.Plan is { HasBegun: false } plan)
        {
            Output.Say($"restoring {RestoreText.Subject(path)} from {source.Name}: {RestoreText.Changes(plan)}\n"
                + $"it {RestoreText.Needs(plan)}\n"
                + $"dry run: nothing was changed. \"bfs snapshot diff {source.Name}\" lists the paths that differ");
            return;
        }
        Output.Say($"restored {RestoreText.Subject(path)} from {source.Name}: {SnapshotText.Progress(list.Restore)}"
            + (list.Report is { } report ? $"; {RestoreText.Changes(report.Plan)}" : "")
            + $"\nto undo this: {RestoreText.Undo(list, path)}");
    }

    private static void Cancel(DriveSnapshots snapshots, bool json)
    {
        SnapshotList list = snapshots.Ask();
        if (!list.IsRestoring)
        {
            throw new CommandException("no restore is running");
        }
        list = snapshots.AwaitRestore(list.Restore.Undo, new CancellationToken(canceled: true));
        if (json)
        {
            PrintJson(list);
        }
        else if (list.Report is { Plan.HasBegun: false })
        {
            Output.Say("the restore has ended before it changed anything");
        }
        else
        {
            Output.Say($"the restore has ended: {SnapshotText.Progress(list.Restore)}. What it has restored stays, and "
                + $"the snapshot {SnapshotText.NameOf(list, list.Restore.Undo)} has the state before");
        }
    }

    private static void PrintJson(SnapshotList list) =>
        Output.Say(JsonSerializer.Serialize(RestoreRow.Of(list), SnapshotRowsJson.Default.RestoreRow));
}
