using BfsBench.Protocols;
using BfsBench.Protocols.Paxos;
using BfsSim.Checkers;

namespace BfsTests.Protocols;

public sealed class PaxosTests
{
    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void A_decree_has_one_proposed_value_under_crashes_and_loss(int acceptors) =>
        Assert.All(Scenario.Seeds(20), seed =>
        {
            using var scenario = new Scenario(Competing() with { Replicas = acceptors }, Scenario.Lossy, seed);
            for (int i = 0; i < acceptors / 2; i++)
            {
                scenario.CrashWithin(200_000, scenario.Random.Below(acceptors));
            }

            Assert.True(scenario.RunClients(8));
            var decrees = scenario.Simulation.History.Entries.GroupBy(entry => entry.Client)
                .SelectMany(proposer => proposer.Index()).GroupBy(entry => entry.Index, entry => entry.Item);
            Assert.All(decrees, decree => Assert.Contains(
                Assert.Single(decree.Select(entry => Scenario.Text(entry.Result)).Distinct()),
                decree.Select(entry => Scenario.Text(entry.Operation))));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Two_proposers_duel_unless_they_back_off(bool backsOff)
    {
        using var scenario = new Scenario(Competing(backsOff), new Conditions { Clients = 2 }, seed: 1);
        long highestBallot = 0;
        // Nothing is lost, but a proposal takes so long that the rival's next ballot overtakes it.
        foreach (int proposer in new[] { 3, 4 })
        {
            scenario.Intercept(proposer, Acceptor.Messages, (_, message, send) =>
            {
                highestBallot = Math.Max(highestBallot, (message as Accept)?.Ballot ?? 0);
                scenario.Simulation.Events.After(message is Accept ? 20_000 : 0, () => send(message));
            });
        }
        HistoryEntry one = scenario.Simulation.Invoke(0, [1]);
        scenario.Simulation.RunFor(14_000);
        HistoryEntry other = scenario.Simulation.Invoke(1, [2]);
        scenario.Simulation.RunFor(3_000_000);

        Assert.Equal(backsOff, one.Result is not null);
        Assert.Equal(one.Result, other.Result);
        Assert.Equal(backsOff, highestBallot < 100);
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 2)]
    public void One_acceptor_that_denies_its_vote_lets_two_values_be_chosen(bool lies, byte secondChosen)
    {
        using var scenario = new Scenario(Competing(), new Conditions { Clients = 2 }, seed: 1);
        // The proposers' majorities have only acceptor 1 in common.
        scenario.Lose(Acceptor.Messages, (from, to, _) => (from, to) is (3, 2) or (4, 0));
        scenario.Intercept(1, Acceptor.Messages, (_, message, send) =>
            send(lies && message is Promise promise ? promise with { VotedBallot = 0, VotedValue = [] } : message));

        Assert.Equal([1], scenario.Await(scenario.Simulation.Invoke(0, [1])));
        Assert.Equal([secondChosen], scenario.Await(scenario.Simulation.Invoke(1, [2])));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void Multi_Paxos_is_linearizable_under_crashes_loss_and_changing_leaders(int replicas) =>
        Assert.All(Scenario.Seeds(20), seed =>
        {
            using var scenario =
                new Scenario(Protocol.Named("Multi-Paxos") with { Replicas = replicas }, Scenario.Lossy, seed);
            scenario.CutOffInTurns(outages: 8, withinMicros: 400_000);
            for (int i = 0; i < replicas / 2; i++)
            {
                scenario.CrashWithin(600_000, scenario.Random.Below(replicas));
            }

            Assert.True(scenario.RunClients(15));
            Assert.True(scenario.IsLinearizable);
            Assert.True(scenario.AreConsistent(Enumerable.Range(0, replicas)));
        });

    [Fact]
    public void A_replica_that_is_far_behind_catches_up_and_replaces_the_leader()
    {
        using var scenario = new Scenario(Protocol.Named("Multi-Paxos"), new Conditions { Clients = 3 }, seed: 1);
        scenario.Simulation.Network.CutOff(2);
        Assert.True(scenario.RunClients(50));
        scenario.Simulation.Nodes[0].Crash();
        scenario.Simulation.Network.Reconnect(2);

        byte[] result = scenario.Await(scenario.Simulation.Invoke(0, Scenario.Append("last")));
        scenario.Simulation.RunFor(1_000_000);

        Assert.Equal(scenario.Executed(0) + "last", Scenario.Text(result.AsSpan(1)));
        Assert.Equal(scenario.Executed(0) + "last", scenario.Executed(2));
    }

    private static Protocol Competing(bool backsOff = true) =>
        Protocol.Named("Paxos") with { NewClient = context => new Proposer(context, backsOff: backsOff) };
}
