using System.Collections.Immutable;

namespace BfsCore.Model.Configuration;

/// <summary>
/// What clients have done without an administrator (docs/internals/membership.md, "The registry"). It has one record
/// for each place and standing invitation, so it does not grow as the chain would. It is immutable.
/// </summary>
internal sealed class ClientRegistry
{
    private readonly ImmutableSortedDictionary<int, Registration> _records;

    private ClientRegistry(ImmutableSortedDictionary<int, Registration> records) => _records = records;

    public static ClientRegistry Empty { get; } = new(ImmutableSortedDictionary<int, Registration>.Empty);

    /// <summary>In the order of their principals.</summary>
    public IEnumerable<Registration> Records => _records.Values;

    public bool IsEmpty => _records.IsEmpty;

    /// <summary>Set by a survey that too few replicas have answered: records may be missing.</summary>
    public bool IsIncomplete { get; private init; }

    public static ClientRegistry Of(IEnumerable<Registration> records) =>
        records.Aggregate(Empty, (all, one) => all.With(one));

    public Registration? Find(int principal) => _records.GetValueOrDefault(principal);

    public ClientRegistry With(Registration record) => new(_records.SetItem(record.Principal, record));

    public ClientRegistry AsIncomplete() => new(_records) { IsIncomplete = true };

    public int UsesOf(MemberChange invitation) =>
        Find(invitation.Principal) is { } record && record.Invitation == invitation.Number ? record.Uses : 0;

    /// <summary>The chain's invitations, with the uses that are left. Those that are used up are omitted.</summary>
    public MemberChange[] InvitationsOf(ClusterConfig chain) => [.. chain.Invitations
        .Where(invitation => invitation.Uses == 0 || UsesOf(invitation) < invitation.Uses)
        .Select(invitation => invitation.Uses == 0 ? invitation
            : invitation with { Uses = invitation.Uses - UsesOf(invitation) })];

    /// <summary>Each place's latest holder, from the chain or from the registry. Tolerates arbitrary records.</summary>
    public ClientInfo[] ClientsOf(ClusterConfig chain)
    {
        ClientInfo[] clients = [.. chain.Clients];
        // Siblings come last, as they depend on their owners.
        foreach (Registration record in Records.OrderBy(record => record.Owner != 0))
        {
            if (ClientPlaces.Find(clients, record.Principal) is { } named && record.Generation >= named.Generation)
            {
                clients[record.Principal - Limits.FirstClientId] =
                    record.Owner == 0 ? HolderOf(record, named, chain) : SiblingOf(record, clients);
            }
        }
        return clients;
    }

    /// <param name="named">The place as the chain has it.</param>
    private static ClientInfo HolderOf(Registration record, ClientInfo named, ClusterConfig chain)
    {
        bool isSame = record.Generation == named.Generation;
        ClientInfo holder = named;
        if (chain.FindChange(record.Invitation) is { Kind: ChangeKind.Invitation } invitation)
        {
            holder = ClientPlaces.ClientOf(invitation) with
            {
                Id = named.Id,
                Name = FormattableString.Invariant($"{invitation.Name}-{record.Principal}"),
                PublicKey = record.PublicKey,
                Generation = record.Generation,
                Invitation = record.Invitation,
            };
        }
        else if (!isSame)
        {
            // This party lacks the change that the record refers to.
            return named;
        }
        if (isSame && named.IsRevoked)
        {
            return holder with { IsRevoked = true, LeftAt = named.LeftAt };
        }
        return record.HasLapsed ? holder with { IsRevoked = true, LeftAt = long.MaxValue } : holder;
    }

    /// <summary>
    /// A sibling is revoked with its owner. By now, another sibling may have taken the owner's place.
    /// </summary>
    private ClientInfo SiblingOf(Registration record, ClientInfo[] clients)
    {
        ClientInfo? owner = ClientPlaces.Find(clients, record.Owner);
        if (owner?.Generation != record.OwnerGeneration || owner.PublicKey.IsEmpty
            || Find(record.Owner)?.Generation > record.OwnerGeneration)
        {
            // The owner has left, and its place may have been reused.
            owner = new ClientInfo(default, "", default, RootSquash: true, []) { IsRevoked = true, LeftAt = 1 };
        }
        return owner with
        {
            Id = new ClientId(record.Principal),
            PublicKey = record.PublicKey,
            Generation = record.Generation,
            Owner = new ClientId(record.Owner),
        };
    }
}
