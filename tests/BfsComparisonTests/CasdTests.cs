using BfsBench.Protocols;
using BfsBench.Protocols.Casd;

namespace BfsTests.Protocols;

public sealed class CasdTests
{
    private const int Operations = 3;

    /// <summary>Delays and clocks use nearly all that the bounds allow.</summary>
    private static readonly Conditions WithinBounds = new()
    {
        Clients = 9,
        DelayMicros = 100,
        DelaySpreadMicros = 2_000,
        DuplicationPerMille = 50,
        ClockSkewMillis = 1,
        Timing = new Timing(TimeoutMicros: 50_000, MaxDelayMicros: 2_200, MaxSkewMicros: 2_000),
    };

    [Theory]
    [InlineData("Omission", "Omission")]
    [InlineData("Timing", "Omission")]
    [InlineData("Timing", "Timing")]
    [InlineData("Byzantine", "Omission")]
    [InlineData("Byzantine", "Timing")]
    [InlineData("Byzantine", "Byzantine")]
    public void Correct_replicas_agree_within_the_bounds(string tolerated, string fault) =>
        Assert.All(Scenario.Seeds(6), seed =>
        {
            using Scenario scenario = WithFaults(tolerated, fault, seed, out int[] correct);

            Assert.True(scenario.RunClients(Operations));
            scenario.Simulation.RunFor(100_000);
            Assert.Single(correct.Select(scenario.Executed).Distinct());
            Assert.True(scenario.IsLinearizable);
        });

    [Theory]
    [InlineData("Omission", "Timing")]
    [InlineData("Timing", "Byzantine")]
    public void A_fault_of_the_next_class_breaks_agreement(string tolerated, string fault) =>
        Assert.Contains(Scenario.Seeds(100), seed =>
        {
            using Scenario scenario = WithFaults(tolerated, fault, seed, out int[] correct);
            scenario.RunClients(Operations, withinMicros: 1_000_000);
            return !scenario.AreConsistent(correct);
        });

    [Theory]
    [InlineData(10, 0)]
    [InlineData(1, 5)]
    public void Correct_replicas_disagree_beyond_the_bounds_where_BFT_only_waits(int slowdown, int skewMillis)
    {
        Scenario BeyondBounds(string name)
        {
            var scenario = new Scenario(Protocol.Named(name),
                WithinBounds with { DelaySpreadMicros = WithinBounds.DelaySpreadMicros * slowdown }, seed: 1);
            scenario.Simulation.Nodes[1].AheadNanos = skewMillis * 1_000_000L;
            scenario.Simulation.Nodes[2].AheadNanos = -skewMillis * 1_000_000L;
            return scenario;
        }

        Assert.All(["CASD-omission", "CASD-timing", "CASD-Byzantine"], name =>
        {
            using Scenario casd = BeyondBounds(name);
            casd.RunClients(Operations, withinMicros: 1_000_000);
            Assert.False(casd.AreConsistent([0, 1, 2]));
        });
        using Scenario bft = BeyondBounds("BFT");
        Assert.True(bft.RunClients(Operations));
        Assert.True(bft.IsLinearizable);
        Assert.True(bft.AreConsistent([0, 1, 2, 3]));
    }

    /// <summary>Odd seeds have one faulty replica of three, even ones two of five.</summary>
    private static Scenario WithFaults(string tolerated, string fault, int seed, out int[] correct)
    {
        FaultClass faults = Enum.Parse<FaultClass>(tolerated);
        int faulty = 2 - (seed % 2);
        var keys = new Dictionary<int, Signatures>();
        var protocol = new Protocol("CASD", (2 * faulty) + 1, 0, context =>
        {
            keys[context.Self] = CasdReplica.SignaturesFor(context, faults);
            return new CasdReplica(context, faults);
        }, context => new CasdClient(context, faults));
        var scenario = new Scenario(protocol, WithinBounds, seed);
        for (int replica = 0; replica < faulty; replica++)
        {
            MakeFaulty(scenario, replica, Enum.Parse<FaultClass>(fault), keys[replica]);
        }
        correct = [.. Enumerable.Range(faulty, faulty + 1)];
        return scenario;
    }

    private static void MakeFaulty(Scenario scenario, int replica, FaultClass fault, Signatures key)
    {
        Signed<Request>? othersRequest = null;
        scenario.Intercept(replica, CasdReplica.Messages, (to, message, send) =>
        {
            if (fault == FaultClass.Byzantine && message is Diffusion { Update: var update } diffusion)
            {
                if (update.Sender != replica)
                {
                    othersRequest = update.Request;
                }
                else if (othersRequest is not null && update.TimeMicros % 2 == 0)
                {
                    // Every other replica gets a different update for the same time.
                    send(to % 2 == 0 ? new Diffusion(update with { Request = othersRequest }, []).SignedBy(key)
                        : message);
                    return;
                }
                // An extra hop would excuse a late message.
                if (scenario.Random.PerMille(300))
                {
                    message = diffusion.SignedBy(key);
                }
            }
            if (scenario.Random.PerMille(700))
            {
                bool isLate = fault >= FaultClass.Timing && scenario.Random.PerMille(700);
                scenario.Simulation.Events.After(isLate ? scenario.Random.Below(10_000) : 0, () => send(message));
            }
        });
    }
}
