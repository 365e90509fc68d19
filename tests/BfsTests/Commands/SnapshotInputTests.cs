using BfsClient.Commands;
using BfsClient.Commands.Members;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsTests.Commands;

/// <summary>What "bfs snapshot" makes of its arguments, and what it tells a signer.</summary>
public sealed class SnapshotInputTests
{
    private const long Second = 1_000_000_000, Day = 86_400 * Second;

    [Theory]
    [InlineData("/", "projects/thesis/", "projects/thesis")]
    [InlineData("/", "/projects//./thesis", "projects/thesis")]
    [InlineData("/", "/", "")]
    [InlineData("/", "/home/anna/bfs/", "")]
    [InlineData("/", "/home/anna/bfs/a b", "a b")]
    [InlineData("/", "/home/anna/bfs2/a", "home/anna/bfs2/a")]
    [InlineData("/", ".snapshots/monday/a/", "a")]
    [InlineData("/", "/home/anna/bfs/.snapshots/monday", "")]
    [InlineData("/", "a/.snapshots/monday", "a/.snapshots/monday")]
    [InlineData("/home/anna", "bfs/a", "a")]
    [InlineData("/home/anna/bfs/projects", ".", "projects")]
    [InlineData("/home/anna/bfs/projects", "thesis", "projects/thesis")]
    [InlineData("/home/anna/bfs/projects", "../notes", "notes")]
    [InlineData("/home/anna/bfs/projects", "/notes", "notes")]
    [InlineData("/home/anna/bfs/.snapshots/monday/projects", "thesis", "projects/thesis")]
    public void A_path_to_restore_is_taken_as_typed(string directory, string typed, string path) =>
        Assert.Equal(path, PathsIn(directory).Parse(typed, "monday"));

    /// <summary>Each of these could restore more than was meant, or something else.</summary>
    [Theory]
    [InlineData("/", "", "leave it out")]
    [InlineData("/tmp", ".", "is not on the drive")]
    [InlineData("/tmp", "./", "is not on the drive")]
    [InlineData("/home/anna/bfs", "..", "is not on the drive")]
    [InlineData("/", "a/../b", "is not on the drive")]
    [InlineData("/home/anna/bfs", "current/..", "symbolic link")]
    [InlineData("/", "/home/anna/bfs/current/../old", "symbolic link")]
    [InlineData("/", "/mnt/other/a", "not where this cluster's drive")]
    [InlineData("/home/anna/bfs", "inner/a", "not where this cluster's drive")]
    [InlineData("/", ".snapshots/tuesday/a", "name the same snapshot")]
    [InlineData("/", ".snapshots", "name the same snapshot")]
    public void An_ambiguous_path_is_refused(string directory, string typed, string message) => Assert.Contains(message,
        Assert.Throws<CommandException>(() => PathsIn(directory).Parse(typed, "monday")).Message,
        StringComparison.Ordinal);

    [Theory]
    [InlineData("/m", "a/b")]
    [InlineData("x", "a/b/x")]
    [InlineData(".snapshots/monday", "a/b/.snapshots/monday")]
    [InlineData("/x", "x")]
    public void A_path_on_a_mount_begins_at_the_mounted_directory(string typed, string path)
    {
        var paths = new RestorePath(["/m"], ["/m"], given => Path.GetFullPath(given, "/m"))
        {
            Tops = new Dictionary<string, string> { ["/m"] = "a/b" },
        };

        Assert.Equal(path, paths.Parse(typed, "monday"));
    }

    [Theory]
    [InlineData("0:51", "0:51 / /m", true)]
    [InlineData("", "0:51 / /m", true)]
    [InlineData("0:51", "0:51 /a /other", true)]
    [InlineData("0:51", "0:51 /a /m", false)]
    [InlineData("", "0:51 /a /m", false)]
    [InlineData("0:51", "0:52 / /m", false)]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public void A_mount_below_a_bind_mount_or_another_drive_is_not_visible(string device, string later, bool isVisible)
    {
        var relay = new RunningRelay(new ClusterDirectory("/nonexistent"), default, 1, "/m", "", device);
        string[] table = ["98 28 0:51 / /m rw - fuse.bfs bfs rw", $"99 98 {later} rw - fuse.bfs bfs rw", ""];

        Assert.Equal(isVisible, DriveMount.IsVisible(relay, table));
    }

    [Fact]
    public void A_real_directory_named_snapshots_can_be_restored() =>
        Assert.Equal(".snapshots/monday", PathsIn("/").Parse(".snapshots/monday", snapshot: null));

    [Theory]
    [InlineData("7d", "7 days")]
    [InlineData(" 1.5 Days", "36 h")]
    [InlineData("90min", "90 min")]
    [InlineData("4w", "28 days")]
    [InlineData("10y", "3650 days")]
    [InlineData("80001h", "80001 h (over 3333 days)")]
    public void A_minimum_age_is_shown_exactly(string typed, string shown) =>
        Assert.Equal(shown, DriveCommandText.Age(ScheduleRules.ParseAge(typed)));

    [Theory]
    [InlineData("is no name for a snapshot", "create a/b")]
    [InlineData("is no name for a snapshot", "create ..")]
    [InlineData("are the schedule's", "create auto-1")]
    [InlineData("or --cancel", "restore")]
    [InlineData("or --cancel", "restore monday --cancel")]
    [InlineData("'7' is no duration", "schedule --keep-at-least 7")]
    [InlineData("'6M' is no duration", "schedule --keep-at-least 6M")]
    [InlineData("'1.000 d' is no duration", "schedule --keep-at-least 1.000 d")]
    [InlineData("at most ten years", "schedule --keep-at-least 11y")]
    [InlineData("keeps at most 1024", "schedule --hourly 1000 --daily 25")]
    [InlineData("keeps at most 1024", "schedule --hourly 65536")]
    [InlineData("--json only shows", "schedule --off --json")]
    public void Bad_input_is_refused_before_the_drive_is_asked(string message, string line)
    {
        using StringWriter error = new();
        Assert.Equal(2, CommandTree.Run(["snapshot", .. line.Split(' '), "--cluster", "/nonexistent"], error, error));
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_schedule_that_cannot_be_taken_back_needs_force()
    {
        var now = new SnapshotSchedule(0, Hourly: 3, Daily: 1, 0, 7 * Day);
        SnapshotInfo[] taken = [.. Enumerable.Range(1, 4).Select(id => new SnapshotInfo((uint)id, $"auto-{id}", 0,
            id == 1 ? SnapshotPeriods.Daily | SnapshotPeriods.Hourly : SnapshotPeriods.Hourly, 0, 0, 0))];
        var list = new SnapshotList(taken.Length, 0, IsHidden: false, now, default, taken);
        string Risks(SnapshotSchedule next) => string.Join('\n', ScheduleRules.Risks(list, next));

        Assert.Equal("", Risks(now with { Hourly = 24, KeepNanos = 30 * Day }));
        Assert.Equal("", Risks(default));
        Assert.Contains("for 700 days", Risks(now with { KeepNanos = 700 * Day }), StringComparison.Ordinal);
        Assert.StartsWith("10080 scheduled", Risks(now with { Minutely = 5 }), StringComparison.Ordinal);
        Assert.Contains("2 of the present snapshots expire, from auto-2 on", Risks(now with { Hourly = 1 }),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_signer_sees_every_part_of_a_command()
    {
        byte[] both = new DriveCommand([3, 9], new SnapshotSchedule(1, 2, 3, 4, 400 * Day)).Encode();

        Assert.Equal("delete the 2 snapshots with the ids 3, 9, and set the schedule of snapshots to: keep 1 minutely, "
            + "2 hourly, 3 daily, 4 weekly; minimum age 400 days", DriveCommandText.Summary(both));
        Assert.Equal("run a command that this build cannot read: 0501", DriveCommandText.Summary([5, 1]));
    }

    private static RestorePath PathsIn(string directory) => new(["/home/anna/bfs"],
        ["/home/anna/bfs", "/home/anna/bfs/inner", "/mnt/other"], path => Path.GetFullPath(path, directory));
}
