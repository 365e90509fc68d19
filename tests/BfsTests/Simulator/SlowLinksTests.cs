using BfsSim;
using BfsSim.Combined;

namespace BfsTests.Simulator;

/// <summary>The combined simulation on links with a rate and a monitor.</summary>
public sealed class SlowLinksTests
{
    private const int FixedSeeds = 24, MaxSeeds = 100;

    [Fact]
    [Trait("Category", "Long")]
    public void Fixed_seeds_violate_nothing_and_meet_every_feature()
    {
        var results = new SimResult[FixedSeeds];
        Background.For(FixedSeeds, i => results[i] = Run(1 + i));
        HashSet<Feature> missing = [.. FeatureSet.All];
        missing.ExceptWith(results.SelectMany(MetBesideQueues));
        for (int seed = FixedSeeds + 1; seed <= MaxSeeds && missing.Count > 0; seed++)
        {
            missing.ExceptWith(MetBesideQueues(Run(seed)));
        }
        Assert.Empty(missing);
        Assert.Contains(results, result => result.Tally["lies of CreditLiar"] > 0);
    }

    [Fact]
    public void The_same_seed_gives_the_same_trace() => Assert.Equal(Run(1).TraceHash, Run(1).TraceHash);

    /// <summary>With a lying disk among the voters, a power failure undid a commit on an unsynced vote.</summary>
    [Fact]
    public void Seed_121_violates_nothing() => Assert.True(Run(121).Operations > 0);

    private static IEnumerable<Feature> MetBesideQueues(SimResult result) =>
        result.Tally[SlowLinks.QueuedName] > 0 ? ((CombinedResult)result).Occurred.Members : [];

    private static SimResult Run(long seed)
    {
        using var simulation = new CombinedSimulation(seed, slowLinks: true);
        try
        {
            return simulation.Run();
        }
        catch (Exception e)
        {
            throw new SimulationException(
                $"{e.Message}; again: {RunTotals.CommandFor(seed, SimProfiles.SlowLinksName)}", e);
        }
    }
}
