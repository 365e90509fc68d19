using BfsClient.Commands;
using BfsClient.Commands.Activity;
using BfsClient.Commands.Members;
using BfsClient.Commands.Settings;
using BfsClient.Commands.Snapshots;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsTests.Commands;

/// <summary>All options and settings read durations alike.</summary>
public sealed class DurationTests
{
    [Theory]
    [InlineData("90s", 90)]
    [InlineData("30m", 1_800)]
    [InlineData("0h30m15s", 1_815)]
    [InlineData("1 min 30 secs", 90)]
    [InlineData("0.5 H", 1_800)]
    [InlineData("0w20000ms", 20)]
    public void Every_option_reads_the_same_grammar(string text, int seconds)
    {
        DateTimeOffset before = DateTimeOffset.UtcNow;
        Assert.InRange(Expiry.After(text).AddSeconds(-seconds), before, DateTimeOffset.UtcNow.AddSeconds(1));
        Assert.Equal(seconds * 1_000_000_000L, ScheduleRules.ParseAge(text));
        Assert.Equal(seconds, TopCommand.ParseInterval(text).TotalSeconds);
        Assert.Equal((seconds, seconds), (Wait("status", "--wait", text), Wait("mount", "x", "--wait", text)));
        Assert.Equal($"{seconds}", Setting($"watchdogSeconds {text}"));
        Assert.Equal((seconds * 1000L, seconds * 1000L, seconds * 1000L), MountMillis(text));
    }

    [Fact]
    public void A_number_without_a_unit_keeps_its_options_unit()
    {
        Assert.Equal((20, 20), (Wait("status", "--wait", "20"), TopCommand.ParseInterval("20").TotalSeconds));
        Assert.Equal("2000", Setting("keyRefreshMillis 2000"));
        Assert.Equal("15000", Setting("keyRefreshMillis 15,000ms"));
        Assert.Equal((20_000L, 20_000L, 2_000L), MountMillis("20"));
    }

    [Theory]
    [InlineData("1h30m", 5_400)]
    [InlineData("1w", 604_800)]
    [InlineData("", null)]
    [InlineData("h", null)]
    [InlineData("1h30", null)]
    [InlineData("-1s", null)]
    [InlineData("1h 2 months", null)]
    [InlineData("9999999999999999999999999999999y", null)]
    public void Parts_add_up_and_each_needs_a_unit(string text, int? seconds) =>
        Assert.Equal(seconds, Duration.SecondsIn(text));

    private static double Wait(params string[] line) =>
        CommandTree.Parse(CommandTree.Create(), line).GetValue<TimeSpan>("--wait").TotalSeconds;

    private static string Setting(string typed)
    {
        (string name, string? text) =
            Assert.Single(SettingsInput.Split(new ClusterConfig { Replicas = [], Clients = [] }, [typed]));
        return SettingsInput.Parse(name, text).Value;
    }

    private static (long Attributes, long Entries, long Timeout) MountMillis(string text)
    {
        Assert.True(MountOptions.TryParse($"attr_timeout={text},entry_timeout={text},soft,timeo={text}",
            out MountOptions options, out string error), error);
        return (options.AttributeMillis, options.EntryMillis, options.SoftTimeoutMillis);
    }
}
