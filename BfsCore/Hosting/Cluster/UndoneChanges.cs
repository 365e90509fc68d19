using System.Diagnostics;

namespace BfsCore.Hosting;

/// <summary>
/// Deals with changes that this machine has stored and the replicas have lost, as a power failure may cause without
/// disk durability. No later change would follow the replicas' last one, so a command first submits these again.
/// </summary>
internal static class UndoneChanges
{
    /// <summary>Also the time for replicas that have just restarted to vouch for all that they have.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Follows the chain as <see cref="MembershipClient.RefreshAsync"/> does, and restores it.</summary>
    /// <returns>
    /// The members that the next change must follow, and what cannot be restored: an expired acceptance, or a change
    /// of a place that another has taken since, and the changes after it. Their files stay until another change takes
    /// their place.
    /// </returns>
    /// <exception cref="MembershipException">Too few replicas answer.</exception>
    public static async Task<(ClusterConfig Members, MemberChange[] Lost)> RestoreAsync(ClusterDirectory directory,
        ClusterConfig config)
    {
        MemberSurvey survey = await MembershipClient.SurveyAsync(directory, config).ConfigureAwait(false);
        (long number, long since) = (0, 0);
        while (survey.FirstUndone is { } undone)
        {
            if (undone.Number > number)
            {
                (number, since) = (undone.Number, Stopwatch.GetTimestamp());
            }
            if (Stopwatch.GetElapsedTime(since) > Timeout)
            {
                break;
            }
            await survey.SendAsync(undone).ConfigureAwait(false);
            await Task.Delay(PollInterval).ConfigureAwait(false);
            await survey.AskAsync().ConfigureAwait(false);
        }
        ClusterConfig members = survey.Members;
        if (survey.FirstUndone is not { } lost || !survey.IsNext(lost))
        {
            return (members, []);
        }
        ClusterConfig before = members.After(members.Changes.Where(c => c.Number < lost.Number));
        return ChangeRules.ProblemOfSigned(lost, before) is not null
            || lost.IsTooLateAt((await ClusterClock.AskAsync(members).ConfigureAwait(false)).NowNanos)
            ? (before, [.. members.Changes.Where(c => c.Number >= lost.Number)]) : (members, []);
    }
}
