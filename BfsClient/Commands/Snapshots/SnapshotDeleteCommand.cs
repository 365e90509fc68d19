using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Snapshots;

/// <summary>bfs snapshot delete: a signed change.</summary>
internal static class SnapshotDeleteCommand
{
    public static Command Create()
    {
        Argument<string[]> names = new("NAME")
        {
            Description = "One or more snapshots",
            Arity = ArgumentArity.OneOrMore,
        };
        Option<bool> noWait = new("--no-wait") { Description = "Do not wait until the space is free" };
        GuardOptions guard = new();
        DriveOptions options = new();
        Command command = new Command("delete", "Delete snapshots that have reached their minimum age. Needs the "
            + "administrators' signatures.") { names, noWait, guard, options }.WithExamples("""
            bfs snapshot delete before-upgrade
            bfs snapshot delete monday tuesday --dry-run
            """);
        command.SetAction(parsed =>
        {
            using DriveConnection drive = options.Connect(parsed);
            Delete(drive, parsed.GetValue(names)!, guard.In(parsed), waits: !parsed.GetValue(noWait));
        });
        return command;
    }

    private static void Delete(DriveConnection drive, string[] names, Caution caution, bool waits)
    {
        var snapshots = new SnapshotLister(drive);
        SnapshotList before = snapshots.Ask();
        SnapshotInfo[] chosen = [.. names.Select(before.Named).Distinct()];
        RefuseProtected(chosen);
        caution.Accept(chosen.Where(s => before.IsRestoring && (s.Id == before.Restore.Source
            || s.Id == before.Restore.Undo)).Select(s => $"the running restore uses \"{s.Name}\". Wait until it ends"));
        WarnOfMounts(snapshots.Mounts(), chosen);

        var changes = new MemberChanges(drive.Directory, caution)
        {
            Effects = change => SignedEffects.Before(before, change),
        };
        int left = chosen.Length;
        foreach (SnapshotInfo[] part in chosen.Chunk(DriveCommand.MaxDeleted))
        {
            var command = new DriveCommand([.. part.Select(s => s.Id)]);
            left -= part.Length;
            if (changes.Make(ChangeOf.Command(command.Encode())) is null)
            {
                if (left > 0)
                {
                    Output.Warn($"warning: one change deletes at most {DriveCommand.MaxDeleted} snapshots; the other "
                        + $"{left} need further ones");
                }
                return;
            }
            SignedEffects.CheckAfter(snapshots.Ask(), command);
            Output.Say($"deleted {string.Join(", ", part.Select(s => s.Name))}");
        }
        if (waits)
        {
            long held = AwaitSpace(snapshots, [.. chosen.Select(s => s.Id)]).HeldBlocks;
            Output.Say($"snapshots hold {SnapshotText.Space(held)} now; it was "
                + SnapshotText.Space(before.HeldBlocks));
        }
    }

    private static void WarnOfMounts(IEnumerable<SnapshotMount> mounts, SnapshotInfo[] chosen)
    {
        foreach (SnapshotMount mount in mounts.Where(mount => chosen.Any(s => s.Name == mount.Snapshot)))
        {
            string place = UserText.Of($"{mount.Host}:{mount.MountPoint}");
            Output.Warn($"warning: \"{mount.Snapshot}\" is mounted on {place}; programs that read it there, such as a "
                + "backup, get errors once it is deleted");
        }
    }

    private static void RefuseProtected(SnapshotInfo[] chosen)
    {
        string[] lines = [.. chosen.Where(s => s.ProtectedNanos > 0).Select(s =>
            $"\"{s.Name}\" is protected for another {SnapshotText.Protection(s)}, until "
            + SnapshotText.Time(DateTimeOffset.UtcNow.AddSeconds(DriveCommandText.Seconds(s.ProtectedNanos)))
            + " UTC if the replicas keep running")];
        if (lines.Length > 0)
        {
            throw new CommandException(string.Join("\nbfs: ", lines) + "\nNothing was deleted: nobody can delete a "
                + "snapshot before its minimum age. If the drive is full, see \"bfs cluster resize --help\".");
        }
    }

    private static SnapshotList AwaitSpace(SnapshotLister snapshots, HashSet<uint> ids)
    {
        using var status = new StatusLine("freeing");
        return snapshots.Watch().First(list =>
        {
            int left = list.Snapshots.Count(s => s.IsDeleted && ids.Contains(s.Id));
            status.Text = $"freeing: {left} of {ids.Count} left; snapshots hold {SnapshotText.Space(list.HeldBlocks)}";
            return left == 0;
        });
    }
}
