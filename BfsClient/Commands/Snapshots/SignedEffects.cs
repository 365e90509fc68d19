using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>
/// What a signed <see cref="DriveCommand"/> does to the present snapshots. It names them by their ids and has no
/// result, so a signer asks the drive, before and after.
/// </summary>
internal static class SignedEffects
{
    /// <summary>The lines for a signer; none for other kinds of changes.</summary>
    public static IEnumerable<string> Before(ClusterDirectory directory, MemberChange change)
    {
        if (CommandOf(change) is not { } command)
        {
            return [];
        }
        if (TryList(directory, out string problem) is not { } list)
        {
            return [$"the drive cannot be asked from here: {problem}",
                "before you sign, compare with \"bfs snapshot list --json\" on a client that you trust"];
        }
        return [.. Before(list, change),
            .. command.Schedule is { } next ? ScheduleRules.Risks(list, next).Select(risk => $"warning: {risk}") : []];
    }

    public static IEnumerable<string> Before(SnapshotList list, MemberChange change)
    {
        if (CommandOf(change) is not { } command)
        {
            return [];
        }
        List<string> lines = [.. command.Deleted.Select(id =>
            list.Find(id) is { } one ? $"{id} is {Described(one)}" : $"{id} is no snapshot now")];
        if (command.Schedule is not null)
        {
            lines.Add($"until now: {DriveCommandText.Of(list.Schedule)}");
        }
        return lines;

        static string Described(SnapshotInfo snapshot) =>
            $"\"{UserText.Of(snapshot.Name)}\" of {SnapshotText.Time(snapshot.Time)} UTC"
            + (snapshot.ProtectedNanos > 0 ? $", which is protected for {SnapshotText.Protection(snapshot)}" : "");
    }

    /// <exception cref="CommandException">The replicas have skipped a part of a command that is in force.</exception>
    public static void CheckAfter(ClusterDirectory directory, MemberChange change)
    {
        if (CommandOf(change) is { } command && TryList(directory, out _) is { } list)
        {
            CheckAfter(list, command);
        }
    }

    /// <inheritdoc cref="CheckAfter(ClusterDirectory, MemberChange)"/>
    public static void CheckAfter(SnapshotList list, DriveCommand command)
    {
        if (command.Deleted.Select(list.Find).OfType<SnapshotInfo>().ToArray() is [_, ..] left)
        {
            throw new CommandException("the replicas have not deleted what is still protected: "
                + $"{string.Join(", ", left.Select(s => s.Name))}; see \"bfs snapshot list\"");
        }
        if (command.Schedule is { } schedule && schedule != list.Schedule)
        {
            throw new CommandException($"the replicas have another schedule ({DriveCommandText.Of(list.Schedule)}); "
                + "run the command again if it is still needed");
        }
    }

    private static DriveCommand? CommandOf(MemberChange change) =>
        change.Kind == ChangeKind.Command ? DriveCommand.Read(change.Command.Span) : null;

    private static SnapshotList? TryList(ClusterDirectory directory, out string problem)
    {
        try
        {
            using var drive = new DriveConnection(directory);
            problem = "";
            return new SnapshotLister(drive).Ask();
        }
        catch (Exception e) when (e is CommandException or ClusterFileException or UnauthorizedAccessException)
        {
            problem = e.Message;
            return null;
        }
    }
}
