using System.Diagnostics;

namespace BfsCore.Hosting;

/// <summary>A change of the members did not come about; the message says why, and what to do.</summary>
public sealed class MembershipException : Exception
{
    public MembershipException() { }
    public MembershipException(string message) : base(message) { }
    public MembershipException(string message, Exception inner) : base(message, inner) { }

    /// <summary>The change was sent and not refused: the replicas may yet execute it.</summary>
    internal bool MayStillHappen { get; init; }
}

/// <summary>The administrator's way to the replicas: has them agree on a change of the members.</summary>
public static class MembershipClient
{
    private static readonly TimeSpan AnswerPatience = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan FollowPatience = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan AskAgain = TimeSpan.FromMilliseconds(100);

    /// <summary>Fetches the changes that this machine does not know yet, and keeps them.</summary>
    /// <returns>The cluster with all of them.</returns>
    /// <exception cref="MembershipException">Too few replicas answer.</exception>
    public static async Task<ClusterConfig> RefreshAsync(ClusterDirectory directory, ClusterConfig config)
    {
        var survey = new MemberSurvey(directory, config, AnswerPatience);
        await survey.FollowAsync().ConfigureAwait(false);
        return survey.Answered.Count >= config.WeakQuorum ? survey.Members : throw new MembershipException(
            $"only {survey.Answered.Count} replicas answer: bfs status says what is wrong");
    }

    /// <summary>As <see cref="RefreshAsync"/>, as far as the replicas that answer lead; never fails.</summary>
    internal static async Task<ClusterConfig> FollowAsync(ClusterDirectory directory, ClusterConfig config)
    {
        if (config.Administrator.IsEmpty || !config.CanRecover)
        {
            return config;
        }
        var survey = new MemberSurvey(directory, config, FollowPatience);
        await survey.FollowAsync().ConfigureAwait(false);
        return survey.Members;
    }

    /// <summary>
    /// Has a change made, and returns when 2f+1 replicas vouch that it is durable: every cold restart then includes a
    /// correct one that knows.
    /// </summary>
    /// <param name="config">As <see cref="RefreshAsync"/> returned it.</param>
    /// <param name="change">Signed.</param>
    /// <exception cref="MembershipException">It does not fit, another one came first, or the replicas do not
    /// agree in time.</exception>
    public static async Task MakeAsync(ClusterDirectory directory, ClusterConfig config, MemberChange change,
        TimeSpan patience)
    {
        if (change.FirstProblem(config) is { } problem)
        {
            throw new MembershipException(problem);
        }
        var first = new MemberSurvey(directory, config, AnswerPatience);
        await RequireSupportAsync(first).ConfigureAwait(false);
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            await first.SendAsync(change).ConfigureAwait(false);
            // Always the members before the change: a successor does not run yet.
            var survey = new MemberSurvey(directory, config, AnswerPatience);
            await survey.AskAsync().ConfigureAwait(false);
            MemberChange? made = survey.Members.Changes.FirstOrDefault(c => c.Number == change.Number);
            if (made is not null && made.Digest != change.Digest)
            {
                throw new MembershipException("somebody else changed the members at the same time: try again");
            }
            if (made is not null && survey.CountVouchers(change) >= config.Quorum)
            {
                return;
            }
            if (Stopwatch.GetElapsedTime(start) > patience)
            {
                throw new MembershipException($"the replicas have not agreed on it within {patience.TotalSeconds:0} s; "
                    + "it may still happen. bfs status says whether enough of them work")
                {
                    MayStillHappen = true,
                };
            }
            await Task.Delay(AskAgain).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// A replica that knows no changes of members would execute one as nothing at all, and diverge. A faulty replica
    /// can pretend to be such a one, so up to f of them are taken for faulty.
    /// </summary>
    private static async Task RequireSupportAsync(MemberSurvey survey)
    {
        Task<MonitorAnswer?[]> running = MonitorClient.AskAllAsync(survey.Members, AnswerPatience);
        await survey.AskAsync().ConfigureAwait(false);
        int[] old = [.. (await running.ConfigureAwait(false)).OfType<MonitorAnswer>().Select(a => (int)a.Id)
            .Where(id => !survey.Answered.Contains(new ReplicaId(id)))];
        if (old.Length > survey.Members.F)
        {
            throw new MembershipException($"replicas {string.Join(", ", old)} run an earlier version, which knows no "
                + "changes of members: bring them up to date first");
        }
    }
}
