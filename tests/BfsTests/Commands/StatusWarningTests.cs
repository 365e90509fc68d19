using System.Text.Json;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;
using Spectre.Console;

namespace BfsTests.Commands;

/// <summary>"bfs status" names wrong clocks, refused recoveries and blank replicas.</summary>
public sealed class StatusWarningTests
{
    private const long Second = 1_000_000_000;
    private const long Now = 1_780_000_000 * Second;

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i => new ReplicaInfo(new ReplicaId(i), "", 7000 + i, default))],
        Clients = [],
    };

    private static readonly MonitorAnswer?[] s_active =
        [.. Enumerable.Range(0, 4).Select(i => new MonitorAnswer { Id = i, Activity = ReplicaActivity.Active })];

    [Theory]
    [InlineData(new[] { 0, 2, -2, 0 }, new[] { -9000, -9000, -9000, 9000 }, "no problem was found; unknown")]
    [InlineData(new[] { 0, 0, -60, 0 }, new[] { -60, -60, -60, -60 }, "clock of replica 2 is 60.0 s behind the other")]
    [InlineData(new[] { 7200, 7200, 7200, 7200 }, new[] { 0, 0, 0, 0 }, "this machine's clock is 2 h behind")]
    [InlineData(new[] { 0, 0, 0, 0 }, new[] { 7200, 7200, 0, 0 }, "the agreed time is 2 h ahead of")]
    public void Clocks_are_compared(int[] wallSeconds, int[] agreedSeconds, string expected)
    {
        ClusterStatus status = WithClocks(i => (Now + (wallSeconds[i] * Second), Now + (agreedSeconds[i] * Second)));
        Assert.Contains(expected, StatusText.Summary(status).RemoveMarkup(), StringComparison.Ordinal);
        Assert.Equal(expected == "no problem was found; unknown" ? 0 : 1, status.Health);
        int skew = wallSeconds.Max() - wallSeconds.Min();
        JsonElement json = JsonElement.Parse(StatusJson.Write(status));
        Assert.Equal(skew, json.GetProperty("clocks").GetProperty("skewSeconds").GetDouble());
        Assert.Equal(wallSeconds[2], json.GetProperty("replicas")[2].GetProperty("clockOffsetSeconds").GetDouble());
    }

    [Theory]
    [InlineData(long.MinValue, long.MaxValue)]
    [InlineData(long.MaxValue, long.MinValue)]
    public void A_liar_draws_attention_to_itself_alone(long wall, long agreed) => Assert.StartsWith(
        "the clock of replica 1 ",
        Assert.Single(WithClocks(i => i == 1 ? (wall, agreed) : (Now, Now)).Clocks.Warnings()).Cause,
        StringComparison.Ordinal);

    [Fact]
    public void A_slow_answer_is_no_skew() =>
        Assert.Equal(0, Exchange((Now + (20 * Second), 0), Now + (30 * Second))!.Value.OffsetSeconds);

    [Fact]
    public void A_refused_recovery_needs_attention()
    {
        var status = new ClusterStatus(s_config, s_active, s_active)
        {
            Monitors = new Dictionary<int, MonitorLine> { [2] = new() { Refusal = "clients[1] is wrong" } },
        };
        Assert.Equal(1, status.Health);
        Assert.Contains("the drive works; replica 2 is not being recovered: clients[1] is wrong",
            StatusText.Summary(status).RemoveMarkup(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true, "are blank")]
    [InlineData(false, "starting a new drive")]
    public void Blank_replicas_are_a_problem_only_beside_a_history(bool oneHasHistory, string expected)
    {
        MonitorAnswer?[] answers = [.. s_active.Select(answer => answer!.Value with
        {
            Activity = ReplicaActivity.Silent,
            IsBlank = true,
            HasNoHistory = !(oneHasHistory && answer.Value.Id == 3),
        })];
        Assert.Contains(expected, StatusText.Summary(new ClusterStatus(s_config, answers, answers)),
            StringComparison.Ordinal);
    }

    private static ClusterStatus WithClocks(Func<int, (long Wall, long Agreed)> clocks) =>
        new(s_config, s_active, s_active)
        {
            Clocks = new ClockSkew(s_config,
                [.. s_config.Replicas.Select(r => Exchange(clocks(r.Id.Value), Now))]),
        };

    private static ClockReport? Exchange((long Wall, long Agreed) clocks, long answeredNanos) =>
        new ClockReading(clocks.Wall, clocks.Agreed).Compare(Now, answeredNanos);
}
