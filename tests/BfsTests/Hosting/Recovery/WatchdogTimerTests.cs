using BfsCore;
using BfsCore.Supervisor;

namespace BfsTests.Hosting.Recovery;

/// <summary>Recoveries continue, one replica at a time, however the wall clock is set.</summary>
public sealed class WatchdogTimerTests
{
    private const int Period = 3600;

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i => new ReplicaInfo(new ReplicaId(i), "", 7000 + i, default))],
        Clients = [],
        WatchdogSeconds = Period,
    };

    [Theory]
    [InlineData(0)]
    [InlineData(-86_400 - 1234)]
    [InlineData(86_400 + 1234)]
    public async Task After_the_clock_is_set_each_replica_has_its_own_turn_within_a_period(int seconds)
    {
        for (int id = 0; id < 4; id++)
        {
            var time = new SkippingTime(delay => delay == 3 ? seconds : 0);
            Assert.True(await new WatchdogTimer(s_config, new ReplicaId(id), time).AwaitTurnAsync(default));
            Assert.InRange(time.Elapsed.TotalSeconds, 0, Period + 31);
            Assert.Equal((3 - id) * Period / 4, time.GetUtcNow().ToUnixTimeSeconds() % Period);
        }
    }

    [Theory]
    [InlineData(-60)]
    [InlineData(60)]
    public async Task A_clock_that_is_set_all_the_time_does_not_stop_recoveries(int seconds)
    {
        var time = new SkippingTime(_ => seconds);
        Assert.True(await new WatchdogTimer(s_config, new ReplicaId(0), time).AwaitTurnAsync(default));
        Assert.InRange(time.Elapsed.TotalSeconds, 0, (2 * Period) + 11);
    }

    /// <summary>Each delay completes at once.</summary>
    /// <param name="setBySeconds">How the wall clock is set during a delay, by the delay's number.</param>
    private sealed class SkippingTime(Func<int, int> setBySeconds) : TimeProvider
    {
        private DateTimeOffset _wall = new(2026, 5, 17, 11, 22, 33, TimeSpan.Zero);
        private int _delays;

        public TimeSpan Elapsed { get; private set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Elapsed.Ticks;

        public override DateTimeOffset GetUtcNow() => _wall;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Assert.InRange(++_delays, 1, 10_000);
            Elapsed += dueTime;
            _wall += dueTime + TimeSpan.FromSeconds(setBySeconds(_delays));
            callback(state);
            return System.CreateTimer(_ => { }, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }
    }
}
