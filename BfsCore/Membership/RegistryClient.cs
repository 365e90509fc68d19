using System.Diagnostics;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership;

/// <summary>
/// Asks the replicas for a place, for a machine that joins or that needs a further place for another mount.
/// </summary>
internal static class RegistryClient
{
    private static readonly TimeSpan s_answerTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// Repeats a request until its place has reached the requested generation, even if another machine got it.
    /// </summary>
    /// <returns>The members at that point; null after a timeout, in which case the request may still execute.</returns>
    public static async Task<ClusterConfig?> SubmitAsync(ClusterConfig members, RegistrationRequest request,
        TimeSpan patience)
    {
        var exchange = new MemberExchange(members);
        var survey = new RegistrySurvey(exchange, members, s_answerTimeout);
        (int place, int generation) = request.Record;
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < patience;)
        {
            await exchange.SendAsync(request.Bytes).ConfigureAwait(false);
            await Task.Delay(s_pollInterval).ConfigureAwait(false);
            ClientRegistry registry = await survey.AskAsync(place, generation).ConfigureAwait(false);
            if (registry.Find(place) is { } record && record.Generation >= generation)
            {
                return members.With(members.Registry.With(record));
            }
        }
        return null;
    }
}
