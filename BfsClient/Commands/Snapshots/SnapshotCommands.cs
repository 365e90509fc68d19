using System.CommandLine;
using System.Text;
using System.Text.Json;
using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>bfs snapshot, with create, list and diff.</summary>
internal static class SnapshotCommands
{
    public static Command Create() => new("snapshot", "Take, compare and restore snapshots of the drive")
    {
        Take(), List(), Diff(), SnapshotRestoreCommand.Create(), SnapshotDeleteCommand.Create(),
        SnapshotScheduleCommand.Create(),
    };

    public static Option<bool> JsonOption() => new("--json") { Description = "For programs" };

    private static Command Take()
    {
        Argument<string> name = new("NAME") { Description = "Its directory in .snapshots" };
        Option<bool> json = JsonOption();
        DriveOptions options = new();
        Command command = new Command("create", "Take a snapshot of the whole drive, with every file that any mount "
            + "has closed. Only the administrators can delete it.") { name, json, options }.WithExamples("""
            bfs snapshot create before-upgrade
            cp ~/bfs/.snapshots/before-upgrade/thesis.tex ~/bfs/
            """);
        command.SetAction(parsed =>
        {
            CheckName(parsed.GetValue(name)!);
            using DriveConnection drive = options.Connect(parsed);
            (SnapshotInfo taken, SnapshotList list) =
                new DriveSnapshots(drive.Invoke).Create(parsed.GetValue(name)!);
            Output.Say(parsed.GetValue(json)
                ? JsonSerializer.Serialize(SnapshotRow.Of(taken), SnapshotRowsJson.Default.SnapshotRow)
                : $"took the snapshot {taken.Name}"
                    + (taken.ProtectedNanos > 0 ? $", protected for {SnapshotText.Protection(taken)}" : "")
                    + (list.IsHidden ? "" : $"; its files are in .snapshots/{taken.Name} in the drive's root"));
            SnapshotText.WarnIfIncomplete(taken);
            SnapshotText.WarnIfHidden(list);
        });
        return command;
    }

    private static void CheckName(string name)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(name);
        string refusal = $"\"{name}\" is no name for a snapshot";
        if (bytes.AsSpan().StartsWith(SnapshotWire.ScheduledPrefix))
        {
            throw UsageError.Of($"{refusal}: names that begin with \"auto-\" are the schedule's");
        }
        if (!SnapshotWire.IsValidName(bytes))
        {
            throw UsageError.Of($"{refusal}: a name has 1 to {SnapshotWire.MaxNameBytes} bytes, none of "
                + "/ \\ : * ? \" < > | and the comma, no - or blank at its start, and no dot or blank at its end");
        }
    }

    private static Command List()
    {
        Option<bool> json = JsonOption();
        DriveOptions options = new();
        Command command = new Command("list", "Show the snapshots, what deleting each would free, the schedule, and a "
            + "running restore.") { json, options }.WithExamples("""
            bfs snapshot list
            bfs snapshot list --json | jq -r '.snapshots[-1].name'
            """);
        command.SetAction(parsed =>
        {
            using DriveConnection drive = options.Connect(parsed);
            SnapshotList list = new SnapshotLister(drive).Ask();
            if (parsed.GetValue(json))
            {
                Output.Say(JsonSerializer.Serialize(SnapshotRows.Of(list), SnapshotRowsJson.Default.SnapshotRows));
            }
            else
            {
                SnapshotText.Print(list);
                SnapshotText.WarnIfHidden(list);
            }
        });
        return command;
    }

    private static Command Diff()
    {
        Argument<string> from = new("A") { Description = "A snapshot" };
        Argument<string?> to = new("B")
        {
            Description = "Another snapshot (default: the live drive)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Option<bool> json = JsonOption();
        DriveOptions options = new();
        Command command = new Command("diff", "List the paths that were added, removed or changed from A to B.")
        {
            from, to, json, options,
        }.WithExamples("""
            bfs snapshot diff before-upgrade
            bfs snapshot diff auto-2026-03-01-0900 auto-2026-03-01-1000 --json
            """);
        command.SetAction(parsed =>
        {
            TreeDiff diff;
            using (DriveConnection drive = options.Connect(parsed))
            {
                SnapshotList list = new DriveSnapshots(drive.Invoke).Ask();
                diff = new TreeDiff(drive.Invoke);
                diff.Run(list.Named(parsed.GetValue(from)!).Root,
                    parsed.GetValue(to) is { } name ? list.Named(name).Root : FileHandle.Root);
                if (drive.Confinement.Length > 0)
                {
                    Output.Warn($"bfs: the paths begin at /{UserText.Of(drive.Confinement)}, to which this client is "
                        + "confined");
                }
            }
            Print(diff.Differences, parsed.GetValue(json));
            diff.Denied.ForEach(path => Output.Warn($"bfs: {path}: you may not read it, so it was not compared"));
            return diff.Denied.Count == 0 ? 0 : 1;
        });
        return command;
    }

    private static void Print(List<Difference> differences, bool json)
    {
        if (json)
        {
            Console.Out.WriteLine(JsonSerializer.Serialize(differences, SnapshotRowsJson.Default.ListDifference));
            return;
        }
        foreach (Difference one in differences)
        {
            string slash = one is { Type: "directory", Path: not "/" } ? "/" : "";
            Console.Out.WriteLine($"{one.Change,-10} {one.Path}{slash}");
        }
        if (differences.Count == 0)
        {
            Output.Warn("no differences");
        }
    }
}
