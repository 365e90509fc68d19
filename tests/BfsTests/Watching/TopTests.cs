using BfsClient.Commands.Activity;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Statistics;
using Spectre.Console;

namespace BfsTests.Watching;

/// <summary>A relay's counters, and what "bfs top" makes of them.</summary>
public sealed class TopTests
{
    [Fact]
    public void A_bucket_ends_at_most_a_quarter_above_its_durations_and_at_each_power_of_two()
    {
        for (long micros = 1; micros <= 1L << 32; micros += 1 + (micros / 37))
        {
            int bucket = Latencies.BucketOf(micros);
            Assert.InRange(Latencies.UpperBoundMicros(bucket), micros, micros + (micros / 4));
            Assert.True(bucket == 0 || Latencies.UpperBoundMicros(bucket - 1) < micros);
        }
        Assert.All(Enumerable.Range(0, 33),
            power => Assert.Equal(1L << power, Latencies.UpperBoundMicros(Latencies.BucketOf(1L << power))));
        Assert.Equal((0, Latencies.Buckets - 1), (Latencies.BucketOf(-5), Latencies.BucketOf(long.MaxValue)));
    }

    [Fact]
    public void Counting_allocates_nothing()
    {
        var counters = new CallCounters();
        counters.Count(CallKind.Read, CallCounters.NowMicros, hasWaited: false, hasFailed: false, bytes: 1);
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < 1000; i++)
        {
            counters.Count(CallKind.Write, CallCounters.NowMicros - i, hasWaited: true, hasFailed: false, bytes: i);
        }
        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());
    }

    [Fact]
    public void A_sample_has_the_rates_and_percentiles_of_its_interval_alone()
    {
        const long Hour = 3_600_000_000, Minute = 60_000_000;
        var counters = new CallCounters();
        counters.Count(CallKind.Read, CallCounters.NowMicros - Hour, hasWaited: true, hasFailed: true, bytes: 0);
        counters.Count(CallKind.Sync, CallCounters.NowMicros, hasWaited: true, hasFailed: false, bytes: 0);
        RelaySnapshot before = Snapshots.Of(counters, 1_000_000);
        for (int i = 0; i < 100; i++)
        {
            counters.Count(CallKind.Read, CallCounters.NowMicros - (i < 10 ? 10 * Minute : Minute), hasWaited: i < 10,
                hasFailed: false, bytes: 4096);
            counters.Count(CallKind.Write, CallCounters.NowMicros, hasWaited: false, hasFailed: i < 4, bytes: 10);
        }

        var sample = TopSample.Between(before, Snapshots.Of(counters, 3_000_000), default);

        Assert.Equal((204_800, 500, 90),
            (sample.ReadBytesPerSecond, sample.WrittenBytesPerSecond, sample.CacheHitPercent!.Value));
        Assert.Equal((100, 2, 202),
            (sample.Total.CallsPerSecond, sample.Total.ErrorsPerSecond, sample.Total.TotalCalls));
        Assert.Equal(["read", "write", "sync"], sample.Operations.Select(operation => operation.Name));
        Assert.InRange(sample.Operations[0].MedianMicros!.Value, Minute, 2 * Minute);
        Assert.InRange(sample.Operations[0].P99Micros!.Value, 10 * Minute, 13 * Minute);
        Assert.Equal(sample.Operations[0].P99Micros, sample.Operations[0].MaxMicros);
        Assert.Null(sample.Operations[2].MedianMicros);
    }

    [Fact]
    public void Names_of_files_and_clients_stay_text()
    {
        RelaySnapshot snapshot = Snapshots.Of(new CallCounters(), 1) with
        {
            MountPoint = "/[red]a",
            WaitingCalls = 1,
            Waiting = [new WaitingCall("lock", 7, 1, 2_000_000, WaitCause.Lock, "[/]\u001b[2J\n")],
        };
        using var text = new StringWriter();
        AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, Out = new AnsiConsoleOutput(text) })
            .Write(TopText.Of(TopSample.Between(snapshot, snapshot, default)));

        Assert.StartsWith("/[red]a ", text.ToString(), StringComparison.Ordinal);
        Assert.Contains(@"lock of process 7 has waited 2.0 s: [/]\033[2J\012",
            text.ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("2", 2000)]
    [InlineData(" 0,5 s", 500)]
    [InlineData("0", null)]
    [InlineData("NaN", null)]
    [InlineData("often", null)]
    public void An_interval_is_seconds_within_bounds(string text, int? millis)
    {
        if (millis is null)
        {
            Assert.Equal(2, Assert.Throws<CommandException>(() => TopCommand.ParseInterval(text)).ExitCode);
        }
        else
        {
            Assert.Equal(millis.Value, TopCommand.ParseInterval(text).TotalMilliseconds);
        }
    }

    [Fact]
    public void Links_are_followed_up_to_the_drive_and_not_on_it()
    {
        string root = Directory.CreateTempSubdirectory("bfs-paths-").FullName, drive = root + "/drive";
        try
        {
            Directory.CreateDirectory(drive);
            File.CreateSymbolicLink(drive + "/out", "/etc");
            File.CreateSymbolicLink(root + "/link", "drive/sub");
            File.CreateSymbolicLink(root + "/loop", root + "/loop");
            string[] drives = [drive, drive + "/sub/inner"];

            Assert.Equal(drive + "/out/x", MountFinder.Resolve(root + "/link/.././out//x/", drives));
            Assert.Equal(root + "/loop", MountFinder.Resolve(root + "/loop", drives));
            Assert.Equal(drives[1],
                MountFinder.Containing(MountFinder.Resolve(root + "/link/inner/a", drives), drives));
            Assert.Null(MountFinder.Containing(drive + "2", drives));
        }
        finally
        {
            Directory.Delete(root, recursive: true);
        }
    }
}
