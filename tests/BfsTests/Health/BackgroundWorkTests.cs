using BfsClient.Commands.Activity;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;
using BfsCore.Net.Calls;
using static BfsTests.Health.ModelCluster;

namespace BfsTests.Health;

/// <summary>What the commands make of a replica's state transfer, saves and scrubbing.</summary>
public sealed class BackgroundWorkTests
{
    private const long TerabytePages = 1L << 28;

    private readonly ModelCluster _cluster = new();
    private readonly CatchUpWatch _watch = new([0, 1, 2, 3], TimeSpan.Zero, countsProgress: true);
    private TimeSpan _now;

    [Theory]
    [InlineData(30 * TerabytePages, 0, "10 TiB of about 40 TiB (25 %), 100.0 MB/s, 4 days left")]
    [InlineData(0, 0, "10 TiB so far, 100.0 MB/s")]
    [InlineData(30 * TerabytePages, 600, "10 TiB of about 40 TiB (25 %), no progress for 10 min")]
    public void A_transfer_shows_its_progress_rate_and_remaining_time(long left, long stalledSeconds, string text)
    {
        Fetch(10 * TerabytePages, Figures.Fetching(left, stalledSeconds * Second));
        ClusterStatus status = _cluster.Take();
        Assert.Contains($"replica 3 is fetching checkpoint 896: {text}", StatusText.Summary(status),
            StringComparison.Ordinal);
        Assert.Equal([$"replica 3 fetches state: {text}", "scrubbing: replica 0 at 40 %, 1 at 40 %, 2 at 40 %, "
            + "3 at 40 %"], ReplicaWork.Lines(status));
    }

    [Theory]
    [InlineData(true, 2, 1)]
    [InlineData(true, 60, 0)]
    [InlineData(false, 2, 1)]
    [InlineData(false, 60, 0)]
    public void A_replica_is_not_counted_on_once_it_stays_unsaved(bool fails, long seconds, int tolerated)
    {
        Report(Figures.Healthy.With(fails ? Figure.SavesFailingMicros : Figure.FetchedUnsavedMicros, seconds * Second));
        ClusterStatus status = _cluster.Take();
        Assert.Equal((tolerated, 1 - tolerated), (status.FaultsTolerated, status.Health));
        Assert.False(Watch().HasCaughtUp);
        Assert.StartsWith(fails ? "replica 3: has failed to save" : "replica 3: has not saved", _watch.Text,
            StringComparison.Ordinal);
    }

    [Fact]
    public void Scrubbing_passes_only_if_every_replica_vouches_for_it()
    {
        Assert.Equal(("ok", "each replica has checked all its pages within the last 10 days"), Check(Figures.Healthy));
        Assert.Contains("replica 3 last completed a scrubbing pass 3 days ago; the current one is at 40 %",
            StatusText.Notes(_cluster.Take()));
        Assert.Equal(("unknown", "scrubbing is off on replica 3"),
            Check(Figures.Healthy.With(Figure.ScrubPeriodMicros, null)));
        ReplicaFigures first =
            Figures.Healthy.With(Figure.LastScrubBeganAgoMicros, null).With(Figure.LastScrubEndedAgoMicros, null);
        Assert.Equal(("unknown", "no pass is complete yet on replica 3"), Check(first));
        Assert.Equal("warning", Check(first.With(Figure.ScrubBeganAgoMicros, 9 * Figures.Day)).Level);
        Assert.Equal(("warning", "the record of the scrubbing of replica 3 is in doubt"),
            Check(first.With(Figure.ScrubBeganAgoMicros, null)));
        Assert.Equal(("unknown", "not reported by replica 3"), Check(null));
        Assert.Equal(0, _cluster.Take().Health);
        // Scripts know three levels.
        Assert.Matches("\"name\":\"scrubbing\",\"level\":\"ok\",[^}]*\"unknown\":true",
            StatusJson.Write(_cluster.Take()));
        Assert.DoesNotContain("bfs_health_check{check=\"scrubbing\"}",
            ClusterMetrics.Write(new MonitoringSample(_cluster.Take())), StringComparison.Ordinal);

        (string Level, string Cause) Check(ReplicaFigures? figures)
        {
            Report(figures);
            HealthCheck check = ScrubCheck.Of(_cluster.Take());
            return (check.LevelName, check.Cause);
        }
    }

    [Fact]
    public void Waiting_counts_only_the_time_without_progress()
    {
        Fetch(100, Figures.Fetching(900, stalledMicros: Second));
        Assert.Equal((1, false), (Watch().Stalled.TotalHours, _watch.HasAdvanced));
        // It compares digests.
        Fetch(100, Figures.Fetching(900));
        Assert.Equal(0, Watch().Stalled.TotalHours);
        Assert.StartsWith("replica 3: 400 KiB of about", _watch.Text,
            StringComparison.Ordinal);
        // The figures do not arrive.
        Fetch(200, null);
        Assert.Equal([0, 1, 2], [Watch().Stalled.TotalHours, Watch().Stalled.TotalHours, Watch().Stalled.TotalHours]);
        Replay(900);
        Assert.Equal((0, false), (Watch().Stalled.TotalHours, _watch.HasCaughtUp));
        Replay(1000);
        Assert.True(Watch().HasCaughtUp);
    }

    [Fact]
    public void Claims_of_progress_do_not_extend_a_fixed_wait()
    {
        Fetch(100, Figures.Fetching(900));
        var watch = new CatchUpWatch([0, 1, 2, 3], TimeSpan.Zero, countsProgress: false);
        watch.Add(_cluster.Sample(), TimeSpan.FromHours(1));
        Assert.Equal((TimeSpan.FromHours(1), false), (watch.Stalled, watch.HasCaughtUp));
    }

    [Fact]
    public void A_busy_drive_is_no_progress_for_a_replica_that_is_down()
    {
        _cluster.Change = (i, claims) => i == 3 ? new Claims(null, null, null, null)
            : claims with { Answer = claims.Answer!.Value with { LastCommitted = 1000 + _now.Hours } };
        Assert.Equal([1, 2, 3], [Watch().Stalled.TotalHours, Watch().Stalled.TotalHours, Watch().Stalled.TotalHours]);
    }

    private CatchUpWatch Watch()
    {
        _now += TimeSpan.FromHours(1);
        _watch.Add(_cluster.Sample(), _now);
        return _watch;
    }

    private void Report(ReplicaFigures? figures) => AtThree(answer => answer, figures);

    private void Replay(long committed) =>
        AtThree(answer => answer with { LastCommitted = committed }, Figures.Healthy);

    private void Fetch(long pages, ReplicaFigures? figures) => AtThree(answer => answer with
    {
        Activity = ReplicaActivity.Fetching,
        LastCommitted = 0,
        TransferTarget = 896,
        TransferPages = pages,
    }, figures);

    private void AtThree(Func<MonitorAnswer, MonitorAnswer> change, ReplicaFigures? figures) => _cluster.Change =
        (i, claims) => i == 3 ? claims with { Answer = change(claims.Answer!.Value), Figures = figures } : claims;
}
