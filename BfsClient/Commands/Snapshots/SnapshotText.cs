using System.Globalization;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;
using Spectre.Console;

namespace BfsClient.Commands.Snapshots;

/// <summary>Snapshots as people read them.</summary>
internal static class SnapshotText
{
    public static void Print(SnapshotList list)
    {
        if (list.Snapshots.Count == 0)
        {
            Output.Say("there are no snapshots");
        }
        else
        {
            Output.Rich.Write(TableOf(list));
            Output.Say($"deleting all would free {Space(list.HeldBlocks)}, with what several snapshots share");
        }
        Output.Say($"schedule: {DriveCommandText.Of(list.Schedule)}");
        if (list.IsRestoring)
        {
            Output.Say($"restoring {NameOf(list, list.Restore.Source)}: {Progress(list.Restore)}"
                + (list.Restore.IsPaused ? "; paused until there is space" : ""));
        }
        else if (list.Restore is { Phase: RestorePhase.Ended, Error: not Errno.Ok })
        {
            Output.Say($"the last restore, of {NameOf(list, list.Restore.Source)}, "
                + (list.Restore.Error == Errno.EINTR ? "was cancelled" : $"has failed with {list.Restore.Error}"));
        }
    }

    public static void WarnIfHidden(SnapshotList list)
    {
        if (list.IsHidden)
        {
            Output.Warn("warning: the drive's root has an entry .snapshots of its own, which hides the snapshots; "
                + "rename it, or mount with -o snapshot=NAME");
        }
    }

    public static void WarnIfIncomplete(SnapshotInfo? snapshot)
    {
        if (snapshot is { MissesMount: true })
        {
            Output.Warn($"warning: a mount did not write back its last changes in time, so \"{snapshot.Name}\" may "
                + "lack them; \"bfs sessions\" shows who has mounted");
        }
    }

    public static string NameOf(SnapshotList list, uint id) => list.Find(id)?.Name ?? "(deleted)";

    public static string Progress(RestoreStatus restore) =>
        $"{restore.Files} {(restore.Files == 1 ? "file" : "files")} compared, {ByteSize.Text(restore.Bytes)} written";

    public static string Space(long blocks) => ByteSize.Text(blocks * SnapshotQueries.BlockBytes);

    public static string Protection(SnapshotInfo snapshot) => TimeText.Of(snapshot.ProtectedNanos / 1000);

    /// <summary>In UTC, like the names of scheduled snapshots.</summary>
    public static string Time(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture);

    public static IEnumerable<string> Periods(SnapshotInfo snapshot) =>
        DriveCommandText.Periods.Where(period => (snapshot.Periods & period) != 0).Select(DriveCommandText.Of);

    private static Table TableOf(SnapshotList list)
    {
        Table table = new Table().Border(TableBorder.Rounded)
            .AddColumns("name", "taken (UTC)", "origin", "protected", "would free");
        Array.ForEach([3, 4], column => table.Columns[column].RightAligned());
        // People copy names.
        table.Columns[0].NoWrap();
        foreach (SnapshotInfo one in list.Snapshots)
        {
            string note = one.MissesMount ? " (misses a mount)" : "";
            string atLeast = one.IsCounted ? "" : "at least ";
            table.AddRow(UserText.Markup(one.Name), one.IsPending ? "being taken" : Time(one.Time) + note,
                one.Periods == SnapshotPeriods.None ? "manual" : string.Join(", ", Periods(one)),
                one.ProtectedNanos > 0 ? Protection(one) : "",
                one.IsDeleted ? "being freed" : atLeast + Space(one.ExclusiveBlocks));
        }
        return table;
    }
}
