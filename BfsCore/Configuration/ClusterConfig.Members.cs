namespace BfsCore;

// The administrator changes a cluster's membership while it runs (docs/protocol.md, "Members").
public sealed partial record ClusterConfig
{
    /// <summary>The administrator's public key, 65 bytes; empty where the membership never changes.</summary>
    public ReadOnlyMemory<byte> Administrator { get; init; }

    /// <summary>The members as the cluster file names them, without later changes.</summary>
    internal ClusterConfig Founding => Before ?? this;

    private ClusterConfig? Before { get; init; }

    /// <summary>The changes that <see cref="Replicas"/> and <see cref="Clients"/> include.</summary>
    public IReadOnlyList<MemberChange> Changes { get; private init; } = [];

    /// <summary>Local to this machine; they never affect execution.</summary>
    private IReadOnlyList<ListenAddress> ListenAddresses { get; init; } = [];

    /// <summary>Before any change is applied; the addresses hold for successors too.</summary>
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

    /// <summary>The members after these changes, which come in the order of their numbers.</summary>
    public ClusterConfig After(IEnumerable<MemberChange> changes) =>
        changes.OrderBy(c => c.Number).Aggregate(this with
        {
            Replicas = Founding.Replicas,
            Clients = Founding.Clients,
            Changes = [],
            Before = Founding
        }, (config, change) => config.After(change));

    private ClusterConfig After(MemberChange change)
    {
        if (change.FirstProblem(this) is not null)
        {
            return this;
        }
        ReplicaInfo[] replicas = [.. Replicas];
        ClientInfo[] clients = [.. Clients];
        if (change.IsOfReplica)
        {
            replicas[change.Principal] =
                new ReplicaInfo(new ReplicaId(change.Principal), change.Host, change.Port, change.PublicKey)
                {
                    Listen = ListenAddressOf(change.Host, change.Port),
                };
        }
        else
        {
            ref ClientInfo client = ref clients[ClientIndex(new ClientId(change.Principal))];
            client = change.Revokes ? client with { IsRevoked = true }
                : new ClientInfo(client.Id, change.Name, change.PublicKey, change.RootSquash, change.AllowedUids)
                {
                    AllowedGids = change.AllowedGids,
                };
        }
        return this with { Replicas = replicas, Clients = clients, Changes = [.. Changes, change] };
    }
}
