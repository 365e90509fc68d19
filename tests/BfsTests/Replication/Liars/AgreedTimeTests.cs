namespace BfsTests.Replication.Liars;

/// <summary>
/// Locks and delegations expire by agreed time (§5.4). A primary's clock may be off by as much as a correct one's; that
/// must not make agreed time run faster than real time, apart from slowly catching up.
/// </summary>
public sealed class AgreedTimeTests : IDisposable
{
    private const long Second = 1_000_000_000;

    /// <summary>The allowed message delay, plus a margin.</summary>
    private const double LeewaySeconds = 1.5, CatchingUp = 1.25;

    private static readonly byte[] Add = [(byte)'a', 0, 0];

    private readonly InMemoryCluster _cluster = new InMemoryCluster().Start();

    public void Dispose() => _cluster.Dispose();

    /// <summary>The agreed time of one operation, nanoseconds.</summary>
    private long Ask()
    {
        long tag = _cluster.Results[0].NextTag;
        _ = _cluster.Invoke(Add);
        for (int i = 0; i < 1_000 && !_cluster.Results[0].Completed.ContainsKey(tag); i++)
        {
            _cluster.Pass(10_000);
        }
        return BitConverter.ToInt64(_cluster.Results[0].Completed[tag], 8);
    }

    /// <summary>By how much agreed time is behind right clocks.</summary>
    private double SecondsBehind() => (double)(_cluster.Now.WallNanos - Ask()) / Second;

    /// <summary>Triggers an event; for a while afterwards, agreed time must not run faster than virtual time.</summary>
    private void Watch(int millis, Action something)
    {
        long agreed = Ask();
        long start = _cluster.NowMicros;
        something();
        while (_cluster.NowMicros < start + (millis * 1000L))
        {
            _cluster.Pass(20_000);
            double agreedSince = (double)(Ask() - agreed) / Second, since = (_cluster.NowMicros - start) / 1e6;
            Assert.True(agreedSince <= (since * CatchingUp) + LeewaySeconds,
                $"{agreedSince:F2} s of agreed time in {since:F2} s");
        }
    }

    [Theory]
    [InlineData(9)]
    [InlineData(3)]
    public void A_primary_whose_clock_jumps_ahead_makes_no_time_pass(int seconds)
    {
        _ = Ask();
        _cluster.Pass(1_000_000);
        _ = Ask();
        Watch(3_000, () => _cluster.AheadNanos[0] = seconds * Second);
    }

    /// <summary>
    /// Lagging time may catch up, but not at once: a deadline set while time stood still would expire immediately.
    /// </summary>
    [Fact]
    public void A_primary_whose_clock_stood_still_before_makes_no_time_pass()
    {
        _ = Ask();
        for (int i = 0; i < 400; i++)
        {
            _cluster.Pass(20_000);
            _cluster.AheadNanos[0] -= 20_000_000;
            _ = Ask();
        }
        Watch(1_000, () => _cluster.AheadNanos[0] = 0);
    }

    /// <summary>
    /// The next primary's clock is right: no backup rejects it for that, and agreed time eventually recovers.
    /// </summary>
    [Fact]
    public void After_a_primary_that_was_behind_time_becomes_right_again()
    {
        _cluster.AheadNanos[0] = -5 * Second;
        for (int i = 0; i < 50; i++)
        {
            _cluster.Pass(20_000);
            _ = Ask();
        }
        Assert.InRange(SecondsBehind(), 4.9, 5.5);
        Watch(2_000, () => _cluster.Replicas.ForEach(r => r.LeaveView()));
        for (int i = 0; i < 800; i++)
        {
            _cluster.Pass(100_000);
            _ = Ask();
        }
        Assert.InRange(SecondsBehind(), -1, 1);
        Assert.All(_cluster.Replicas, r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
    }
}
