using BfsSim;
using BfsSim.Byzantine;
using BfsSim.Nodes;

namespace BfsTests.Simulator;

/// <summary>Whole clusters in virtual time (§2.2: safety always, liveness once the network behaves).</summary>
public sealed class SimulationTests(ITestOutputHelper output)
{
    private static readonly int FixedSeeds = TestSize.Of(100, longRun: 500);
    private static readonly int FreshSeeds = TestSize.Of(5, longRun: 100);
    private static readonly int SoakSeeds = TestSize.Of(3, longRun: 100);

    [Fact]
    [Trait("Category", "Slow")]
    public void The_same_seed_gives_the_same_trace()
    {
        for (long seed = 1; seed <= 10; seed++)
        {
            Assert.Equal(Run(seed).TraceHash, Run(seed).TraceHash);
        }
        Assert.NotEqual(Run(1).TraceHash, Run(2).TraceHash);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Fixed_seeds_violate_nothing()
    {
        List<SimResult> results = RunAll(1, FixedSeeds);
        // Faults are masked: a run that never had to retransmit, transfer or execute tentatively would show nothing.
        Assert.True(results.Sum(r => r.ClientRetransmissions) > 1000);
        Assert.True(results.Sum(r => r.StateTransfers) > 50);
        Assert.True(results.Sum(r => r.TentativeExecutions) > 10_000);
        Assert.True(results.Sum(r => r.ReadOnlyExecutions) > 10_000);
        Assert.True(results.Sum(r => r.StableCheckpoint.Value) > 10_000);
        Assert.All(["wrong_answer", "conflicting_vote", "wrong_checkpoint"],
            kind => Assert.Contains(results, r => r.Tally[$"faulty replica confirmed: {kind}"] > 0));
        Assert.All(["Prepare", "Commit", "Committed", "Checkpoint", "ViewChange"],
            tag => Assert.Contains(results, r => r.Tally[$"forged {tag}"] > 0));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Seeds_of_a_soak_violate_nothing() => RunAll(2_000_000, SoakSeeds);

    [Fact]
    [Trait("Category", "Slow")]
    public void Fresh_seeds_violate_nothing()
    {
        long first = Random.Shared.NextInt64(1L << 40);
        output.WriteLine($"seeds {first} to {first + FreshSeeds - 1}");
        RunAll(first, FreshSeeds);
    }

    /// <summary>Narrower mixes, most of them of one kind of liar each. "--long" draws a fresh seed.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void A_seed_of_each_profile_violates_nothing()
    {
        long seed = TestSize.IsLong ? Random.Shared.NextInt64(1L << 40) : 1;
        string[] profiles = [.. SimProfiles.All.Keys];
        Background.For(profiles.Length, i => Run(seed, profiles[i]));
    }

    /// <summary>The simulation checks that every batch that a replica takes for committed had a quorum.</summary>
    [Fact]
    public void A_learned_batch_had_a_quorum_of_commits() => SeedSearch.Find(705681377387, "a learned batch",
        seed => Run(seed, SimProfiles.PowerName).Tally["batches learned from others"] > 0);

    [Fact]
    public void A_bad_sector_is_repaired_on_first_use() => SeedSearch.Find(1, "a bad sector that is used", seed =>
    {
        using var simulation = SimProfiles.Simulate(seed, options => options with
        {
            FaultyReplicas = 0,
            Restarts = 0,
            Recoveries = 0,
            Intrusions = 0,
            ImageSavesPerMille = 1000,
        });
        ReplicaNode node = simulation.Replicas[1];
        var random = new SimRandom((ulong)seed);
        AtEachRequest(simulation, () =>
        {
            if (!node.Disk.HasDecayed && node.Disk.SavedCheckpoint.Value > 0)
            {
                node.Crash();
                node.Disk.Decay(random);
                node.Restart();
            }
        });
        simulation.Run();
        return node.Replica is { Counters: { PagesDamaged: > 0, PagesFetched: > 0 }, StateIsWhole: true };
    });

    [Fact]
    public void A_check_after_a_recovery_repairs_every_bad_sector() => SeedSearch.Find(1, "a bad sector", seed =>
    {
        using var simulation = SimProfiles.Simulate(seed, options => options with
        {
            FaultyReplicas = 0,
            Restarts = 0,
            Recoveries = 0,
            Intrusions = 0,
            ImageSavesPerMille = 1000,
        });
        ReplicaNode node = simulation.Replicas[1];
        var random = new SimRandom((ulong)seed);
        AtEachRequest(simulation, () =>
        {
            if (!node.Disk.HasDecayed && !node.IsRecovering && node.Disk.SavedCheckpoint.Value > 0)
            {
                node.Crash();
                node.Disk.Decay(random);
                node.Restart(recover: true);
                node.CheckEverything();
            }
        });
        simulation.Run();
        Assert.True(node.State.Compare(0, node.State.PageCount));
        return node.Replica.Counters.PagesDamaged > 0;
    });

    /// <summary>A replica must not mistake its retained batches for ones that the others have, or have lost.</summary>
    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(11)]
    [InlineData(26)]
    [InlineData(129)]
    [InlineData(152)]
    [InlineData(245)]
    [InlineData(522)]
    [InlineData(775)]
    [InlineData(833)]
    [InlineData(922)]
    [InlineData(609)]
    [InlineData(1657)]
    [InlineData(342670360433)]
    [InlineData(7000125)]
    [InlineData(7000437)]
    [InlineData(7001386)]
    [InlineData(7002103)]
    [InlineData(7002714)]
    [InlineData(8001489)]
    [InlineData(8002923)]
    [InlineData(8005542)]
    [InlineData(8006480)]
    [InlineData(8010734)]
    [InlineData(8011071)]
    [InlineData(8012452)]
    [InlineData(9003158)]
    [InlineData(9010453)]
    public void Replicas_go_on_together_after_a_blackout(long first) =>
        SeedSearch.Find(first, "a power failure of all that leaves logs of different lengths", seed =>
        {
            using var simulation = SimProfiles.Simulate(seed, SimProfiles.All[SimProfiles.BlackoutName]);
            bool logsDiffer = false;
            AtEachRequest(simulation, () =>
            {
                ReplicaNode[] correct =
                    [.. simulation.Replicas.Where(r => !simulation.Agreement.IsFaulty(r.Replica.Id))];
                logsDiffer = logsDiffer || (Array.TrueForAll(correct, r => r.Crashed)
                    && correct.DistinctBy(r => r.Disk.DurableThrough).Count() > 1);
            });
            Run(simulation, SimProfiles.BlackoutName);
            return logsDiffer;
        });

    private List<SimResult> RunAll(long first, int count)
    {
        var results = new SimResult[count];
        Background.For(count, i => results[i] = Run(first + i));
        foreach (SimResult result in results)
        {
            output.WriteLine(result.ToString());
        }
        return [.. results];
    }

    private static SimResult Run(long seed, string? profile = null)
    {
        using var simulation = SimProfiles.Simulate(seed, profile is null ? null : SimProfiles.All[profile]);
        return Run(simulation, profile);
    }

    private static SimResult Run(Simulation simulation, string? profile)
    {
        long seed = simulation.Seed;
        try
        {
            return simulation.Run();
        }
        catch (Exception e)
        {
            throw new SimulationException(
                $"seed {seed}: {e.Message}; again: dotnet run --project tests/BfsSim -c Release -- seed "
                    + $"{seed}{(profile is null ? "" : $" --profile {profile}")}", e);
        }
    }

    /// <summary>Calls an action whenever a client sends a message. No replica is in a step then.</summary>
    private static void AtEachRequest(Simulation simulation, Action action)
    {
        foreach (ClientNode client in simulation.Clients)
        {
            simulation.Network.SetStrategy(client.Address, new BeforeSend(action));
        }
    }

    private sealed class BeforeSend(Action action) : ISendStrategy
    {
        public void Send(int to, byte[] message, Action<byte[]> send)
        {
            action();
            send(message);
        }
    }
}
