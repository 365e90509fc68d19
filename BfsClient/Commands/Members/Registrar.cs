using System.Diagnostics;
using System.Security.Cryptography;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Gets this machine a place without an administrator.</summary>
internal sealed class Registrar(ClusterDirectory directory)
{
    /// <summary>Machines that join at the same time want the same place, so each loser widens its choice.</summary>
    private const int MaxChoices = 256;

    /// <summary>The replicas do not answer a refused request, so the members are read again after this.</summary>
    private static readonly TimeSpan s_attempt = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(20);

    /// <param name="isDone">Whether the members include what is wanted.</param>
    /// <param name="requestFor">Makes the request for a vacant place, or throws why there can be none.</param>
    /// <returns>The members that include it.</returns>
    /// <exception cref="CommandException">There is no place, or the replicas do not agree in time.</exception>
    public ClusterConfig Register(Predicate<ClusterConfig> isDone,
        Func<MemberChanges, ClientInfo?, RegistrationRequest> requestFor)
    {
        (int choices, RegistrationRequest? open, long since) = (1, null, Stopwatch.GetTimestamp());
        while (true)
        {
            var changes = new MemberChanges(directory);
            ClusterConfig members = changes.Members;
            if (isDone(members))
            {
                return members;
            }
            if (Stopwatch.GetElapsedTime(since) > s_timeout)
            {
                throw new CommandException($"the replicas have not agreed on it within {s_timeout.TotalSeconds:0} s; "
                    + "it may still happen. bfs status says whether enough of them work. Then run the command again");
            }
            // A request that may still execute keeps its place.
            ClientInfo[] vacant = open?.IsPossibleIn(members) == true
                ? [members.FindClient(new ClientId(open.Record.Principal))!]
                : [.. ClientPlaces.ForJoining(members).Take(choices)];
            RandomNumberGenerator.Shuffle(vacant.AsSpan());
            open = requestFor(changes, vacant.FirstOrDefault());
            if (Submit(members, open) is { } after)
            {
                if (isDone(after))
                {
                    return after;
                }
                (choices, open, since) = (Math.Min(4 * choices, MaxChoices), null, Stopwatch.GetTimestamp());
            }
        }
    }

    private static ClusterConfig? Submit(ClusterConfig members, RegistrationRequest request) =>
        Busy.While("waiting until the replicas agree",
            () => RegistryClient.SubmitAsync(members, request, s_attempt).GetAwaiter().GetResult());
}
