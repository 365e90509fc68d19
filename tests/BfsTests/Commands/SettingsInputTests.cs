using System.Text.Json.Nodes;
using BfsClient.Commands.Settings;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsTests.Chain;

namespace BfsTests.Commands;

/// <summary>What "bfs cluster set" accepts, refuses, and doubts.</summary>
public sealed class SettingsInputTests
{
    private static readonly ClusterConfig s_config = new() { Replicas = [], Clients = [] };

    [Theory]
    [InlineData("watchdogSeconds 600", "watchdogSeconds=600")]
    [InlineData(" \"watchdogSeconds\": 600,\n\"windowSize\": 2,", "watchdogSeconds=600 windowSize=2")]
    [InlineData("WATCHDOG-seconds = 1.5 h key_refresh_millis=5s", "watchdogSeconds=5400 keyRefreshMillis=5000")]
    [InlineData("keyRefreshMillis 15,000", "keyRefreshMillis=15000")]
    [InlineData("scrubPagesPerSecond Off", "scrubPagesPerSecond=0")]
    [InlineData("scrubHours 2w transferMegabytesPerSecond=50", "scrubHours=336 transferMegabytesPerSecond=50")]
    public void Settings_are_read_as_typed_or_pasted(string typed, string read) =>
        Assert.Equal(read, string.Join(' ', Parse(typed).Select(setting => $"{setting.Name}={setting.Value}")));

    [Theory]
    [InlineData("watchdog 60", "these change online: watchdogSeconds")]
    [InlineData("watchdogSeconds 5", "it takes 0, or 10 to")]
    [InlineData("watchdogSeconds -60", "is no value")]
    [InlineData("watchdogSeconds 10500ms", "is no value")]
    [InlineData("watchdogSeconds 999999999999d", "is no value")]
    [InlineData("keyRefreshMillis 1.500", "is no value")]
    [InlineData("maxClockSkewMillis off", "is no value")]
    [InlineData("windowSize 2s", "is no value")]
    [InlineData("windowSize 2 watchdogSeconds", "needs a value")]
    [InlineData("serviceStateBytes 1T", "is fixed: the size of a state cannot change")]
    [InlineData("durability memory", "edit cluster.json on every machine")]
    public void Mistakes_are_explained(string typed, string message) =>
        Assert.Contains(message, Assert.Throws<CommandException>(() => Parse(typed)).Message, StringComparison.Ordinal);

    [Fact]
    public void Limits_that_the_clocks_or_links_would_exceed_are_risks()
    {
        ClusterConfig tight = s_config with { MaxClockSkewMillis = 1_000, ViewChangeTimeoutMillis = 200 };
        ClockReport?[] clocks = [new ClockReport(0, 0), new ClockReport(0.8, 0), null];
        LinkReport[]?[] links = [[new LinkReport(1, 0, RoundTripMicros: 90_000)], null];
        Assert.Contains("800 ms apart", SettingRisks.OfClocks(tight, clocks), StringComparison.Ordinal);
        Assert.Contains("at least 360", SettingRisks.OfLinks(tight, links), StringComparison.Ordinal);
        Assert.Null(SettingRisks.OfClocks(s_config, clocks) ?? SettingRisks.OfLinks(s_config, links));
    }

    [Fact]
    public void The_list_shows_the_signatures_and_the_size_in_force()
    {
        ClusterConfig founded = TestChain.Found(TestChain.Board(2, TestChain.Ann, TestChain.Bob));
        ClusterConfig changed = founded
            .Make(ChangeOf.Administrators(TestChain.Board(1, TestChain.Ann)), TestChain.Ann, TestChain.Bob)
            .Make(ChangeOf.Size(2 * founded.SizeBytes), TestChain.Ann);
        long Shown(string name) =>
            (long)JsonNode.Parse(new SettingsTable(changed, [], name).ToJson())!["settings"]![0]!["value"]!;

        Assert.Equal((1, 2 * founded.SizeBytes), (Shown("signatures"), Shown("serviceStateBytes")));
    }

    private static Setting[] Parse(string typed) =>
        [.. SettingsInput.Split(s_config, typed.Split(' ')).Select(pair => SettingsInput.Parse(pair.Name, pair.Text))];
}
