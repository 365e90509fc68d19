using BfsClient.Commands.Relays;
using BfsClient.Commands.Status;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;

namespace BfsTests.Health;

/// <summary>The checks of snapshots, quotas, clients, mounts and rebuilds, and what is unknown.</summary>
public sealed class DriveCheckTests
{
    private readonly ModelCluster _cluster = new();

    [Fact]
    public void No_check_passes_for_lack_of_answers()
    {
        _cluster.Change = (_, _) => new Claims(null, null, null, null);
        ClusterStatus status = _cluster.Sample();
        status = status with { Config = status.Config with { WatchdogSeconds = 3600 } };
        Assert.Equal([CheckNames.Signatures, CheckNames.Mounts],
            status.Checks.Where(c => c.LevelName == "ok").Select(c => c.Name));
        Assert.Contains("docs/operate/disasters.md", StatusText.Summary(status), StringComparison.Ordinal);
    }

    [Fact]
    public void Two_claims_of_four_do_not_decide_the_state_of_the_drive()
    {
        _cluster.Change = (i, claims) => i < 2 ? claims with { Figures = null } : claims;
        Assert.All([CheckNames.Snapshots, CheckNames.Quotas, CheckNames.Clients, CheckNames.Seal],
            name => Assert.True(Check(_cluster.Take(), name).IsUnknown));
    }

    [Theory]
    [InlineData(long.MinValue)]
    [InlineData(long.MaxValue)]
    public void A_liar_does_not_change_the_state_of_the_drive(long number)
    {
        DriveState? truth = _cluster.Take().Drive;
        _cluster.Change = (i, claims) => i == 0 ? claims with { Figures = Figures.All(() => number) } : claims;
        Assert.NotNull(truth);
        Assert.Equal(truth, _cluster.Take().Drive);
    }

    [Theory]
    [InlineData(nameof(Figure.Sealed), 1L)]
    [InlineData(nameof(Figure.SnapshotPeriodMicros), null)]
    public void An_old_snapshot_is_no_warning_where_none_is_taken(string figure, long? value)
    {
        _cluster.Change = (_, claims) => claims with
        {
            Figures = Figures.Healthy.With(Figure.NewestSnapshotAgeMicros, 9 * Figures.Day)
                .With(Enum.Parse<Figure>(figure), value),
        };
        Assert.Equal("ok", Check(_cluster.Take(), CheckNames.Snapshots).LevelName);
    }

    [Theory]
    [InlineData(2, "ok", "2 of 20 places for clients are free")]
    [InlineData(1, "warning", "only 1 of 20")]
    [InlineData(0, "warning", "no client can join")]
    public void The_last_tenth_of_the_places_is_a_warning(int revoked, string level, string cause)
    {
        ClusterStatus status = _cluster.Take();
        ClusterConfig members = status.Config with
        {
            Administrator = new byte[65],
            Clients = [.. Enumerable.Range(0, 20).Select(i =>
                new ClientInfo(new ClientId(1024 + i), "", new byte[1], false, []) { IsRevoked = i < revoked })],
        };
        HealthCheck check = Check(status with { Config = members }, CheckNames.Clients);
        Assert.Equal(level, check.LevelName);
        Assert.Contains(cause, check.Cause, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0, "ok", "state transfer of replica 3: ")]
    [InlineData(60_000_000, "warning", "the state transfer of replica 3 has stalled")]
    public void A_rebuild_is_a_warning_once_it_stalls(long stalledMicros, string level, string cause)
    {
        _cluster.Change = (i, claims) => i < 3 ? claims : claims with
        {
            Answer = claims.Answer!.Value with { Activity = ReplicaActivity.Fetching, TransferTarget = 896 },
            Figures = Figures.Fetching(pagesLeft: 10, stalledMicros),
        };
        HealthCheck check = Check(_cluster.Take(), CheckNames.Rebuilds);
        Assert.Equal(level, check.LevelName);
        Assert.StartsWith(cause, check.Cause, StringComparison.Ordinal);
    }

    [Fact]
    public void A_mount_is_dead_if_it_is_visible_names_this_cluster_and_has_no_relay()
    {
        MountEntry[] table =
        [
            Entry("0:1", "/covered"), Entry("0:2", "/covered"), Entry("0:2", "/bound"), Entry("0:3", "/dead"),
            Entry("0:4", "/starting"), Entry("0:5", "/foreign", "bfs:/other"), Entry("0:6", "/renamed", "name"),
        ];
        RunningRelay[] relays = [Relay("0:2", "/covered"), Relay("", "/starting"), Relay("0:6", "/renamed")];

        Assert.Equal(
            [new("/covered", true), new("/bound", true), new("/dead", false), new("/starting", true),
                new LocalMount("/renamed", true)],
            LocalMount.Match(table, "bfs:/cluster", relays));

        static MountEntry Entry(string device, string path, string source = "bfs:/cluster") =>
            new(device, path, "rw", "fuse.bfs", source);

        static RunningRelay Relay(string device, string path) =>
            new(new ClusterDirectory("/cluster"), new ClientId(1024), 1, path, "", device);
    }

    private static HealthCheck Check(ClusterStatus status, string name) =>
        status.Checks.Single(check => check.Name == name);
}
