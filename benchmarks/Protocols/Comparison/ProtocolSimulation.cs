using BfsCore;
using BfsCore.Replication;
using BfsSim;
using BfsSim.Checkers;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsBench.Protocols;

/// <summary>The clients, the network and the clocks of a simulation.</summary>
internal sealed record Conditions
{
    public int Clients { get; init; } = 1;

    /// <summary>The shortest time that a message takes.</summary>
    public int DelayMicros { get; init; } = 2_000;

    /// <summary>It takes up to this much longer.</summary>
    public int DelaySpreadMicros { get; init; } = 1;

    public int LossPerMille { get; init; }

    public int DuplicationPerMille { get; init; }

    /// <summary>How far each clock may be from true time.</summary>
    public int ClockSkewMillis { get; init; }

    public Timing Timing { get; init; } = new(TimeoutMicros: 100_000, MaxDelayMicros: 2_100, MaxSkewMicros: 0);

    /// <summary>The service of a replica, by its index.</summary>
    public Func<int, IService> Service { get; init; } = _ => new NullService();
}

/// <summary>
/// A protocol's replicas and clients in the simulator's network, in virtual time, from one seed. Addresses are the
/// replicas' indexes, followed by the clients'.
/// </summary>
internal sealed class ProtocolSimulation : IDisposable
{
    private const long StateBytes = 1 << 20;

    private readonly Host[] _hosts;
    private readonly int _replicas;

    public ProtocolSimulation(Protocol protocol, Conditions conditions, long seed)
    {
        var random = new SimRandom((ulong)seed);
        SimOptions options = OptionsOf(protocol, conditions, random.Fork());
        ClusterConfig members = options.BuildConfig(StateBytes);
        var config = new ClusterConfig
        {
            Replicas = members.Replicas,
            Clients = members.Clients,
            Generation = members.Generation,
            Mode = protocol.Mode ?? default,
            Tolerates = protocol.Tolerates,
            ServiceStateBytes = StateBytes,
            SlotsPerClient = 1,
            KeyRefreshMillis = 0,
            WatchdogSeconds = 0,
        };
        Network = new VirtualNetwork(options, random.Fork(), Events);
        (_replicas, ulong secret) = (protocol.Replicas, random.NextUInt64());
        _hosts = [.. Enumerable.Range(0, Network.Nodes).Select(address =>
            new Host(address, Events, random.Fork(), conditions.ClockSkewMillis))];
        foreach (Host host in _hosts)
        {
            bool isReplica = host.Address < _replicas;
            var port = new NodePort(Network, host, _replicas) { HandlingBytes = Limits.MaxMessageBytes };
            var context = new NodeContext(isReplica ? host.Address : config.Clients[host.Address - _replicas].Id.Value,
                config, port, new SimKeyExchange(_replicas, secret), random.Fork(), conditions.Timing,
                () => conditions.Service(host.Address));
            host.Start(context, isReplica ? protocol.NewReplica(context) : protocol.NewClient(context));
        }
    }

    public EventQueue Events { get; } = new();

    public VirtualNetwork Network { get; }

    public History History { get; } = new();

    /// <summary>By address.</summary>
    public IReadOnlyList<SimNode> Nodes => _hosts;

    /// <param name="client">From 0.</param>
    /// <param name="then">Runs when the client is free again.</param>
    public HistoryEntry Invoke(int client, byte[] operation, bool readOnly = false, Action? then = null)
    {
        HistoryEntry entry = History.Invoke(client, operation);
        _hosts[_replicas + client].Invoke(operation, readOnly, result =>
        {
            History.Return(entry, result);
            Events.After(0, () => then?.Invoke());
        });
        return entry;
    }

    public void RunFor(long micros) => RunUntil(() => false, micros);

    /// <returns>Whether it happened within the time.</returns>
    public bool RunUntil(Func<bool> done, long withinMicros)
    {
        long end = Events.NowMicros + withinMicros;
        while (!done() && Events.TryNext(end, out SimEvent next))
        {
            if (next.Action is { } action)
            {
                action();
            }
            else if (Network.Arrives(next.From, next.To))
            {
                _hosts[next.To].Deliver(next.From, next.Message!);
            }
        }
        return done();
    }

    public void Dispose() => Array.ForEach(_hosts, host => host.Context.Dispose());

    /// <summary>The network reads only these options; the others stay as they are drawn.</summary>
    private static SimOptions OptionsOf(Protocol protocol, Conditions conditions, SimRandom random) =>
        SimOptions.Draw(random) with
        {
            Replicas = protocol.Replicas,
            Clients = conditions.Clients,
            FaultyClients = 0,
            ShortestDelayMicros = conditions.DelayMicros,
            DelaySpreadMicros = conditions.DelaySpreadMicros,
            StragglersPerMille = 0,
            LossPerMille = conditions.LossPerMille,
            DuplicationPerMille = conditions.DuplicationPerMille,
            CorruptionPerMille = 0,
        };

    /// <summary>Like the real event loop, it ticks before an input too, so that the input sees the time.</summary>
    private sealed class Host(int address, EventQueue events, SimRandom random, int clockSkewMillis)
        : SimNode(address, events, random, clockSkewMillis)
    {
        private IServerEngine _engine = null!;

        public NodeContext Context { get; private set; } = null!;

        protected override long NextDeadlineMicros => _engine.NextDeadlineMicros;

        public void Start(NodeContext context, IServerEngine engine)
        {
            (Context, _engine) = (context, engine);
            engine.Start(Now);
            WakeUpSoon();
        }

        public void Invoke(byte[] operation, bool readOnly, Action<byte[]> done)
        {
            Tick(Now);
            ((IClient)_engine).Invoke(operation, readOnly, done);
            WakeUpSoon();
        }

        protected override void Step(byte[] message, SourceAddress source)
        {
            Tick(Now);
            _engine.Step(message, source);
        }

        protected override void Tick(Instant now) => _engine.Tick(now);
    }
}
