using System.Text;
using BfsBench.Protocols;
using BfsBench.Protocols.Register;
using BfsSim.Checkers;

namespace BfsTests.Protocols;

public sealed class RegisterTests
{
    [Theory]
    [InlineData("register-majority", 1)]
    [InlineData("register-weighted", 1)]
    [InlineData("register-grid", 2)]
    public void The_register_is_linearizable_under_crashes_and_loss(string name, int crashes) =>
        Assert.All(Scenario.Seeds(20), seed =>
        {
            Protocol protocol = Protocol.Named(name);
            using var scenario = new Scenario(protocol, Scenario.Lossy, seed);
            for (int i = 0; i < crashes; i++)
            {
                scenario.CrashWithin(200_000, scenario.Random.Below(protocol.Replicas));
            }

            Assert.True(scenario.RunClients(15,
                text => scenario.Random.PerMille(600) ? [] : Encoding.ASCII.GetBytes(text)));
            Assert.True(IsLinearizable(scenario));
        });

    [Theory]
    [InlineData(true, "new")]
    [InlineData(false, "old")]
    public void Without_the_write_back_a_later_read_is_stale(bool writesBack, string laterRead)
    {
        const int writer = 3, earlierReader = 4, laterReader = 5;
        Protocol protocol = Protocol.Named("register-majority") with
        {
            NewClient = context => new RegisterClient(context, QuorumSystem.Majority(3), writesBack),
        };
        using var scenario = new Scenario(protocol, new Conditions { Clients = 3 }, seed: 1);
        scenario.Await(scenario.Simulation.Invoke(0, [.. "old"u8]));
        // The second write reaches only replica 0. One reader hears replicas 0 and 1, the other 1 and 2.
        scenario.Lose(RegisterReplica.Messages, (from, to, message) =>
            (from, to, message) is (writer, not 0, Store) or (earlierReader, 2, _) or (laterReader, 0, _));
        scenario.Simulation.Invoke(0, [.. "new"u8]);
        scenario.Simulation.RunFor(1_000_000);

        Assert.Equal("new", Scenario.Text(scenario.Await(scenario.Simulation.Invoke(1, [], readOnly: true))));
        Assert.Equal(laterRead, Scenario.Text(scenario.Await(scenario.Simulation.Invoke(2, [], readOnly: true))));
        Assert.Equal(writesBack, IsLinearizable(scenario));
    }

    [Fact]
    public void Every_write_quorum_intersects_every_read_quorum()
    {
        QuorumSystem[] systems = [QuorumSystem.Majority(4), QuorumSystem.Majority(5), QuorumSystem.Grid(3, 3),
            QuorumSystem.Grid(2, 4), QuorumSystem.Weighted([3, 2, 1, 1], toRead: 2, toWrite: 6)];

        Assert.All(systems, system => Assert.DoesNotContain(Enumerable.Range(0, 1 << system.Replicas),
            set => system.IsReadQuorum((ulong)set) && system.IsWriteQuorum(system.All & ~(ulong)set)));
        Assert.Throws<ArgumentException>(() => QuorumSystem.Weighted([3, 2, 1, 1], toRead: 2, toWrite: 5));
    }

    private static bool IsLinearizable(Scenario scenario) =>
        new LinearizabilityChecker(new RegisterModel()).FirstViolation(scenario.Simulation.History.Entries) is null;

    /// <summary>An empty operation reads, and any other writes itself.</summary>
    private sealed class RegisterModel : ISequentialModel
    {
        public string InitialState => "";

        public string ObjectOf(byte[] operation) => "register";

        public (string State, byte[] Result) Apply(string state, byte[] operation) =>
            operation.Length == 0 ? (state, Encoding.ASCII.GetBytes(state)) : (Scenario.Text(operation), []);

        public bool ChangedNothing(byte[] operation, byte[] result) => operation.Length == 0;

        public bool IsSeen(string state, byte[] operation, byte[] result) => Scenario.Text(result) == state;
    }
}
