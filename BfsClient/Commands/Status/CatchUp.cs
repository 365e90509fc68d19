using System.Diagnostics;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Waits for replicas to catch up, and shows their state transfers.</summary>
internal static class CatchUp
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan TransferPollInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>A start in a script does not wait long for machines that are down.</summary>
    private static readonly TimeSpan GlanceTimeout = TimeSpan.FromMilliseconds(300);

    /// <summary>How long a start at a terminal follows a replica that makes no progress.</summary>
    private static readonly TimeSpan FollowPatience = TimeSpan.FromSeconds(30);

    private static bool IsInteractive => !Console.IsOutputRedirected && !Console.IsInputRedirected;

    /// <param name="patience">How long they may take.</param>
    /// <param name="countsProgress">
    /// That time begins again whenever they advance. Only for this machine's replicas: a liar can claim it for ever.
    /// </param>
    /// <returns>Null once they have caught up, or else an error message.</returns>
    public static string? Await(ClusterConfig config, IReadOnlyList<int> replicas, TimeSpan patience,
        bool countsProgress)
    {
        var watch = new CatchUpWatch(replicas, Stopwatch.GetElapsedTime(0), countsProgress);
        StatusLine? line = null;
        try
        {
            while (true)
            {
                ClusterStatus sample = StatusSample.AskWithFiguresAsync(config, StatusSample.Timeout).GetAwaiter()
                    .GetResult();
                watch.Add(sample, Stopwatch.GetElapsedTime(0));
                if (watch.HasCaughtUp)
                {
                    return null;
                }
                if (watch.Stalled > patience)
                {
                    return Failure(config, replicas, patience, watch.HasAdvanced);
                }
                if (line is null && watch.IsTransferring)
                {
                    Output.Warn("waiting for a state transfer; Ctrl-C leaves it running");
                    line = new StatusLine(watch.Text);
                }
                line?.Text = watch.Text;
                Thread.Sleep(watch.IsTransferring ? TransferPollInterval : PollInterval);
            }
        }
        finally
        {
            line?.Dispose();
        }
    }

    /// <summary>
    /// After a start: a user at a terminal follows the replicas that must fetch state. A script goes on, since that may
    /// take days.
    /// </summary>
    /// <param name="wait">The option --wait, which overrides this; null if it was not given.</param>
    /// <exception cref="CommandException">With that option, they have stopped making progress.</exception>
    public static void AfterStart(ClusterConfig config, IReadOnlyList<ReplicaId> started, TimeSpan? wait)
    {
        int[] replicas = [.. started.Select(id => id.Value)];
        if (wait is { } patience && patience > TimeSpan.Zero)
        {
            if (Await(config, replicas, patience, countsProgress: true) is { } problem)
            {
                throw new CommandException($"{problem}; see bfs status");
            }
            SayCaughtUp(replicas);
            return;
        }
        if (wait is null && IsInteractive)
        {
            Follow(config, replicas);
            return;
        }
        ClusterStatus status = StatusSample.Ask(config, GlanceTimeout);
        if (Array.FindAll(replicas, id => MustFetch(status, id)) is [_, ..] behind)
        {
            Output.Say($"the state of {Findings.Replicas(behind)} is fetched in the background; follow with: "
                + "bfs status --wait 600");
        }
    }

    /// <summary>At a terminal, waits for those of these running replicas that must fetch state.</summary>
    public static void Follow(ClusterConfig config, int[] replicas)
    {
        if (!IsInteractive)
        {
            return;
        }
        ClusterStatus status = StatusSample.Ask(config, StatusSample.Timeout);
        // On a busy machine, a replica that has just started is slow to answer.
        int[] behind =
            Array.FindAll(replicas, id => MustFetch(status, id) || (status.Answers[id] is null && status.HasQuorum));
        if (behind.Length == 0)
        {
            return;
        }
        if (Await(config, behind, FollowPatience, countsProgress: true) is { } problem)
        {
            Output.Warn($"{problem}; see bfs status");
            return;
        }
        SayCaughtUp(behind);
    }

    /// <summary>Also if it is far behind: a transfer begins only some moments after the start.</summary>
    private static bool MustFetch(ClusterStatus status, int id) =>
        status.Answers[id] is MonitorAnswer answer
        && (answer.Activity == ReplicaActivity.Fetching || status.IsBehind(answer));

    private static void SayCaughtUp(int[] replicas) =>
        Output.Say($"{Findings.Replicas(replicas)} {(replicas.Length == 1 ? "has" : "have")} caught up");

    private static string Failure(ClusterConfig config, IReadOnlyList<int> replicas, TimeSpan patience, bool advanced)
    {
        string what = replicas is [var only] && config.N > 1 ? $"replica {only} has not caught up"
            : "not all replicas have caught up";
        return advanced ? $"{what}, and there was no progress for {patience.TotalSeconds} s"
            : $"{what} in {patience.TotalSeconds} s";
    }
}
