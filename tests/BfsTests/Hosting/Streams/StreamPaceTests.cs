using BfsCore.Net.Channels;
using BfsCore.Net.Streams;

namespace BfsTests.Hosting;

/// <summary>Which links a stream is used on.</summary>
public sealed class StreamPaceTests
{
    private const int MessageBytes = 60 << 10;

    [Theory]
    [InlineData(125_000, 1_000)]
    [InlineData(600_000, 20_000)]
    [InlineData(700_000, 200)]
    public void A_slow_link_is_given_up_within_two_seconds_and_never_carries_bulk(long bytesPerSecond, long roundTrip)
    {
        var pace = new StreamPace(500_000) { RoundTripMicros = roundTrip };

        Assert.InRange(GivenUpAt(pace, bytesPerSecond, sendsEveryMicros: 0), 500_000, 2_000_000);
        Assert.False(pace.IsProven);
        Assert.InRange(pace.WindowBytes, 0, 600_000);
    }

    [Theory]
    [InlineData(5_000_000, 200, 0, true)]
    [InlineData(100_000_000, 200_000, 0, true)]
    [InlineData(100_000_000, 200_000, 300_000, false)]
    public void A_fast_link_is_kept_however_long_it_is(long bytesPerSecond, long roundTrip, long every, bool isProven)
    {
        var pace = new StreamPace(500_000) { RoundTripMicros = roundTrip };

        Assert.Equal(-1, GivenUpAt(pace, bytesPerSecond, every));
        Assert.Equal(isProven, pace.IsProven);
    }

    [Theory]
    [InlineData(4)]
    [InlineData(7)]
    public void Streams_that_share_100_megabits_are_kept_but_carry_no_bulk_requests(int replicas)
    {
        var pace = new StreamPace(500_000) { RoundTripMicros = 200 };

        Assert.Equal(-1, GivenUpAt(pace, 11_700_000 / replicas, sendsEveryMicros: 0));
        Assert.False(pace.IsProven);
    }

    [Fact]
    public void A_link_that_was_fast_for_long_is_given_up_as_soon_when_it_stops()
    {
        var pace = new StreamPace(500_000);
        Assert.Equal(-1, GivenUpAt(pace, 1_000_000_000, sendsEveryMicros: 0));

        Assert.False(pace.IsTooSlow(MessageBytes, sentMicros: 1_000_000, nowMicros: 1_400_000));
        Assert.True(pace.IsTooSlow(MessageBytes, sentMicros: 1_000_000, nowMicros: 1_600_000));
    }

    [Theory]
    [InlineData(0, 0, 0, true)]
    [InlineData(300, 0, 0, true)]
    [InlineData(300, 1_000, 100, true)]
    [InlineData(20_000, 10, 0, false)]
    [InlineData(20_000, 3_000, 0, true)]
    [InlineData(20_000, 1_000_000, 10_000, false)]
    public void TCP_is_not_tried_where_loss_and_distance_would_slow_it(long roundTrip, long sent, long lost, bool suits)
    {
        var forecast = new LossForecast();
        forecast.Update(new LinkReport(sent, lost, roundTrip) { LeastRoundTripMicros = roundTrip });

        Assert.Equal(suits, forecast.SuitsTcp);
    }

    /// <summary>Sends 1 000 messages over a link of this rate; -1 if the stream is never too slow.</summary>
    private static long GivenUpAt(StreamPace pace, long bytesPerSecond, long sendsEveryMicros)
    {
        long arrival = 0;
        for (int i = 0; i < 1_000; i++)
        {
            long sent = i * sendsEveryMicros, now = arrival;
            arrival = Math.Max(arrival, sent + pace.RoundTripMicros) + (MessageBytes * 1_000_000L / bytesPerSecond);
            for (; now < arrival; now += 10_000)
            {
                if (pace.IsTooSlow(MessageBytes, sent, now))
                {
                    return now;
                }
            }
            pace.OnAcknowledged(MessageBytes, sent);
            pace.OnArrival(arrival);
        }
        return -1;
    }
}
