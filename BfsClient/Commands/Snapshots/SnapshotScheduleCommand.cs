using System.CommandLine;
using System.Text.Json;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>bfs snapshot schedule: shows the schedule, or changes it by a signed change.</summary>
internal sealed class SnapshotScheduleCommand
{
    private readonly Option<uint?>[] _counts =
    [
        .. DriveCommandText.Periods.Select(DriveCommandText.Of).Select(period => new Option<uint?>("--" + period)
        {
            Description = $"Keep so many {period} snapshots; with 0, none is taken and none expires",
            HelpName = "N",
        }),
    ];

    private readonly Option<string[]> _keep = new("--keep-at-least")
    {
        Description = "The minimum age of every new snapshot, before which nobody can delete it: 12h, 7d, 4w, or 0",
        HelpName = "TIME",
        // As in "7 days".
        AllowMultipleArgumentsPerToken = true,
        Arity = new ArgumentArity(1, 2),
    };

    private readonly Option<bool> _off = new("--off")
    {
        Description = "Take no more snapshots for the periods that are not named; the minimum age stays",
    };

    private readonly Option<bool> _json = new("--json") { Description = "Show the schedule as JSON" };
    private readonly GuardOptions _guard = new();
    private readonly DriveOptions _drive = new();

    public static Command Create()
    {
        var self = new SnapshotScheduleCommand();
        Command command = new Command("schedule", "Show or change which snapshots the replicas take by themselves. "
            + "What is not named stays as it is. A change needs the administrators' signatures.").WithExamples("""
            bfs snapshot schedule
            bfs snapshot schedule --hourly 24 --daily 30 --keep-at-least 7d
            bfs snapshot schedule --off --dry-run
            """);
        Array.ForEach<Option>([.. self._counts, self._keep, self._off, self._json], command.Add);
        command.Add(self._guard);
        command.Add(self._drive);
        command.SetAction(self.Run);
        return command;
    }

    private static SnapshotSchedule Checked(uint[] counts, long keepNanos) =>
        counts.Sum(count => (long)count) <= SnapshotSchedule.MaxKept
            ? new((ushort)counts[0], (ushort)counts[1], (ushort)counts[2], (ushort)counts[3], keepNanos)
            : throw UsageError.Of(
                $"a schedule keeps at most {SnapshotSchedule.MaxKept} snapshots, of all periods together");

    private void Run(ParseResult parsed)
    {
        uint?[] counts = [.. _counts.Select(option => parsed.GetValue(option) ?? (parsed.GetValue(_off) ? 0 : null))];
        long? keepNanos =
            parsed.GetValue(_keep) is [_, ..] words ? ScheduleRules.ParseAge(string.Join(' ', words)) : null;
        bool onlyShows = keepNanos is null && counts.All(count => count is null);
        if (!onlyShows && parsed.GetValue(_json))
        {
            throw UsageError.Of("--json only shows the schedule; leave it out to change it");
        }
        _ = Checked([.. counts.Select(count => count ?? 0)], 0);

        using DriveConnection drive = _drive.Connect(parsed);
        var snapshots = new SnapshotLister(drive);
        SnapshotList list = snapshots.Ask();
        SnapshotSchedule now = list.Schedule;
        SnapshotSchedule next = Checked(
            [.. DriveCommandText.Periods.Select((period, i) => counts[i] ?? (uint)now.KeptOf(period))],
            keepNanos ?? now.KeepNanos);
        if (next == now)
        {
            Output.Say(parsed.GetValue(_json)
                ? JsonSerializer.Serialize(ScheduleRow.Of(now), SnapshotRowsJson.Default.ScheduleRow)
                : $"schedule{(onlyShows ? "" : ", as before")}: {DriveCommandText.Of(now)}");
            return;
        }
        Caution caution = _guard.In(parsed);
        caution.Accept(ScheduleRules.Risks(list, next));
        var command = new DriveCommand([], next);
        var changes = new MemberChanges(drive.Directory, caution)
        {
            Effects = change => SignedEffects.Before(list, change),
        };
        if (changes.Make(ChangeOf.Command(command.Encode())) is not null)
        {
            SignedEffects.CheckAfter(snapshots.Ask(), command);
            Output.Say($"schedule from now on: {DriveCommandText.Of(next)}\nit was: {DriveCommandText.Of(now)}");
        }
    }
}
