using System.Text.Json.Nodes;
using BfsClient.Dashboard;

namespace BfsTests.Monitoring;

/// <summary>What the plots get.</summary>
public sealed class HistoryTests
{
    private readonly History _history = new();

    [Fact]
    public void Rates_and_latencies_cover_the_time_since_the_previous_sample()
    {
        Add(10);
        Add(15);
        Assert.Equal([null, 100], Values("Operations"));
        Assert.Equal([null, 10], Values("Calls"));
        Assert.Equal([25, 25], Values("Usage"));
        Assert.Equal([null, 2e6], Values("Traffic"));
        Assert.Equal(40e-6, Values("Latency")[1]!.Value, precision: 9);
        Assert.Equal(512e-6 * 1.99, Values("Request")[1]!.Value, precision: 9);
    }

    [Fact]
    public void A_missing_measurement_is_a_gap()
    {
        Add(10);
        Add(15, Samples.After(15).Without(0));
        Add(20, Samples.After(20).Without(0).Without(1).Without(2));
        Add(25);
        Add(30);
        // A suspend, then a restart of all replicas.
        Add(90);
        Add(95, Samples.After(1));
        Assert.Equal([null, 100, null, null, 100, null, null], Values("Operations"));
        Assert.Equal([4], Values("Request").Index().Where(v => v.Item is not null).Select(v => v.Index));
        Assert.Equal(2, Values("Health")[2]);
    }

    [Fact]
    public void A_liar_cannot_stretch_the_axes()
    {
        Add(10);
        Add(15, Samples.After(15).WithLiar(0, long.MaxValue));
        Add(20, Samples.After(20).WithLiar(0, long.MinValue));
        Add(25, Samples.After(25).WithLiar(0, long.MaxValue));
        Assert.Equal([null, 100, 100, 100], Values("Operations"));
        Assert.Equal([25, 25, 25, 25], Values("Usage"));
        Assert.InRange(Values("Request").Max()!.Value, 1, 17);
    }

    [Fact]
    public void An_hour_is_kept_and_a_clock_that_is_set_back_leaves_no_future()
    {
        MonitoringSample sample = Samples.After(1);
        for (int seconds = 0; seconds <= 4000; seconds += 5)
        {
            Add(seconds, sample);
        }
        Assert.Equal((720, At(405)), (_history.Points().Length, _history.Points()[0].Time));
        Add(412, sample);
        Assert.Equal([At(405), At(410), At(412)], _history.Points().Select(point => point.Time));
        Add(5000, sample);
        Assert.Single(Values("Health"));
    }

    private static DateTimeOffset At(int seconds) => DateTimeOffset.UnixEpoch.AddSeconds(seconds);

    private void Add(int seconds, MonitoringSample? sample = null) =>
        _history.Add(sample ?? Samples.After(seconds), At(seconds));

    /// <summary>Of the first series of the plot whose title starts so.</summary>
    private double?[] Values(string title) =>
    [
        .. JsonNode.Parse(HistoryPlots.Write(_history.Points(), _history.Points()[^1].Time))!["plots"]!.AsArray()
            .Single(plot => ((string)plot!["title"]!).StartsWith(title, StringComparison.Ordinal))!
            ["series"]![0]!["values"]!.AsArray().Select(value => (double?)value),
    ];
}
