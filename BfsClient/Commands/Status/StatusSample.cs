using System.Diagnostics;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Relays;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Status;

/// <summary>Queries replicas and monitors for a <see cref="ClusterStatus"/>.</summary>
internal static class StatusSample
{
    public static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(1000);

    /// <summary>Long enough to measure a rate.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(300);

    private const int FirstPollMillis = 10;
    private const int MaxPollMillis = 160;

    private static TimeSpan Now => Stopwatch.GetElapsedTime(0);

    /// <summary>
    /// A status with all checks. It probes an idle drive, and takes seconds if that is stuck or a replica lags.
    /// </summary>
    /// <param name="earlier">The previous status when watching continuously; then it does not wait for a probe.</param>
    /// <param name="interval">Between the two samples that rates are computed from.</param>
    public static ClusterStatus Take(ClusterDirectory directory, ClusterConfig config, ClusterStatus? earlier,
        TimeSpan interval)
    {
        ClusterStatus first = TakeWithoutProbe(directory, config, earlier, interval), last = first;
        var watch = new ProgressWatch(first, earlier, Now);
        for (int millis = FirstPollMillis; !watch.IsDone; millis = Math.Min(2 * millis, MaxPollMillis))
        {
            last = Poll(first, watch, millis);
            watch.Add(last, Now);
        }
        ClusterStatus status = first.After(watch.Result, last);
        return status.Reachable == first.Reachable ? status : ExplainSilence(directory, status);
    }

    /// <summary>What the replicas say at once. It has no effect on them, and does not find a stuck drive.</summary>
    public static ClusterStatus TakeWithoutProbe(ClusterDirectory directory, ClusterConfig config,
        ClusterStatus? earlier, TimeSpan interval)
    {
        IReadOnlyList<MonitorAnswer?> before = earlier?.Answers
            ?? MonitorClient.AskAllAsync(config, Timeout).GetAwaiter().GetResult();
        Thread.Sleep(interval);
        IReadOnlyDictionary<int, MonitorLine> monitors = LocalMonitors.AskAll(directory, config, Timeout);
        Task<LinkReport[]?[]> links = Questions.Links.AskAllAsync(config, Timeout);
        Task<ClockReport?[]> clocks = ClockReport.AskAllAsync(config, Timeout);
        Task<MisbehaviorReport> misbehavior = MisbehaviorReport.AskAsync(directory, config, Timeout);
        Sample[] samples = Task.WhenAll(config.Replicas.Select(r => AskAsync(config, r))).GetAwaiter().GetResult();
        var status = new ClusterStatus(config, before, [.. samples.Select(s => s.Answer)])
        {
            ResponseTimes = [.. samples.Select(s => s.After)],
            Builds = [.. samples.Select(s => s.Build)],
            Reports = [.. samples.Select(s => s.Report)],
            Figures = [.. samples.Select(s => s.Figures)],
            Monitors = monitors,
            LocalAdministrator = SignatureRule.BesideReplica(directory, config),
            Mounts = LocalMount.All(directory, config),
            Unsent = ChangeFile.Owners(directory),
            Conflicts = ConflictList.Recent(directory, DateTimeOffset.UtcNow),
            Misbehavior = misbehavior.GetAwaiter().GetResult(),
            Links = links.GetAwaiter().GetResult(),
            Clocks = new ClockSkew(config, clocks.GetAwaiter().GetResult()),
        };
        return status.Reachable == config.N ? status : ExplainSilence(directory, status.Noting(status.Reports));
    }

    /// <summary>Only the replicas' answers, without rates or details.</summary>
    public static ClusterStatus Ask(ClusterConfig config, TimeSpan timeout)
    {
        MonitorAnswer?[] answers = MonitorClient.AskAllAsync(config, timeout).GetAwaiter().GetResult();
        return new ClusterStatus(config, answers, answers);
    }

    /// <summary>The replicas' answers and figures, without the other details.</summary>
    public static async Task<ClusterStatus> AskWithFiguresAsync(ClusterConfig config, TimeSpan timeout)
    {
        MonitorAnswer?[] answers = await MonitorClient.AskAllAsync(config, timeout).ConfigureAwait(false);
        return new ClusterStatus(config, answers, answers)
        {
            Figures = await AskFiguresAsync(config, answers).ConfigureAwait(false),
        };
    }

    /// <summary>Asks the replicas that have answered.</summary>
    public static Task<ReplicaFigures?[]> AskFiguresAsync(ClusterConfig config, MonitorAnswer?[] answers) =>
        Task.WhenAll(config.Replicas.Select(replica => answers[replica.Id.Value] is null
            ? Task.FromResult<ReplicaFigures?>(null) : Questions.Figures.AskAsync(config, replica, Timeout)));

    private readonly record struct Sample(MonitorAnswer? Answer, TimeSpan After, BuildReport? Build,
        HealthReport? Report, ReplicaFigures? Figures);

    private static async Task<Sample> AskAsync(ClusterConfig config, ReplicaInfo replica)
    {
        var watch = Stopwatch.StartNew();
        if (await MonitorClient.AskAsync(config, replica, Timeout).ConfigureAwait(false) is not { } answer)
        {
            return default;
        }
        TimeSpan after = watch.Elapsed;
        Task<BuildReport?> build = Questions.Build.AskAsync(config, replica, Timeout);
        Task<HealthReport?> report = Questions.Health.AskAsync(config, replica, Timeout);
        Task<ReplicaFigures?> figures = Questions.Figures.AskAsync(config, replica, Timeout);
        return new Sample(answer, after, await build.ConfigureAwait(false), await report.ConfigureAwait(false),
            await figures.ConfigureAwait(false));
    }

    /// <summary>Asks again those that have answered.</summary>
    private static ClusterStatus Poll(ClusterStatus first, ProgressWatch watch, int delayMillis)
    {
        ClusterConfig config = first.Config;
        Sample[] samples = Task.WhenAll(config.Replicas.Select(PollAsync)).GetAwaiter().GetResult();
        return new ClusterStatus(config, first.Answers, [.. samples.Select(s => s.Answer)])
        {
            Reports = [.. samples.Select(s => s.Report)],
            Figures = [.. samples.Select(s => s.Figures)],
        };

        async Task<Sample> PollAsync(ReplicaInfo replica)
        {
            if (first.Answers[replica.Id.Value] is null)
            {
                return default;
            }
            var query = new HealthQuery(watch.ProbeAt(replica.Id.Value));
            HealthReport? report =
                await Questions.Health.AskAsync(config, replica, Timeout, query).ConfigureAwait(false);
            await Task.Delay(delayMillis).ConfigureAwait(false);
            MonitorAnswer? answer = await MonitorClient.AskAsync(config, replica, Timeout).ConfigureAwait(false);
            ReplicaFigures? figures = answer is null ? null
                : await Questions.Figures.AskAsync(config, replica, Timeout).ConfigureAwait(false);
            return new Sample(answer, default, null, report, figures);
        }
    }

    /// <summary>A replica's silence is explained by a recovery that was in progress before or after it.</summary>
    private static ClusterStatus ExplainSilence(ClusterDirectory directory, ClusterStatus status)
    {
        ClusterConfig config = status.Config;
        Task<HealthReport?[]> reports = Task.WhenAll(config.Replicas.Where(r => status.Reports[r.Id.Value] is not null)
            .Select(r => Questions.Health.AskAsync(config, r, Timeout)));
        Dictionary<int, MonitorLine> monitors = LocalMonitors.AskAll(directory, config, Timeout).ToDictionary(
            now => now.Key,
            now => status.Monitors.GetValueOrDefault(now.Key) is { RecoveringSince: not null } then ? then : now.Value);
        return status.Noting(reports.GetAwaiter().GetResult()) with { Monitors = monitors };
    }
}
