using BfsSim.Attacks;

namespace BfsSim.Byzantine;

/// <summary>All ways of lying that a seed draws from.</summary>
internal static class StrategyLibrary
{
    /// <summary>A <see cref="StaleReader"/> that also withholds commits from one replica.</summary>
    public const string KeepsCommits = "KeepsCommits";

    public static IReadOnlyList<Func<FaultyReplica, ISendStrategy>> ForReplicas { get; } =
    [
        _ => new Mute(),
        self => new Selective(self.Random.Fork()),
        self => new Garbler(self.Random.Fork()),
        self => new Replayer(self.Random.Fork()),
        self => new Equivocator(self),
        self => new Equivocator(self),
        self => new Conspirator(self),
        self => new Conspirator(self),
        self => new Impersonator(self),
        self => new Substitutor(self),
        self => new RequestForger(self),
        self => new Withholder(self),
        self => self.Random.PerMille(250) ? new Delayer(self) : new Staller(self),
        self => new TimeTraveller(self),
        self => self.Random.PerMille(500) ? new Starver(self) : new Staller(self),
        self => new PartialAuthenticator(self),
        self => new WrongDigests(self),
        self => new FalseProphet(self),
        self => new ReplyLiar(self),
        self => new StatusLiar(self),
        self => new ViewChangeLiar(self),
        self => new ViewChangeLiar(self),
        self => new FalseAcknowledger(self),
        self => new NewViewLiar(self),
        self => new Deserter(self),
        self => new StateCorrupter(self),
        self => new KeyChanger(self),
        self => new GreedyFetcher(self),
        self => new PartialLeaver(self),
        self => new PartialLeaver(self),
        self => new ViewChangeForger(self),
        self => new StaleReader(self),
        self => new DoubleVoter(self),
        self => new Divider(self),
    ];

    /// <summary>For the combined simulation, whose crashes cover a replica that is only mute.</summary>
    internal static IReadOnlyList<Func<FaultyReplica, ISendStrategy>> ForCombined { get; } =
        [self => new Forwarder(self), .. ForReplicas.Skip(1)];

    public static IReadOnlyList<Func<FaultyClient, ISendStrategy>> ForClients { get; } =
    [
        self => new PartialMacs(self),
        self => new TwoFaced(self),
        self => new Mislabeller(self),
        self => self.Random.PerMille(500) || self.Signs ? new Flooder(self) : DrawTimerAttack(self),
        self => new LastTimestamp(self),
        self => new Babbler(self),
        self => new NeverSigner(self),
        self => new Garbler(self.Random.Fork()),
        self => new Replayer(self.Random.Fork()),
    ];

    public static ISendStrategy Create(string name, FaultyReplica self) => name switch
    {
        nameof(Conspirator) => new Conspirator(self),
        nameof(PartialLeaver) => new PartialLeaver(self),
        nameof(ViewChangeForger) => new ViewChangeForger(self),
        nameof(StaleReader) => new StaleReader(self),
        KeepsCommits => new StaleReader(self, keepsCommits: true),
        nameof(DoubleVoter) => new DoubleVoter(self),
        nameof(Divider) => new Divider(self),
        nameof(Deserter) => new Deserter(self),
        nameof(Relabeller) => new Relabeller(self),
        nameof(Mute) => new Mute(),
        nameof(PromiseBreaker) => new PromiseBreaker(self),
        nameof(Greedy) => new Greedy(self),
        nameof(FarSeer) => new FarSeer(self),
        nameof(SlowPrimary) => new SlowPrimary(self),
        nameof(ClockJumper) => new ClockJumper(self),
        _ => throw new ArgumentException($"no strategy of replicas is called {name}", nameof(name)),
    };

    public static ISendStrategy Create(string name, FaultyClient self) => name switch
    {
        nameof(NeverSigner) => new NeverSigner(self),
        nameof(LeaseHoarder) => new LeaseHoarder(self),
        nameof(LargeToPrimary) => new AttackingClient(self, site => new LargeToPrimary(site)),
        nameof(BadMacs) => new AttackingClient(self, site => new BadMacs(site) { HopsSessions = true }),
        nameof(Provoker) => new AttackingClient(self, site => new Provoker(site)),
        nameof(LateHolder) => new AttackingClient(self, site => new LateHolder(site)),
        nameof(Forgeries) => new AttackingClient(self, site => new Forgeries(site) { EachMilli = 1 }),
        _ => throw new ArgumentException($"no strategy of clients is called {name}", nameof(name)),
    };

    private static AttackingClient DrawTimerAttack(FaultyClient self) => new(self,
        site => self.Random.PerMille(500) ? new Provoker(site) : new Accomplice(site, Cover.Queue));
}
