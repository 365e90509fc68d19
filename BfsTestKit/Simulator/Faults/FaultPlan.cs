using BfsCore;
using BfsSim.Attacks;
using BfsSim.Byzantine;
using BfsSim.Checkers;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Faults;

/// <summary>
/// The seed's fault schedule: up to f permanently faulty replicas, and temporary outages, partitions and crashes of any
/// node. The temporary faults end when the network heals.
/// </summary>
internal sealed class FaultPlan(ClusterConfig config, SimOptions options, SimRandom random, EventQueue events,
    VirtualNetwork network,
    ReplicaNode[] replicas, AgreementChecker agreement, Tally tally) : IDisposable
{
    private const int LongestOutageMicros = 3_000_000;
    private const int LongestRebootMicros = 500_000;

    private readonly List<ReplicaNode> _copies = [];
    private readonly bool[] _hasStopped = new bool[options.Replicas];
    private readonly Administrator? _administrator =
        options.ReplacesMachines ? new Administrator(config, replicas, events, network) : null;
    private Intruder? _intruder;
    private bool _healed;

    /// <summary>Called before a total power failure.</summary>
    public Action? PowerFailed { get; init; }

    public void Draw()
    {
        DrawFaultyReplicas();
        if (options.Stalling is { } plan)
        {
            agreement.MarkFaulty(new ReplicaId(0));
            network.SetStrategy(0, new Staller(LiarAt(0), plan, ServiceLevelChecker.AttackBeginsMicros));
        }
        Repeat(options.Outages, DrawOutage);
        Repeat(options.Partitions, DrawPartition);
        Repeat(options.OneWayCuts, DrawOneWayCut);
        Repeat(options.Restarts, DrawRestart);
        Repeat(options.Recoveries, DrawRecovery);
        Repeat(options.PowerFailures, DrawPowerFailure);
        if (options.Intrusions > 0)
        {
            _intruder = new Intruder(config, random.Fork(), events, network, replicas, agreement, tally, LiarAt,
                DrawStrategies, _administrator);
            _intruder.Begin(options.Intrusions);
        }
    }

    /// <summary>Heals the network, and restarts the nodes that are due to return.</summary>
    public void Heal()
    {
        _healed = true;
        network.Heal();
        _intruder?.Stop();
        foreach (ReplicaNode replica in replicas)
        {
            if (replica.Crashed && options.Intrusions == 0 && !agreement.IsFaulty(new ReplicaId(replica.Address)))
            {
                replica.Restart();
            }
        }
    }

    private static void Repeat(int times, Action draw)
    {
        for (int i = 0; i < times; i++)
        {
            draw();
        }
    }

    private void DrawFaultyReplicas()
    {
        var candidates = Enumerable.Range(0, options.Replicas).ToList();
        for (int i = 0; i < options.FaultyReplicas; i++)
        {
            // Favour the first primary, since only primaries can lie about the order.
            int replica = i == 0 && random.PerMille(400) ? 0 : candidates[random.Below(candidates.Count)];
            candidates.Remove(replica);
            bool mayLie = config.Tolerates == FaultModel.Byzantine;
            if (random.PerMille(mayLie ? 150 : 400))
            {
                DrawDamage(replica);
            }
            else if (mayLie)
            {
                agreement.MarkFaulty(new ReplicaId(replica));
                DrawFault(replica);
            }
            else
            {
                DrawCrash(replica);
            }
        }
    }

    /// <summary>The replica stays correct, but may lose data, so it counts as one of the f faulty replicas.</summary>
    private void DrawDamage(int replica)
    {
        bool decays = random.PerMille(500);
        Action<ReplicaNode> damage = decays ? node => node.Disk.Decay(random) : node => node.Disk.LoseImage();
        At(random.Below(options.HealMicros), decays ? "restart from bad sectors" : "restart without image",
            () => StopThenStart(replica, damage));
    }

    /// <summary>The replica is correct until it stops, and also after it has lost its disk.</summary>
    private void DrawCrash(int replica)
    {
        if (random.PerMille(400))
        {
            At(random.Below(options.HealMicros), "restart without files",
                () => StopThenStart(replica, node => node.Disk.LoseAll()));
            return;
        }
        At(random.Below(options.HealMicros), "faulty: stops", () =>
        {
            _hasStopped[replica] = true;
            agreement.MarkStopped(new ReplicaId(replica));
            replicas[replica].Crash();
        });
    }

    private void DrawFault(int replica)
    {
        if (options.Liars is { } name)
        {
            At(0, "faulty: lies", () => network.SetStrategy(replica, StrategyLibrary.Create(name, LiarAt(replica))));
            return;
        }
        long start = random.PerMille(500) ? 0 : random.Below(options.HealMicros);
        switch (random.Below(10))
        {
            case 0:
                At(start, "faulty: stops", () => replicas[replica].Crash());
                break;
            case 1:
                At(start, "faulty: forgets everything", () => StopThenStart(replica, node => node.Disk.LoseAll()));
                break;
            case 2:
                At(start, "faulty: twins", () => Split(replica));
                break;
            default:
                At(start, "faulty: lies", () => network.SetStrategy(replica, DrawStrategies(LiarAt(replica))));
                break;
        }
    }

    private void Split(int replica)
    {
        ReplicaNode copy = replicas[replica].Twin();
        _copies.Add(copy);
        network.SetTwins(replica, new Twins(replicas[replica], copy, events, random.Fork()).For);
    }

    public void Dispose() => _copies.ForEach(copy => copy.Dispose());

    private FaultyReplica LiarAt(int replica) => new(replicas[replica], config, events, random.Fork(), tally,
        (to, message) => network.Carry(replica, to, message));

    /// <summary>Up to three ways of lying together.</summary>
    private ISendStrategy DrawStrategies(FaultyReplica self)
    {
        ISendStrategy strategies = DrawStrategy(self);
        for (int more = random.Choose(0, 0, 1, 2); more > 0; more--)
        {
            ISendStrategy another = DrawStrategy(self);
            // A garbler comes last, because the other strategies parse the messages they alter.
            strategies = another is Garbler ? new Chain(strategies, another) : new Chain(another, strategies);
        }
        return strategies;
    }

    private ISendStrategy DrawStrategy(FaultyReplica self)
    {
        ISendStrategy strategy = StrategyLibrary.ForReplicas[random.Below(StrategyLibrary.ForReplicas.Count)](self);
        tally.Add($"strategy: {strategy.GetType().Name}");
        return strategy;
    }

    /// <summary>How a faulty client behaves from the start.</summary>
    /// <param name="create">Creates the strategy that <see cref="SimOptions.LyingClients"/> names.</param>
    public void Corrupt(ClientNode client, Func<string, FaultyClient, ISendStrategy> create)
    {
        var self = new FaultyClient(client, config, events, random.Fork(), tally,
            (to, message) => network.Carry(client.Address, to, message));
        ISendStrategy strategy = ChooseStrategy(self, create);
        tally.Add($"strategy: {strategy.GetType().Name}");
        network.SetStrategy(client.Address, strategy);
    }

    private ISendStrategy ChooseStrategy(FaultyClient self, Func<string, FaultyClient, ISendStrategy> create)
    {
        if (options.Stalling is { } plan)
        {
            return new AttackingClient(self, site => new Accomplice(site, plan.Cover),
                ServiceLevelChecker.AttackBeginsMicros);
        }
        return options.LyingClients is { } name ? create(name, self)
            : StrategyLibrary.ForClients[random.Below(StrategyLibrary.ForClients.Count)](self);
    }

    /// <summary>Does something at a time unless the network has healed by then.</summary>
    private void At(long micros, string name, Action action) => events.After(micros - events.NowMicros, () =>
    {
        if (!_healed)
        {
            tally.Add(name);
            action();
        }
    });

    private void During(string name, Action begin, Action end)
    {
        long start = random.Below(options.HealMicros);
        long length = random.Below(LongestOutageMicros);
        At(start, name, begin);
        events.After(start + length, () =>
        {
            if (!_healed)
            {
                end();
            }
        });
    }

    private void DrawOutage()
    {
        int replica = random.Below(options.Replicas);
        During("outage", () => network.CutOff(replica), () => network.Reconnect(replica));
    }

    /// <summary>Two groups of nodes; half of the partitions are one-way.</summary>
    private void DrawPartition()
    {
        ulong group = random.NextUInt64();
        bool oneWay = random.PerMille(500);
        During(oneWay ? "one-way partition" : "partition", () => network.Part(group, oneWay, network.Cut),
            () => network.Part(group, oneWay, network.Mend));
    }

    private void DrawOneWayCut()
    {
        int from = random.Below(network.Nodes), to = random.Below(options.Replicas);
        (from, to) = random.PerMille(500) ? (from, to) : (to, from);
        During("one-way cut", () => network.Cut(from, to), () => network.Mend(from, to));
    }

    private void DrawRestart()
    {
        bool all = random.PerMille(options.MassRestartsPerMille);
        int one = random.Below(options.Replicas);
        long start = random.Below(options.HealMicros);
        At(start, all ? "restart of all" : "restart", () =>
        {
            for (int i = 0; i < options.Replicas; i++)
            {
                if ((all || i == one) && !agreement.IsFaulty(new ReplicaId(i)))
                {
                    StopThenStart(i, _ => { });
                }
            }
        });
    }

    /// <summary>
    /// A power failure of all replicas or of one. A single one counts among the f until it votes again, so no other may
    /// have lost votes. In a total failure the logs stay intact unless <see cref="SimOptions.PowerTakesAll"/> is set;
    /// the run checks that all replicas resume together.
    /// </summary>
    private void DrawPowerFailure()
    {
        bool all = random.PerMille(options.PowerFailsEverywherePerMille);
        int one = random.Below(options.Replicas);
        At(random.Below(options.HealMicros), all ? "power failure everywhere" : "power failure", () =>
        {
            bool another = all ? Array.Exists(replicas, r => r.Disk.LacksVotes && (r.Crashed || r.Replica.IsSilent))
                : Array.Exists(replicas, r => r.Crashed || r.Replica.IsSilent);
            if (another && !options.PowerTakesAll)
            {
                return;
            }
            if (all)
            {
                PowerFailed?.Invoke();
            }
            for (int i = 0; i < options.Replicas; i++)
            {
                if ((all || i == one) && !agreement.IsFaulty(new ReplicaId(i)))
                {
                    // One that was down has no power either.
                    StopThenStart(i, _ => { });
                    replicas[i].Disk.FailPower(all && !options.PowerTakesAll ? 0 : random.Below(60));
                }
            }
        });
    }

    /// <summary>A monitor restarts its replica, unless another one recovers or is known missing (pitfall 40).</summary>
    private void DrawRecovery()
    {
        int replica = random.Below(options.Replicas);
        At(random.Below(options.HealMicros), "recovery", () =>
        {
            ReplicaNode node = replicas[replica];
            if (agreement.IsFaulty(new ReplicaId(replica)) || Array.Exists(replicas, r => r.Crashed || r.IsRecovering))
            {
                return;
            }
            if (node.Replica.HandOver())
            {
                tally.Add("recovery of the primary");
            }
            node.Crash();
            RestartWithin(LongestRebootMicros, node, recover: true);
        });
    }

    /// <summary>Crashes a process, and later restarts it from its files, which may have been damaged.</summary>
    private void StopThenStart(int replica, Action<ReplicaNode> damage)
    {
        ReplicaNode node = replicas[replica];
        if (node.Crashed)
        {
            return;
        }
        node.Crash();
        damage(node);
        RestartWithin(LongestOutageMicros, node, recover: false);
    }

    private void RestartWithin(int micros, ReplicaNode node, bool recover) => events.After(random.Below(micros), () =>
    {
        if (node.Crashed && !_hasStopped[node.Address])
        {
            node.Restart(recover);
        }
    });
}
