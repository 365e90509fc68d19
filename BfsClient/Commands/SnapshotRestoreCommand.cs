using System.CommandLine;
using System.Runtime.InteropServices;
using System.Text.Json;
using BfsClient.Admin.Machine;
using BfsClient.Admin.Replicas;
using BfsClient.Admin.Snapshots;
using BfsClient.Admin.Terminal;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Commands;

/// <summary>bfs snapshot restore.</summary>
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
        Option<bool> force = new("--force") { Description = "Begin although the files may not fit" };
        Option<bool> json = SnapshotCommands.JsonOption();
        DriveOptions options = new();
        Command command = new Command("restore", "Make a path equal to its state in a snapshot, removing what was "
            + "added since. A new snapshot keeps the present state.")
        {
            name, path, cancel, force, json,
        }.WithExamples("""
            bfs snapshot restore before-upgrade ~/bfs/projects
            bfs snapshot restore auto-2026-03-01-0900
            bfs snapshot restore --cancel
            """);
        options.AddTo(command);
        command.SetAction(parsed =>
        {
            if (parsed.GetValue(cancel) != parsed.GetValue(name) is null)
            {
                throw new CommandException("give either a snapshot's NAME (see \"bfs snapshot list\") or --cancel")
                { ExitCode = 2 };
            }
            string? typed = parsed.GetValue(path) is { } word ? HomePath.Expand(word) : null;
            using DriveConnection drive = options.Connect(parsed, typed);
            if (parsed.GetValue(name) is { } source)
            {
                Restore(drive, source, typed, new Caution(DryRun: false, parsed.GetValue(force)),
                    parsed.GetValue(json));
            }
            else
            {
                Cancel(new DriveSnapshots(drive.Invoke), parsed.GetValue(json));
            }
            return 0;
        });
        return command;
    }

    private static void Restore(DriveConnection drive, string name, string? typed, Caution caution, bool json)
    {
        var snapshots = new DriveSnapshots(drive.Invoke);
        SnapshotList list = snapshots.Ask();
        SnapshotInfo source = list.Named(name);
        var paths = new RestorePath(drive.MountPoints, DriveOptions.MountPoints, DriveOptions.Resolve)
        {
            OfOtherSnapshots = drive.MountPointsOfSnapshotsBut(source.Name),
        };
        string path = typed is null ? "" : paths.Parse(typed, list.IsHidden ? null : source.Name);
        if (!caution.Force)
        {
            caution.Accept(Shortage(drive, list, source, path));
        }
        SnapshotText.WarnIfIncomplete(source);

        using var interrupt = new CancellationTokenSource();
        using var signal = PosixSignalRegistration.Create(PosixSignal.SIGINT, context =>
        {
            // A second Ctrl-C ends the command without waiting for the replicas.
            context.Cancel = !interrupt.IsCancellationRequested;
            interrupt.Cancel();
        });
        uint undo = snapshots.BeginRestore(source, path);
        list = snapshots.AwaitRestore(undo, interrupt.Token);
        SnapshotText.WarnIfIncomplete(list.Find(undo));
        if (json)
        {
            PrintJson(list);
        }
        if (list.Restore.Error != Errno.Ok)
        {
            throw SnapshotErrors.OfRestore(list.Restore.Error, SnapshotText.NameOf(list, undo));
        }
        if (!json)
        {
            Output.Say($"restored {(path.Length == 0 ? "the whole drive" : "/" + UserText.Of(path))} from "
                + $"{source.Name}: {SnapshotText.Progress(list.Restore)}\n"
                + $"the snapshot {SnapshotText.NameOf(list, undo)} has the state before; to undo this, restore "
                + (path.Length == 0 ? "it" : "the same path from it"));
        }
    }

    /// <summary>
    /// The snapshot that a restore takes first would hold the files that have filled the drive, so they must go before.
    /// </summary>
    private static IEnumerable<string> Shortage(DriveConnection drive, SnapshotList list, SnapshotInfo source,
        string path)
    {
        RawReply reply = drive.Invoke(DriveCall.On(FileOp.Statfs, FileHandle.Root));
        long available = reply.Status == Errno.Ok ? AvailableBytes(reply.Reader)
            : throw SnapshotErrors.Of(reply.Status);
        long held = list.HeldBlocks * SnapshotQueries.BlockBytes;
        if (held <= available)
        {
            return [];
        }
        var diff = new TreeDiff(drive.Invoke);
        diff.Run(source.Root, FileHandle.Root, path);
        long needed = Math.Min(held, diff.Differences.Sum(difference => difference.OldBytes));
        return needed <= available ? [] : [$"the restore needs up to {ByteSize.Text(needed)}, but "
            + $"{ByteSize.Text(available)} are free, and its snapshot of the present state would hold all that fills "
            + $"the drive now. {SnapshotErrors.MakeSpace} ({Errno.ENOSPC})"];
    }

    private static long AvailableBytes(WireReader statfs)
    {
        uint blockBytes = statfs.U32();
        // The longest name, and the total and free blocks.
        _ = statfs.Bytes(sizeof(uint) + (2 * sizeof(ulong)));
        return statfs.I64() * blockBytes;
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
        else
        {
            Output.Say($"the restore has ended: {SnapshotText.Progress(list.Restore)}. What it has restored stays, and "
                + $"the snapshot {SnapshotText.NameOf(list, list.Restore.Undo)} has the state before");
        }
    }

    private static void PrintJson(SnapshotList list) =>
        Output.Say(JsonSerializer.Serialize(RestoreRow.Of(list), SnapshotRowsJson.Default.RestoreRow));
}
