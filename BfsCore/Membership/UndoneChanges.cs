using System.Diagnostics;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership;

/// <summary>
/// Restores changes that this machine has stored but the replicas have lost, as after a power failure without disk
/// durability. A new change would name a predecessor that the replicas lack, so a command first submits the lost ones
/// again.
/// </summary>
internal static class UndoneChanges
{
    /// <summary>
    /// How long to resubmit one change. It also gives restarted replicas time to vouch for all that they have.
    /// </summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Follows the chain as <see cref="MembershipClient.RefreshAsync"/> does, and restores it.</summary>
    /// <returns>
    /// The members on which the next change must build, and the changes that cannot be restored. Those begin with one
    /// that has expired, or whose place another client has taken since. Their files stay until other changes replace
    /// them.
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
