using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Chooses the number of a new client or invitation, so that open proposals do not compete for one.</summary>
internal sealed class FreePlaces(ClusterDirectory directory, MemberChanges changes)
{
    public const string Advice = "revoke clients that are gone (bfs client list). For more places, found a new cluster "
        + "on this drive: see bfs cluster seal --help";

    /// <exception cref="CommandException">There is none.</exception>
    public ClientInfo ForClient() => Choose(changes.Members.FreeClientPlaces(changes.NowNanos), place => place.Id.Value)
        ?? throw new CommandException($"this cluster has no place for another client: {Advice}");

    /// <summary>For an invitation with several uses. It may displace one that has expired.</summary>
    public int ForStandingInvitation()
    {
        IEnumerable<int> free = Enumerable.Range(ClientPlaces.FirstStandingId, ClientPlaces.MaxStanding)
            .Except(changes.Members.Invitations.Where(i => !i.HasExpired(changes.NowNanos)).Select(i => i.Principal));
        return Choose(free, id => id) is > 0 and var chosen ? chosen : throw new CommandException(
            $"{ClientPlaces.MaxStanding} invitations with several uses are open: see bfs invitation list");
    }

    /// <summary>Administrators do not know each other's proposals, so each prefers every n-th number.</summary>
    private T? Choose<T>(IEnumerable<T> free, Func<T, int> numberOf)
    {
        Administrators all = changes.Members.Administrators;
        if (all.Threshold <= 1)
        {
            return free.FirstOrDefault();
        }
        HashSet<int> proposed = [.. OpenProposals.In(directory, changes.Members)
            .SelectMany(proposal => proposal.Changes).Select(change => change.Principal)];
        int own = all.IndexOf(PendingKeys.TryReadPublic(directory.AdministratorKey));
        return free.OrderBy(one => (proposed.Contains(numberOf(one)), numberOf(one) % all.Keys.Count != own))
            .FirstOrDefault();
    }
}
