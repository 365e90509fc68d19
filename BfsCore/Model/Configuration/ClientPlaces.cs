namespace BfsCore.Model.Configuration;

/// <summary>Who has which of the clients' places (docs/internals/membership.md, "Places").</summary>
internal static class ClientPlaces
{
    public const int MaxPlaces = 1024;

    /// <summary>The further places that one key may take for its mounts.</summary>
    public const int MaxSiblings = 7;

    /// <summary>
    /// A standing invitation, which admits several machines, has no place. It gets an id from this number on.
    /// </summary>
    public const int FirstStandingId = 100_000;

    public const int MaxStanding = 64;

    public static bool IsStandingId(int principal) =>
        principal is >= FirstStandingId and < FirstStandingId + MaxStanding;

    public static ClientInfo? Find(IReadOnlyList<ClientInfo> clients, int principal) =>
        principal >= Limits.FirstClientId && principal - Limits.FirstClientId < clients.Count
            ? clients[principal - Limits.FirstClientId] : null;

    /// <summary>The places that have the key of this one, itself included.</summary>
    public static IEnumerable<ClientInfo> WithKeyOf(IReadOnlyList<ClientInfo> clients, ClientInfo client) =>
        clients.Where(other => other.Exists && other.KeyOwner == client.KeyOwner);

    /// <summary>The state of a client's place after a change that concerns it.</summary>
    public static ClientInfo After(ClientInfo place, MemberChange change)
    {
        if (!change.Revokes)
        {
            return change.AdmitsClient ? ClientOf(change) : place;
        }
        // The chain knows nothing of a registered client but the generation that its revocation names.
        ClientInfo revoked = change.Generation > place.Generation ? ClientOf(change) : place;
        return revoked with { IsRevoked = true, LeftAt = change.Number };
    }

    /// <summary>The client that a change adds or invites.</summary>
    public static ClientInfo ClientOf(MemberChange change) => new(new ClientId(change.Principal), change.Name,
        change.PublicKey, change.RootSquash, change.AllowedUids)
    {
        AllowedGids = change.AllowedGids,
        Generation = change.Generation,
        Subdirectory = change.Subdirectory,
        SilenceSeconds = change.SilenceSeconds,
    };

    /// <summary>
    /// The places without a member: first those that never had one, then the others in the order in which they were
    /// vacated.
    /// </summary>
    public static IEnumerable<ClientInfo> Vacant(IReadOnlyList<ClientInfo> clients) =>
        clients.Where(place => !place.Exists).OrderBy(place => place.LeftAt);

    /// <summary>
    /// The places for a machine that registers, best first. Places of earlier registered or ephemeral clients come
    /// first, so that clients that come and go reuse few places. Administrators take places from the other end, so that
    /// their open proposals stay valid.
    /// </summary>
    public static IEnumerable<ClientInfo> ForJoining(ClusterConfig members)
    {
        HashSet<int> invited = [.. members.Invitations.Select(invitation => invitation.Principal)];
        return Vacant(members.Clients).Where(place => !invited.Contains(place.Id.Value))
            .OrderBy(place => (place.IsRegistered || place.SilenceSeconds > 0, !place.IsRevoked)).Reverse();
    }
}
