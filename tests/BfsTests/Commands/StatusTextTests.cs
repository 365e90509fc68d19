using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Net.Calls;
using Spectre.Console;

namespace BfsTests.Commands;

/// <summary>The table of "bfs status".</summary>
public sealed class StatusTextTests
{
    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "storage-1.example.org", 7000 + i, default))],
        Clients = [],
    };

    [Theory]
    [InlineData(160, "address", "")]
    [InlineData(90, "stable", "address")]
    [InlineData(60, "executed", "stable")]
    public void A_narrow_terminal_loses_the_least_important_columns(int width, string shown, string leftOut)
    {
        var answer = new MonitorAnswer
        {
            Pid = 1234567,
            View = 12,
            LastExecuted = 123456789,
            StableCheckpoint = 123456768,
        };
        MonitorAnswer?[] answers = [answer, null, answer, answer];
        using var text = new StringWriter();
        IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Ansi = AnsiSupport.No,
            Out = new AnsiConsoleOutput(text),
        });
        console.Profile.Width = width;
        console.Write(StatusText.Table(new ClusterStatus(s_config, answers, answers), width));
        string[] lines = text.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries);
        // A line for each replica, the head, and three of the border: nothing is folded.
        Assert.Equal(4 + 4, lines.Length);
        Assert.All(lines, line => Assert.InRange(line.Length, 1, width));
        Assert.Contains(shown, lines[1], StringComparison.Ordinal);
        Assert.True(leftOut.Length == 0 || !lines[1].Contains(leftOut, StringComparison.Ordinal));
    }
}
