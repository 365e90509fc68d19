using BfsBench.Protocols.Casd;
using BfsBench.Protocols.MultiPaxos;
using BfsBench.Protocols.Paxos;
using BfsBench.Protocols.Register;
using BfsBench.Protocols.Zyzzyva;
using BfsCore;
using BfsCore.Engine;
using BfsCore.Engine.Core;
using BfsCore.Replication;
using BfsSim.Network;

namespace BfsBench.Protocols;

/// <summary>
/// A protocol of the comparison (docs/reference/comparison.md), in its smallest fault-tolerant configuration.
/// </summary>
/// <param name="Liars">The Byzantine replicas that it is designed for: the only figure that is not counted.</param>
internal sealed record Protocol(string Name, int Replicas, int Liars, Func<NodeContext, IServerEngine> NewReplica,
    Func<NodeContext, IClient> NewClient)
{
    public static IReadOnlyList<Protocol> All { get; } =
    [
        Product(SystemNames.NoRep, ClusterMode.NoRep, replicas: 1, liars: 0),
        Register("register-majority", QuorumSystem.Majority(3)),
        Register("register-weighted", QuorumSystem.Weighted([2, 1, 1, 1], toRead: 3, toWrite: 3)),
        Register("register-grid", QuorumSystem.Grid(3, 3)),
        // Each proposer has decrees of its own, so that they do not compete.
        new("Paxos", 3, 0, c => new Acceptor(c), c => new Paxos.Proposer(c, firstDecree: (long)c.Self << 40)),
        new("Multi-Paxos", 3, 0, c => new MultiPaxosReplica(c), c => new MultiPaxosClient(c)),
        Product(SystemNames.CrashOnly, ClusterMode.Bft, replicas: 3, liars: 0) with { Tolerates = FaultModel.Crashes },
        Casd("CASD-omission", FaultClass.Omission),
        Casd("CASD-timing", FaultClass.Timing),
        Casd("CASD-Byzantine", FaultClass.Byzantine),
        new("Zyzzyva", 4, 1, c => new ZyzzyvaReplica(c), c => new ZyzzyvaClient(c)),
        Product("BFT", ClusterMode.Bft, replicas: 4, liars: 1),
        Product("BFT-PK", ClusterMode.BftPk, replicas: 4, liars: 1),
    ];

    /// <summary>The mode of the product's engine; null for the protocols that exist only here.</summary>
    public ClusterMode? Mode { get; private init; }

    /// <summary>For the product's engine.</summary>
    public FaultModel Tolerates { get; private init; }

    public static Protocol Named(string name) => All.FirstOrDefault(protocol => protocol.Name == name)
        ?? throw new BenchException($"there is no protocol '{name}'") { ExitCode = 2 };

    public static Protocol Register(string name, QuorumSystem quorums) =>
        new(name, quorums.Replicas, 0, c => new RegisterReplica(c), c => new RegisterClient(c, quorums));

    private static Protocol Casd(string name, FaultClass faults) => new(name, 3,
        faults == FaultClass.Byzantine ? 1 : 0, c => new CasdReplica(c, faults), c => new CasdClient(c, faults));

    private static Protocol Product(string name, ClusterMode mode, int replicas, int liars) =>
        new(name, replicas, liars, NewEngine, c => new ProductClient(c)) { Mode = mode };

    /// <summary>For the simulator. Processes are those of <see cref="BenchCluster"/>, with their logs.</summary>
    private static IServerEngine NewEngine(NodeContext c) => c.Config.Mode == ClusterMode.NoRep
        ? new NoRepServer(c.Config, c.NewState(Replica.StateBytes(c.Config)), c.NewService(), c.Network, c.Entropy)
        : new Replica(new ReplicaId(c.Self), c.Config, c.NewState(Replica.StateBytes(c.Config)), c.NewService(),
            c.Network, c.Entropy, c.Keys, new SimStableStore(), new ForgetfulVoteLog());
}
