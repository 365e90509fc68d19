using BfsClient.Commands.Activity;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using static BfsTests.Health.ModelCluster;

namespace BfsTests.Health;

/// <summary>What the commands make of the replicas' fragments of 40 GiB of chunks, coded 2 of 4.</summary>
public sealed class RedundancyTests
{
    private const long Megabyte = 1 << 20;

    private readonly ModelCluster _cluster = new();
    private readonly CatchUpWatch _watch = new([0, 1, 2, 3], TimeSpan.Zero, countsProgress: true);
    private TimeSpan _now;

    private static ReplicaFigures Whole => Figures.Healthy.WithChunks();

    [Fact]
    public void A_repair_shows_its_amount_age_and_progress_in_text_json_and_metrics()
    {
        Report(Whole, Whole, Whole, Lacking(12 * Gigabyte, 240).With(Figure.RepairBytesPerSecond, 100_000_000));
        ClusterStatus status = _cluster.Take();
        const string repair =
            "replica 3 rebuilds fragments: 12 GiB of 40 GiB left (70 % done), 100.0 MB/s, 2 min to go";
        Assert.Equal($"12 GiB of 40 GiB of chunks have less than full redundancy, for 4 min; {repair}",
            RedundancyCheck.Of(status).Cause);
        Assert.Equal(1, status.Health);
        Assert.Contains(repair, ReplicaWork.Lines(status));
        Assert.Contains("large files are written coded: any 2 of the 4 replicas yield their data",
            StatusText.Notes(status));
        Assert.Contains("""
            "fragments":{"missingBytes":12884901888,"missingSeconds":240,"lostBytes":0,"repairedBytes":0,
            "bytesPerSecond":100000000,"secondsWithoutProgress":null,"damaged":0}}],"data":"coded",
            "chunks":{"bytes":42949672960,"dataFragments":2,"degradedBytes":12884901888,"degradedSeconds":240,
            "lostBytes":0,"faultsTolerated":1},
            """.ReplaceLineEndings(""), StatusJson.Write(status), StringComparison.Ordinal);
        Assert.Contains("bfs_replica_chunks_missing_seconds{replica=\"3\"} 240",
            ClusterMetrics.Write(new MonitoringSample(status)).Split('\n'));
    }

    [Fact]
    public void The_level_follows_how_many_replicas_lack_the_same_chunks()
    {
        Expect("ok", "each replica has its fragments of 40 GiB", Whole, Whole, Whole, Whole);
        Expect("ok", "each replica", Whole, Lacking(8 * Megabyte, 1), Lacking(Megabyte, 2), Lacking(Megabyte, 1));
        Expect("warning", "replica 3 rebuilds", Whole, Whole, Whole, Lacking(Megabyte, 10));
        Expect("unknown", "replica 3 are not known", Whole, Whole, Whole, Figures.Healthy.WithChunks(null));
        Expect("unknown", "replica 3 are not known", Whole, Whole, Whole, Lacking(0, 60));
        Expect("unknown", "replica 3 are not known", Whole, Whole, Whole, Figures.Healthy);
        Expect("warning", "40 GiB of 40 GiB of chunks have less", Whole, Whole, Whole, null);
        Expect("warning", "might lose data", Whole, Whole, Lacking(Gigabyte, 60), Lacking(Gigabyte, 60));
        Expect("critical", "would lose data", Whole, Whole, Lacking(30 * Gigabyte, 60), Lacking(11 * Gigabyte, 60));
        Expect("critical", "would lose data", Whole, Whole, Lacking(Megabyte, 60), null);
        Assert.Contains("the drive works, but data is lost or in danger", StatusText.Headline(_cluster.Take()),
            StringComparison.Ordinal);
    }

    [Fact]
    public void Lost_chunks_are_critical_once_two_replicas_report_them()
    {
        ReplicaFigures lost = Figures.Healthy.WithChunks(Megabyte, lostBytes: Megabyte);
        Expect("warning", "not confirmed", Whole, Whole, Whole, lost);
        Expect("critical", "too few replicas have fragments of 1 MiB", Whole, Whole, lost, lost);
        // To fsck a lost chunk is a missing fragment, for which it names no file.
        Assert.DoesNotContain("fsck", RedundancyCheck.Of(_cluster.Take()).Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void A_liar_neither_hides_a_repair_nor_raises_more_than_a_warning()
    {
        for (int seed = 0; seed < 200; seed++)
        {
            (var liar, bool repairs) = (new Liar(seed), seed % 2 == 0);
            _cluster.Change = (i, claims) => i == 3 ? liar.Distort(claims)
                : claims with { Figures = repairs && i == 0 ? Lacking(Gigabyte, 60) : Whole };
            ClusterStatus status = _cluster.Sample();
            HealthCheck check = RedundancyCheck.Of(status);
            Assert.True(repairs ? check.Cause.Contains("replica 0 rebuilds", StringComparison.Ordinal)
                : check.Level < HealthLevel.Critical, $"seed {seed}: {check}");
            Assert.Equal((40 * Gigabyte, 0), (status.Redundancy.Census.Bytes, status.Redundancy.Census.LostBytes));
            Assert.StartsWith("{", StatusJson.Write(status), StringComparison.Ordinal);
        }
    }

    [Fact]
    public void Waiting_ends_only_when_the_replicas_have_their_fragments()
    {
        Assert.False(CatchesUp(Figures.Healthy));
        Assert.False(CatchesUp(Figures.Healthy.WithChunks(null)));
        Assert.Equal("replica 3: checks its fragments", _watch.Text);
        Assert.False(CatchesUp(Lacking(Gigabyte, 5)));
        Assert.False(CatchesUp(Lacking(Megabyte, 6).With(Figure.ChunksRepairedBytes, Gigabyte)));
        Assert.StartsWith("replica 3: rebuilds fragments: 1 MiB of 40 GiB left", _watch.Text, StringComparison.Ordinal);
        Assert.Equal(TimeSpan.Zero, _watch.Stalled);
        Assert.True(CatchesUp(Figures.Healthy.WithChunks(Megabyte, lostBytes: Megabyte)));
    }

    [Fact]
    public void Waiting_covers_the_chunks_from_before_it_began_and_ends_under_load()
    {
        // What it has executed within the last second may lack fragments, although it reports none missing.
        Assert.False(CatchesUp(Lacking(0, 1)));
        Assert.False(CatchesUp(Lacking(Megabyte, 1)));
        Assert.True(CatchesUp(Lacking(Megabyte, 1)));
    }

    [Fact]
    public void Figures_that_time_out_neither_end_the_waiting_nor_pass_the_check()
    {
        ClusterStatus busy = _cluster.Sample() with
        {
            Config = _cluster.Config with { Data = DataLayout.Coded },
            Figures = new ReplicaFigures?[4],
        };
        _watch.Add(busy, TimeSpan.FromSeconds(1));
        Assert.False(_watch.HasCaughtUp);
        Assert.True(RedundancyCheck.Of(busy).IsUnknown);
    }

    private static ReplicaFigures Lacking(long bytes, long seconds) =>
        Figures.Healthy.WithChunks(bytes, seconds * Second);

    private bool CatchesUp(ReplicaFigures last)
    {
        Report(Whole, Whole, Whole, last);
        _watch.Add(_cluster.Sample(), _now += TimeSpan.FromSeconds(1));
        return _watch.HasCaughtUp;
    }

    private void Expect(string level, string cause, params ReplicaFigures?[] figures)
    {
        Report(figures);
        HealthCheck check = RedundancyCheck.Of(_cluster.Take());
        Assert.Contains(cause, check.Cause, StringComparison.Ordinal);
        Assert.Equal(level, check.LevelName);
    }

    /// <param name="figures">Null for a replica that is down.</param>
    private void Report(params ReplicaFigures?[] figures) => _cluster.Change =
        (i, claims) => figures[i] is null ? new Claims(null, null, null, null) : claims with { Figures = figures[i] };
}
