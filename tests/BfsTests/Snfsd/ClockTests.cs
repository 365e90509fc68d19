using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>Timeouts go by elapsed time, dates by the clock, and change times always increase.</summary>
public sealed class ClockTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private const long Hour = 3600 * Second;
    private const long TickNanos = 8192;

    private readonly TestVolume _volume = new();

    public void Dispose() => _volume.Dispose();

    private long Clock => _volume.NextTime + _volume.ClockOffsetNanos;

    private FileAttributes Make(string name) => _volume.Create(FileHandle.Root, name).Attributes(1);

    private Errno Recall() => _volume.Call(FileOp.Recall, TestVolume.NoArguments).Status;

    [Fact]
    public void Each_file_keeps_the_date_of_its_change_through_steps_of_the_clock()
    {
        List<(FileHandle File, long Date)> made = [];
        long last = 0;
        foreach (long hours in (long[])[0, 2, 0, -5, -4, 0, 30, 31])
        {
            _volume.ClockOffsetNanos = hours * Hour;
            long date = Clock;
            FileAttributes file = Make($"f{made.Count}");
            Assert.Equal((date, date, true), (file.MtimeNanos, file.BtimeNanos, file.CtimeNanos > last));
            last = file.CtimeNanos;
            made.Add((file.Handle, date));
        }
        Assert.All(made, m => Assert.Equal(m.Date, _volume.GetAttr(m.File).Attributes().CtimeDateNanos));
        Assert.Equal(made[^1].Date, last);
    }

    [Fact]
    public void Dates_stay_right_after_more_steps_than_are_recorded()
    {
        for (int i = 0; i < 2 * ChangeClock.MaxPeriods; i++)
        {
            _volume.ClockOffsetNanos -= Hour;
            Assert.Equal(Clock, Make($"f{i}").CtimeDateNanos);
        }
    }

    [Fact]
    public void A_drive_that_an_earlier_version_dated_ahead_returns_to_the_clock()
    {
        (_volume.Version, _volume.ClockOffsetNanos) = (7, 2 * Hour);
        FileAttributes ahead = Make("ahead");
        _volume.ClockOffsetNanos = 0;
        Assert.Equal(ahead.MtimeNanos + 1, Make("still ahead").MtimeNanos);
        _volume.Version = 8;
        Assert.Equal(Clock, Make("right").MtimeNanos);
    }

    [Theory]
    [InlineData(-2)]
    [InlineData(2)]
    public void A_recall_takes_ten_seconds_however_the_clock_is_set(int hours)
    {
        Assert.Equal(Errno.Ok, _volume.Delegate().Status);
        _volume.Client = 1;
        Assert.Equal(Errno.EDELEGATED, Recall());
        _volume.ClockOffsetNanos = hours * Hour;
        for (int i = 1; i < 20; i++)
        {
            _volume.NextTime += Second / 2;
            Assert.Equal(Errno.EDELEGATED, Recall());
        }
        _volume.NextTime += Second / 2;
        Assert.Equal(Errno.Ok, Recall());
    }

    [Fact]
    public void A_mount_that_would_predict_wrong_dates_gets_no_delegation()
    {
        Make("before");
        _volume.ClockOffsetNanos = -Hour;
        Assert.Equal(Errno.EAGAIN, _volume.Delegate().Status);
        _volume.NextTime += 2 * Hour;
        Assert.Equal(Errno.Ok, _volume.Delegate().Status);
    }

    [Fact]
    public void No_generation_is_zero_or_given_twice_in_a_burst()
    {
        _volume.NextTime = ((1L << 32) - 50) * TickNanos;
        uint[] given = [.. Enumerable.Range(0, 100).Select(_ => NewGeneration(_volume, stepBackNanos: 0))];
        Assert.Equal(100, given.Where(generation => generation != 0).Distinct().Count());
    }

    /// <summary>Combined seed 286. Two volumes stand for the lost history and the new one.</summary>
    [Theory]
    [InlineData(9, 0, 0)]
    [InlineData(9, 0, 1)]
    [InlineData(9, 60, 0)]
    [InlineData(9, 60, 1)]
    [InlineData(150, 0, 1)]
    public void A_power_failure_while_the_clock_stands_still_repeats_no_generation(int stepSeconds, int idleSeconds,
        int keptFiles)
    {
        uint[] History(long stepBackNanos)
        {
            using var volume = new TestVolume();
            NewGeneration(volume, stepBackNanos: 0);
            volume.NextTime += idleSeconds * Second;
            for (int i = 0; i < keptFiles; i++)
            {
                NewGeneration(volume, stepSeconds * Second);
            }
            return [.. Enumerable.Range(0, 10).Select(i => NewGeneration(volume, stepBackNanos - (i * 1_000_000)))];
        }

        Assert.Empty(History((stepSeconds - 1) * Second).Intersect(History((stepSeconds - 2) * Second)));
    }

    [Fact]
    public void A_primary_that_proposes_back_and_forth_cannot_make_generations_wrap()
    {
        uint first = NewGeneration(_volume, stepBackNanos: 0);
        uint[] ahead = [.. Enumerable.Range(0, 100).Select(i => NewGeneration(_volume, i % 2 * 200 * Second) - first)];
        Assert.Equal(ahead.Distinct().Order(), ahead);
        Assert.InRange(ahead[^1] * TickNanos, 0, Hour + Second);
    }

    [Fact]
    public void Generations_of_version_8_count_on_while_the_clock_stands_still()
    {
        _volume.Version = 8;
        uint first = NewGeneration(_volume, stepBackNanos: 0);
        Assert.Equal(first + 1, NewGeneration(_volume, 8 * Second));
    }

    private static uint NewGeneration(TestVolume volume, long stepBackNanos)
    {
        volume.StepBackNanos = stepBackNanos;
        return volume.Create(FileHandle.Root, $"{volume.NextTime}").Attributes(1).Handle.Generation;
    }
}
