using BfsCore.Model.Configuration;

namespace BfsCore;

// The administrators change a cluster while it runs (docs/internals/membership.md, "Members").
public sealed partial record ClusterConfig
{
    /// <summary>
    /// The public key of the only administrator, 65 bytes. Empty where there are several, and where the membership
    /// never changes.
    /// </summary>
    public ReadOnlyMemory<byte> Administrator
    {
        get => Administrators.Keys is [var only] ? only.PublicKey : default;
        init => Administrators = value.IsEmpty ? Administrators.None : Administrators.Single(value);
    }

    /// <summary>The changes that this configuration includes, in the order of their numbers.</summary>
    public IReadOnlyList<MemberChange> Changes { get; private init; } = [];

    internal Administrators Administrators { get; init; } = Administrators.None;

    /// <summary>False where the membership never changes.</summary>
    internal bool HasAdministrators => Administrators.Keys.Count > 0;

    /// <summary>The invitations that are neither used nor withdrawn. They may have expired.</summary>
    internal IReadOnlyList<MemberChange> Invitations { get; private init; } = [];

    /// <summary>
    /// The registry, as far as it is known here. <see cref="Clients"/> and <see cref="Invitations"/> reflect it.
    /// </summary>
    internal ClientRegistry Registry { get; private init; } = ClientRegistry.Empty;

    /// <summary>The members as the cluster file names them, without later changes.</summary>
    internal ClusterConfig Founding => Before ?? this;

    /// <summary>The size of the service's region. <see cref="ServiceStateBytes"/> remains the founding one.</summary>
    internal long SizeBytes => Math.Max(ServiceStateBytes, GrownBytes);

    internal long LastNumber => Changes is [.., var last] ? last.Number : 0;

    internal Digest LastDigest => Changes is [.., var last] ? last.Digest : default;

    /// <summary>Who may sign the next change.</summary>
    internal Authority Authority => new(Identity(), Administrators, Term,
        new Signers([.. Replicas.Select(r => new Administrator(r.Id.ToString(), r.PublicKey))], Quorum),
        OfChain?.Invitations ?? Invitations)
    {
        Bases = Bases,
    };

    /// <summary>
    /// The secret from which membership messages get their encryption key: the founding administrators' public keys.
    /// Every cluster file has them, and no hand-over changes them.
    /// </summary>
    internal byte[] EnvelopeSecret => [.. Founding.Administrators.Keys.SelectMany(a => a.PublicKey.ToArray())];

    private ClusterConfig? Before { get; init; }

    /// <summary>The clients and invitations according to the chain alone; null if the registry is empty.</summary>
    private (IReadOnlyList<ClientInfo> Clients, IReadOnlyList<MemberChange> Invitations)? OfChain { get; init; }

    private long GrownBytes { get; init; }

    /// <summary>As in <see cref="Authority"/>.</summary>
    private Digest Term { get; init; }

    private ProposalBases Bases { get; init; } = ProposalBases.Founding;

    /// <summary>Local to this machine; they never affect execution.</summary>
    private IReadOnlyList<ListenAddress> ListenAddresses { get; init; } = [];

    /// <summary>The configuration with these changes in place of its own. They may be given in any order.</summary>
    public ClusterConfig After(IEnumerable<MemberChange> changes)
    {
        bool isTuned = Changes.Any(change => change.Kind == ChangeKind.Settings);
        return ((isTuned ? TunableSettings.CopyFrom(this, Founding) : this) with
        {
            Replicas = Founding.Replicas,
            Clients = Founding.Clients,
            Administrators = Founding.Administrators,
            Term = default,
            Bases = ProposalBases.Founding,
            GrownBytes = 0,
            Invitations = [],
            OfChain = null,
            Changes = [],
            Before = Founding,
        }).Then(changes.OrderBy(c => c.Number));
    }

    /// <summary>The configuration after further changes, in order. Those that have a problem are skipped.</summary>
    internal ClusterConfig Then(IEnumerable<MemberChange> changes)
    {
        // The lists are filled in place, so that a long chain takes linear time.
        (ReplicaInfo[] replicas, ClientInfo[] clients) = ([.. Replicas], [.. OfChain?.Clients ?? Clients]);
        List<MemberChange> applied = [.. Changes];
        Authority authority = Authority;
        ClusterConfig config = this with { Replicas = replicas, Clients = clients, OfChain = null, Before = Founding };
        foreach (MemberChange change in changes)
        {
            if (ChangeRules.ProblemOfSigned(change, config) is not null)
            {
                continue;
            }
            if (change.Kind == ChangeKind.Settings)
            {
                config = TunableSettings.Apply(config, change.Settings);
            }
            else if (change.Kind == ChangeKind.Size)
            {
                config = config with { GrownBytes = change.SizeBytes };
            }
            else if (change.IsOfReplica || change.Kind == ChangeKind.Address)
            {
                replicas[change.Principal] = ReplicaAfter(replicas[change.Principal], change);
            }
            else if (ClientPlaces.Find(clients, change.Principal) is { } place)
            {
                clients[ClientIndex(place.Id)] = ClientPlaces.After(place, change);
            }
            authority = authority.After(change);
            applied.Add(change);
        }
        config = config with
        {
            Administrators = authority.Administrators,
            Term = authority.Term,
            Bases = authority.Bases,
            Invitations = authority.Invitations,
            Changes = applied,
        };
        return config.With(Registry);
    }

    /// <summary>The configuration with this registry instead of its own.</summary>
    internal ClusterConfig With(ClientRegistry registry)
    {
        if (registry == Registry && (registry.IsEmpty || OfChain is not null))
        {
            return this;
        }
        (IReadOnlyList<ClientInfo> clients, IReadOnlyList<MemberChange> invitations) =
            OfChain ?? (Clients, Invitations);
        ClusterConfig chain = this with
        {
            Registry = registry,
            Clients = clients,
            Invitations = invitations,
            OfChain = null,
            Before = Founding,
        };
        return registry.IsEmpty ? chain : chain with
        {
            Clients = registry.ClientsOf(chain),
            Invitations = registry.InvitationsOf(chain),
            OfChain = (clients, invitations),
        };
    }

    /// <summary>Why the service's region cannot grow to this size, or null.</summary>
    internal string? SizeProblem(long bytes)
    {
        if (bytes % 4096 != 0 || bytes > MaxServiceStateBytes)
        {
            return "a size is a multiple of 4096 bytes, and at most 64 TiB";
        }
        return bytes <= SizeBytes ? $"the size is {SizeBytes} bytes already, and can only grow" : null;
    }

    /// <summary>The change with this number, or null. There may be gaps.</summary>
    internal MemberChange? FindChange(long number)
    {
        int index = (int)Math.Clamp(number, 0, Changes.Count) - 1;
        while (index >= 0 && Changes[index].Number > number)
        {
            index--;
        }
        return index >= 0 && Changes[index].Number == number ? Changes[index] : null;
    }

    /// <summary>The invitation with this key, if it is neither used nor withdrawn.</summary>
    internal MemberChange? FindInvitation(ReadOnlySpan<byte> invitationKey) =>
        Find(Invitations, ChangeKind.Invitation, invitationKey);

    internal MemberChange? FindAcceptance(ReadOnlySpan<byte> invitationKey) =>
        Find(Changes, ChangeKind.Acceptance, invitationKey);

    /// <summary>Whether all machines that an invitation admits have joined.</summary>
    internal bool IsUsedUp(MemberChange invitation) => invitation.Uses == 0
        ? FindAcceptance(invitation.InvitationKey.Span) is not null : Registry.UsesOf(invitation) >= invitation.Uses;

    /// <summary>The vacant places that no valid invitation reserves, in the order of their use.</summary>
    internal IEnumerable<ClientInfo> FreeClientPlaces(long nowNanos)
    {
        HashSet<int> reserved = [.. Invitations.Where(i => !i.HasExpired(nowNanos)).Select(i => i.Principal)];
        return ClientPlaces.Vacant(Clients).Where(place => !reserved.Contains(place.Id.Value));
    }

    /// <summary>
    /// Sets this machine's listen addresses. Call it before any change is applied; the addresses also hold for
    /// replicas' successors.
    /// </summary>
    internal ClusterConfig ListeningAt(IReadOnlyList<ListenAddress> addresses)
    {
        ClusterConfig config = this with { ListenAddresses = addresses };
        return config with
        {
            Replicas = [.. Replicas.Select(r => r with { Listen = config.ListenAddressOf(r.Host, r.Port) })],
        };
    }

    internal System.Net.IPEndPoint? ListenAddressOf(string host, int port) =>
        ListenAddresses.FirstOrDefault(address => address.IsFor(host, port))?.Listen;

    private static MemberChange? Find(IReadOnlyList<MemberChange> changes, ChangeKind kind, ReadOnlySpan<byte> key)
    {
        foreach (MemberChange change in changes)
        {
            if (change.Kind == kind && change.InvitationKey.Span.SequenceEqual(key))
            {
                return change;
            }
        }
        return null;
    }

    private ReplicaInfo ReplicaAfter(ReplicaInfo replica, MemberChange change) =>
        new(replica.Id, change.Host, change.Port, change.IsOfReplica ? change.PublicKey : replica.PublicKey)
        {
            Listen = ListenAddressOf(change.Host, change.Port),
        };
}
