using System.Diagnostics;
using BfsCore.Hosting;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsCore.Membership;

/// <summary>The administrator's client: has the replicas agree on a membership change.</summary>
internal static class MembershipClient
{
    /// <summary>Rounds of queries before a command gives up on silent replicas. A busy machine may miss one.</summary>
    private const int Attempts = 3;

    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan FollowTimeout = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan ReserveTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Fetches and stores the changes that this machine does not know yet.</summary>
    /// <returns>The configuration with all changes applied.</returns>
    /// <exception cref="MembershipException">Too few replicas answer.</exception>
    public static async Task<ClusterConfig> RefreshAsync(ClusterDirectory directory, ClusterConfig config) =>
        (await SurveyAsync(directory, config).ConfigureAwait(false)).Members;

    /// <summary>The survey behind <see cref="RefreshAsync"/>.</summary>
    internal static async Task<MemberSurvey> SurveyAsync(ClusterDirectory directory, ClusterConfig config)
    {
        var survey = new MemberSurvey(directory, config, AnswerTimeout);
        for (int attempt = 0; attempt < Attempts && survey.Answered.Count < config.WeakQuorum; attempt++)
        {
            await survey.FollowAsync().ConfigureAwait(false);
        }
        return survey.Answered.Count >= config.WeakQuorum ? survey : throw new MembershipException(
            $"answers came from {survey.Answered.Count} of {config.N} replicas: bfs status says what is wrong");
    }

    /// <summary>Like <see cref="RefreshAsync"/>, but uses whichever replicas answer and never fails.</summary>
    internal static async Task<ClusterConfig> FollowAsync(ClusterDirectory directory, ClusterConfig config)
    {
        if (!config.HasAdministrators || !config.CanRecover)
        {
            return config;
        }
        var survey = new MemberSurvey(directory, config, FollowTimeout);
        await survey.FollowAsync().ConfigureAwait(false);
        return survey.Members;
    }

    /// <summary>
    /// Submits a change, and returns when a quorum vouches that it is durable. Every cold restart then includes a
    /// correct replica that knows it.
    /// </summary>
    /// <param name="config">As <see cref="RefreshAsync"/> returned it.</param>
    /// <param name="change">Signed.</param>
    /// <exception cref="MembershipException">
    /// The change is invalid, unauthorized or expired, another one came first, or the replicas did not agree in time.
    /// </exception>
    public static async Task MakeAsync(ClusterDirectory directory, ClusterConfig config, MemberChange change,
        TimeSpan patience)
    {
        ClusterClock clock = change.CanExpire ? await ClusterClock.AskAsync(config).ConfigureAwait(false) : default;
        if (change.RefusalIn(config, clock.NowNanos) is { } refusal)
        {
            throw MembershipException.For(refusal);
        }
        var exchange = new MemberExchange(config);
        ReplicaInfo? moving = MemberChain.Moved(config, config.Then([change])).FirstOrDefault();
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            await exchange.SendAsync(change.Bytes).ConfigureAwait(false);
            // Always ask the members before the change, because a successor is not running yet.
            var survey = new MemberSurvey(directory, config, AnswerTimeout);
            await survey.AskAsync(moving).ConfigureAwait(false);
            MemberChange? made = survey.Members.FindChange(change.Number);
            if (made is not null && made.Digest != change.Digest)
            {
                throw MembershipException.For(change.RefusalIn(survey.Members, clock.NowNanos)!);
            }
            if (made is not null && survey.CountVouchers(change) >= config.Quorum)
            {
                return;
            }
            if (made is null && change.Kind == ChangeKind.Acceptance
                && change.HasExpired(clock.NowNanos - (config.MaxClockSkewMillis * 1_000_000L)))
            {
                // An acceptance that was executed in time may not be durable yet, so it may still happen.
                throw new MembershipException("this invitation has expired before the replicas confirmed its use")
                {
                    Reason = RefusalReason.Expired,
                    MayStillHappen = true,
                };
            }
            if (made is null && change.Principal >= Limits.FirstClientId
                && Stopwatch.GetElapsedTime(start) > AnswerTimeout)
            {
                await RequireSameHolderAsync(directory, config, change).ConfigureAwait(false);
            }
            if (made is null && change.Kind == ChangeKind.Size && Stopwatch.GetElapsedTime(start) > ReserveTimeout)
            {
                await RequireRoomAsync(config).ConfigureAwait(false);
            }
            if (Stopwatch.GetElapsedTime(start) > patience)
            {
                throw new MembershipException($"the replicas have not agreed on it within {patience.TotalSeconds:0} s; "
                    + "it may still happen. bfs status says whether enough of them work")
                {
                    MayStillHappen = true,
                };
            }
            await Task.Delay(PollInterval).ConfigureAwait(false);
        }
    }

    /// <summary>Throws if a client has meanwhile registered in the place that the change concerns.</summary>
    private static async Task RequireSameHolderAsync(ClusterDirectory directory, ClusterConfig config,
        MemberChange change)
    {
        var survey = new MemberSurvey(directory, config, AnswerTimeout);
        await survey.FollowAsync().ConfigureAwait(false);
        // Ask for the chain again after the registry, whose records may already be those that followed this change.
        await survey.AskAsync().ConfigureAwait(false);
        if (survey.IsNext(change) && survey.Members.LastNumber < change.Number
            && ChangeRules.ProblemOfSigned(change, survey.Members) is { } problem)
        {
            throw MembershipException.For(new Refusal(RefusalReason.Invalid,
                $"nothing was changed: by now, {problem}. Run the command again if it is still needed"));
        }
    }

    /// <summary>Throws if so many replicas cannot grow that no quorum can reach the new size.</summary>
    private static async Task RequireRoomAsync(ClusterConfig config)
    {
        HealthReport?[] reports = await Questions.Health.AskAllAsync(config, AnswerTimeout).ConfigureAwait(false);
        int[] unable = [.. Enumerable.Range(0, config.N).Where(id => reports[id] is { CannotGrow: true })];
        if (unable.Length > config.N - config.Quorum)
        {
            throw new MembershipException($"the drive keeps its size: replicas {string.Join(", ", unable)} cannot hold "
                + $"the new one, and {config.Quorum} of the {config.N} must")
            {
                MayStillHappen = true,
            };
        }
    }
}
