using BfsCore;
using BfsCore.Host;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>The pace of scrubbing, and what it remembers across restarts.</summary>
public sealed class ScrubScheduleTests
{
    private const long TenTerabytes = 10L << 28;

    private static readonly DateTime s_now = new(2030, 1, 1, 0, 0, 0, DateTimeKind.Utc);

    private readonly ClusterConfig _settings = new() { Replicas = [], Clients = [] };
    private readonly SimulatedMachine _machine = new(seed: 1);

    [Fact]
    public void A_pass_fits_its_period_and_a_late_one_hurries()
    {
        ScrubPace pace = ScrubPace.Of(_settings, TenTerabytes, TimeSpan.Zero);
        long steps = TenTerabytes / 64 / pace.FamiliesPerStep;
        long millis = steps * pace.PauseMillis(pace.FamiliesPerStep, tookMillis: 0, isBusy: false);
        Assert.InRange(TimeSpan.FromMilliseconds(millis).TotalHours, _settings.ScrubHours / 2, _settings.ScrubHours);
        ScrubPace late = ScrubPace.Of(_settings, TenTerabytes, TimeSpan.FromHours(_settings.ScrubHours));
        Assert.True(late.PagesPerSecond > pace.PagesPerSecond);
    }

    [Theory]
    [InlineData(0, TenTerabytes)]
    [InlineData(800, 1000)]
    public void The_setting_is_the_least_rate_and_zero_turns_scrubbing_off(int rate, long pages) => Assert.Equal(rate,
        ScrubPace.Of(_settings with { ScrubPagesPerSecond = rate }, pages, TimeSpan.Zero).PagesPerSecond);

    [Fact]
    public void Scrubbing_leaves_most_of_a_slow_disk_to_clients()
    {
        ScrubPace pace = ScrubPace.Of(_settings, TenTerabytes, TimeSpan.Zero);
        Assert.Equal((0, 3000), (pace.PauseMillis(1, 1000, isBusy: false), pace.PauseMillis(1, 1000, isBusy: true)));
        Assert.Equal(1000, ScrubPace.FullSpeed.PauseMillis(1, 1000, isBusy: true));
    }

    [Fact]
    public void A_position_with_a_time_in_the_future_completes_no_pass()
    {
        var position = new ScrubPosition(5, 6, false, s_now.AddDays(1), s_now, s_now) { Slot = 7 };
        ScrubPosition read = WriteAndRead(position, damage: () => { });
        Assert.Equal(position.Doubted(), read);
        Assert.Null(read.Completed(s_now).LastCompleted);
        Assert.Equal(s_now, read.Completed(s_now).Completed(s_now).LastCompleted);
    }

    [Fact]
    public void A_damaged_position_begins_a_first_pass() => Assert.Equal(new(0, 0, false, s_now, null, null),
        WriteAndRead(new(5, 6, true, s_now, s_now, s_now), () => _machine.Files.Find(ScrubPosition.Name)!.Flip(0, 1)));

    private ScrubPosition WriteAndRead(ScrubPosition position, Action damage)
    {
        SimProcess process = _machine.Start();
        Assert.True(position.TryWrite(process, SimulatedMachine.Directory));
        damage();
        return ScrubPosition.Read(process, SimulatedMachine.Directory, s_now);
    }
}
