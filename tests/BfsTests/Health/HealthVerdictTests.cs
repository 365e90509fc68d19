using BfsClient.Commands.Doctor;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using Spectre.Console;
using static BfsClient.Commands.Status.HealthLevel;
using static BfsTests.Health.ModelCluster;

namespace BfsTests.Health;

/// <summary>The checks find each condition whatever f replicas answer, and pass in normal operation.</summary>
public sealed class HealthVerdictTests
{
    private const int Seeds = 60;

    private static readonly Claims s_down = new(null, null, null, null);

    /// <param name="Bring">Brings it about at the first f+1 replicas, or all; the liars are the last f.</param>
    private sealed record Condition(string Check, HealthLevel Level, string Cause, Action<ModelCluster> Bring);

    private static readonly Dictionary<string, Condition> s_conditions = new()
    {
        ["healthy"] = new("execution", Ok, "requests are ordered", _ => { }),
        ["slow view change"] = new("execution", Ok, "requests are ordered",
            c => c.ExecutesFrom = c.Now + TimeSpan.FromSeconds(4)),
        ["no quorum"] = new("quorum", Critical, "can be reached", c => (c.ExecutesFrom, c.Change) =
            (TimeSpan.MaxValue, (i, claims) => i <= c.Config.F ? s_down : claims)),
        ["stuck"] = new("execution", Critical, "nothing", c => c.ExecutesFrom = TimeSpan.MaxValue),
        ["stuck, without reports"] = new("execution", Critical, "nothing", c => (c.ExecutesFrom, c.Change) =
            (TimeSpan.MaxValue, (_, claims) => claims with
            {
                Report = null,
                Answer = claims.Answer!.Value with { ViewChanging = true },
            })),
        ["down"] = new("replicas", Warning, "replica 0 does not answer", c => AtZero(c, _ => s_down)),
        ["behind"] = new("replicas", Warning, "replica 0 is ", c => Answer(c, a => a with { LastCommitted = 7 })),
        ["restored"] = new("replicas", Warning, "replica 0 was restored from an old copy", c => AtZero(c, claims =>
            claims with
            {
                Answer = claims.Answer!.Value with { LastCommitted = 7 },
                Report = claims.Report! with { Peers = [new PeerReport(0, 9), .. claims.Report.Peers.Skip(1)] },
            })),
        ["f down"] = new("tolerance", Warning, "no fault is left",
            c => c.Change = (i, claims) => i < c.Config.F ? s_down : claims),
        ["faulty"] = new("tolerance", Warning, "no fault is left", c => c.Change = (i, claims) => claims with
        {
            Testimony = new ReplicaTestimony([.. Enumerable.Range(c.Config.N - c.Config.F, c.Config.F).Select(liar =>
                new Claim(i, new Accusation(liar, KeyTag: 0, Offense.ConflictingVote, 14, WallNanos, WallNanos)))],
                new long[c.Config.N]),
        }),
        ["nearly full"] = new("space", Warning, "1 GiB of 16 GiB free", c => c.Usage = Free(Gigabyte, Gigabyte, 500)),
        ["full"] = new("space", Critical, "is full", c => c.Usage = Free(4096, 4096, 500)),
        ["few inodes"] = new("inodes", Warning, "99 of 1000", c => c.Usage = Free(8 * Gigabyte, Gigabyte, 99)),
        ["no inodes"] = new("inodes", Critical, "0 of 1000", c => c.Usage = Free(8 * Gigabyte, Gigabyte, 0)),
        ["one disk full"] = new("disks", Warning, "disk of replica 0 has room for 0 bytes",
            c => Answer(c, a => a with { SpaceLeftBytes = 0 })),
        ["disks full"] = new("disks", Critical, "disks are full", c => c.Usage = Free(8 * Gigabyte, 0, 500)),
        ["clock"] = new("clocks", Warning, "the clock of replica 0 is",
            c => AtZero(c, claims => claims with { Clock = new ClockReport(6, 0) })),
        ["slow recovery"] = new("recovery", Warning, "of replica 0 has not advanced for", c => c.Change =
            (_, claims) => claims with { Answer = claims.Answer!.Value with { SlowRecoveries = 1 } }),
        ["no recovery"] = new("recovery", Warning, "replica 0 has run for 4 h without",
            c => Answer(c, a => a with { UptimeMicros = 4 * 3600 * Second })),
        ["saves fail"] = new("replicas", Warning, "replica 0 has failed to save its state for 60.0 s",
            c => Report(c, Figure.SavesFailingMicros, 60 * Second)),
        ["no scrubbing pass"] = new("scrubbing", Warning, "replica 0 has completed no scrubbing pass for 9 days",
            c => Report(c, Figure.LastScrubEndedAgoMicros, 9 * Figures.Day)),
        ["late snapshot"] = new("snapshots", Warning, "old, though one is due every 24 h",
            c => ReportAll(c, Figure.NewestSnapshotAgeMicros, Figures.Day + (301 * Second))),
        ["no snapshot"] = new("snapshots", Warning, "there is no snapshot, though one is due",
            c => ReportAll(c, Figure.NewestSnapshotAgeMicros, null)),
        ["quota"] = new("quotas", Warning, "nearly used up, at 90 %",
            c => ReportAll(c, Figure.FullestQuotaPercent, 90)),
        ["many mounts"] = new("clients", Warning, "231 clients are mounted",
            c => ReportAll(c, Figure.ClientsMounted, 231)),
        ["stolen key"] = new("encryption", Warning, "a former client has the newest key of 2 encrypted directories",
            c => ReportAll(c, Figure.EncryptedWithFormerClients, 2)),
        ["no grant"] = new("encryption", Warning, "no client has a grant for 1 encrypted directory",
            c => ReportAll(c, Figure.EncryptedWithoutClients, 1)),
        ["sealed"] = new("seal", Warning, "is sealed", c => ReportAll(c, Figure.Sealed, 1)),
        ["versions"] = new("versions", Warning, "protocol version 5 on replica",
            c => AtZero(c, claims => claims with { Build = new BuildReport("0.9", 5, 5) })),
    };

    public static TheoryData<string> Conditions => [.. s_conditions.Keys];

    [Theory]
    [MemberData(nameof(Conditions))]
    public void Liars_neither_hide_a_condition_nor_raise_more_than_a_warning(string name)
    {
        Condition condition = s_conditions[name];
        for (int seed = 0; seed < Seeds; seed++)
        {
            var cluster = new ModelCluster(seed % 5 == 4 ? 7 : 4);
            condition.Bring(cluster);
            IReadOnlyList<HealthCheck> truth = cluster.Take().Checks;
            Assert.Equal(CheckNames.All, truth.Select(check => check.Name));
            Assert.Equal(condition.Level, truth.Max(check => check.Level));

            cluster = new ModelCluster(cluster.Config.N);
            condition.Bring(cluster);
            (Func<int, Claims, Claims> honest, int correct) = (cluster.Change, cluster.Config.N - cluster.Config.F);
            var liar = new Liar(seed);
            cluster.Change = (i, claims) => i < correct ? honest(i, claims) : liar.Distort(claims);
            ClusterStatus status = cluster.Take();
            IReadOnlyList<HealthCheck> checks = status.Checks;
            string shown = $"seed {seed}: {StatusText.Summary(status).RemoveMarkup()}";
            HealthCheck found = checks.Single(check => check.Name == condition.Check);
            Assert.True(found.Level >= condition.Level && found.Cause.Contains(condition.Cause,
                StringComparison.Ordinal), shown);
            Assert.All(checks, check => Assert.Equal(check.Level != Ok, check.Remedy is not null));
            Assert.True((status.Health == ClusterStatus.DoesNotWork) == (condition.Level == Critical), shown);
            Assert.StartsWith("{", StatusJson.Write(status), StringComparison.Ordinal);
            Assert.Equal(checks.Count, StatusText.Checks(status).Rows.Count);
            Assert.Equal(cluster.Config.N, StatusText.Table(status, width: 80).Rows.Count);
            Assert.All(StatusText.Notes(status), note => Assert.NotEmpty(note.RemoveMarkup()));
        }
    }

    [Theory]
    [MemberData(nameof(Conditions))]
    public void A_crash_only_cluster_shows_each_condition_also_with_f_replicas_down(string name)
    {
        Condition condition = s_conditions[name];
        foreach ((int n, int down) in new[] { (3, 0), (3, 1), (5, 0), (5, 2) })
        {
            var cluster = new ModelCluster(n, FaultModel.Crashes);
            condition.Bring(cluster);
            Func<int, Claims, Claims> running = cluster.Change;
            // That condition has f down already.
            cluster.Change = (i, claims) => i < n - down || name == "f down" ? running(i, claims) : s_down;
            ClusterStatus status = cluster.Take();
            HealthCheck found = status.Checks.Single(check => check.Name == condition.Check);
            // With f down, no probe commits while another is down or behind.
            bool stalls = down > 0 && name is ("down" or "behind" or "restored");
            Assert.True(found.Level == condition.Level && found.Cause.Contains(condition.Cause,
                StringComparison.Ordinal), $"{n} replicas, {down} down: {found}");
            Assert.Equal(condition.Level == Critical || stalls, status.Health == ClusterStatus.DoesNotWork);
            Assert.Contains("one lying replica can corrupt", StatusJson.Write(status), StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData(true, 3)]
    [InlineData(false, 3)]
    [InlineData(false, 1)]
    public void A_stall_with_more_than_f_lost_images_leads_to_the_manual(bool isDamaged, int lost)
    {
        var cluster = new ModelCluster { ExecutesFrom = TimeSpan.MaxValue };
        cluster.Change = (i, claims) => i >= lost ? claims : claims with
        {
            Answer = claims.Answer!.Value with
            {
                Activity = isDamaged ? ReplicaActivity.Diverged : ReplicaActivity.Active,
                ViewChanging = true,
                LastCommitted = 0,
                StableCheckpoint = 0,
            },
        };
        HealthCheck found = cluster.Take().Checks.Single(check => check.Name == CheckNames.Execution);
        Assert.Equal(Critical, found.Level);
        Assert.Equal(lost > cluster.Config.F, found.Remedy!.Contains("Lost state", StringComparison.Ordinal));
    }

    [Fact]
    public void A_recovery_that_waits_for_a_rebuild_is_not_urged()
    {
        var cluster = new ModelCluster();
        cluster.Change = (i, claims) => claims with
        {
            Answer = claims.Answer!.Value with
            {
                UptimeMicros = i == 0 ? 4 * 3600 * Second : Second,
                Activity = i == 3 ? ReplicaActivity.Fetching : ReplicaActivity.Active,
            },
        };
        Assert.Equal("replica 3 is fetching state; recoveries resume once it takes part",
            cluster.Take().Checks.Single(check => check.Name == "recovery").Remedy);
    }

    [Fact]
    public void A_crash_only_replica_that_is_alone_in_a_later_view_does_not_speak_for_the_others()
    {
        var cluster = new ModelCluster(3, FaultModel.Crashes);
        Answer(cluster, answer => answer with { View = 5, ViewChanging = true });
        ClusterStatus status = cluster.Take();
        Assert.Equal((0, false, 1), (status.View, status.ViewChanging, status.Health));
    }

    [Theory]
    [MemberData(nameof(Conditions))]
    public void A_continuous_watch_sees_each_condition_come_and_go(string name)
    {
        Condition condition = s_conditions[name];
        var cluster = new ModelCluster();
        (ClusterStatus status, var healthy, ServiceUsage usage) = (cluster.Take(), cluster.Change, cluster.Usage);
        condition.Bring(cluster);
        Assert.Equal(condition.Level, Watch(seconds: 40).Checks.Single(check => check.Name == condition.Check).Level);
        (cluster.Change, cluster.Usage, cluster.ExecutesFrom) = (healthy, usage, default);
        Assert.Matches("all is well$|no problem was found", StatusText.Summary(Watch(seconds: 1)));

        ClusterStatus Watch(int seconds)
        {
            for (int i = 0; i < seconds; i++)
            {
                cluster.Now += TimeSpan.FromSeconds(1);
                status = cluster.Take(status);
            }
            return status;
        }
    }

    [Fact]
    public void A_restart_for_a_recovery_is_no_warning_if_two_replicas_report_it()
    {
        var cluster = new ModelCluster();
        int[] witnesses = [0, 3];
        cluster.Change = (i, claims) => i == 1 ? s_down : claims with
        {
            Report = claims.Report! with
            {
                Peers = [.. claims.Report.Peers.Select((peer, j) =>
                    peer with { IsRestarting = j == 1 && witnesses.Contains(i) })],
            },
        };
        ClusterStatus restarting = cluster.Take();
        Assert.Equal((0, 0), (restarting.Health, restarting.FaultsTolerated));
        Assert.EndsWith("replica 1 is recovering", StatusText.Summary(restarting), StringComparison.Ordinal);

        witnesses = [3];
        Assert.Equal(1, cluster.Take().Health);

        cluster.Change = (i, claims) => i != 1 ? claims : claims with
        {
            Answer = claims.Answer!.Value with
            {
                Activity = ReplicaActivity.Fetching,
                LastCommitted = 0,
                Recovery = new RecoveryReport { Phase = RecoveryPhase.Request },
            },
        };
        Assert.Equal(0, cluster.Take().Health);
    }

    [Fact]
    public void A_replica_that_lags_for_a_moment_is_not_behind()
    {
        var cluster = new ModelCluster();
        TimeSpan until = cluster.Now + TimeSpan.FromSeconds(2);
        Answer(cluster, a => cluster.Now < until ? a with { LastExecuted = 7, LastCommitted = 7 } : a);
        Assert.Matches("all is well$|no problem was found", StatusText.Summary(cluster.Take()));
    }

    [Fact]
    public void Watching_probes_an_idle_drive_seldom_and_finds_it_stuck_without_blocking()
    {
        var cluster = new ModelCluster();
        ClusterStatus status = cluster.Take();
        Assert.Equal([0], Watch(seconds: 100));
        Assert.InRange(cluster.Probes, 3, 5);
        cluster.ExecutesFrom = TimeSpan.MaxValue;
        Assert.Equal([0, 2], Watch(seconds: 40));
        cluster.ExecutesFrom = default;
        Assert.Equal([0], Watch(seconds: 1));

        int[] Watch(int seconds) => [.. Enumerable.Range(0, seconds).Select(_ =>
        {
            TimeSpan began = cluster.Now += TimeSpan.FromSeconds(1);
            status = cluster.Take(status);
            Assert.InRange((cluster.Now - began).TotalSeconds, 0, 1);
            return status.Health;
        }).Distinct()];
    }

    [Fact]
    public void A_liar_cannot_dilute_the_packet_loss_that_the_doctor_finds()
    {
        LinkReport[] lossy = [new(1000, 100, 0)], good = [new(1000, 1, 0)], invented = [new(long.MaxValue, 0, 0)];
        Assert.NotNull(NetworkChecks.Loss([lossy, good, good, invented], liars: 1).ToDo);
        Assert.Null(NetworkChecks.Loss([good, good, good, invented], liars: 1).ToDo);
    }

    private static void AtZero(ModelCluster cluster, Func<Claims, Claims> change) =>
        cluster.Change = (i, claims) => i == 0 ? change(claims) : claims;

    private static void ReportAll(ModelCluster cluster, Figure figure, long? value) =>
        cluster.Change = (_, claims) => claims with { Figures = claims.Figures!.With(figure, value) };

    private static void Report(ModelCluster cluster, Figure figure, long value) =>
        AtZero(cluster, claims => claims with { Figures = Figures.Healthy.With(figure, value) });

    private static void Answer(ModelCluster cluster, Func<MonitorAnswer, MonitorAnswer> change) =>
        AtZero(cluster, claims => claims with { Answer = change(claims.Answer!.Value) });
}
