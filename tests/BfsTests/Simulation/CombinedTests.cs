using BfsSim;
using BfsSim.Combined;

namespace BfsTests.Simulator;

/// <summary>The simulation that combines all faults and operations.</summary>
public sealed class CombinedTests(ITestOutputHelper output)
{
    private const int FixedSeeds = 120;

    [Fact]
    [Trait("Category", "Slow")]
    public void Fixed_seeds_violate_nothing_and_miss_no_pair_of_features()
    {
        var results = new SimResult[FixedSeeds];
        Background.For(FixedSeeds, i => results[i] = Run(1 + i));
        var pairs = new PairTable();
        Array.ForEach(results, result => pairs.Add(((CombinedResult)result).Occurred));
        using var table = new StringWriter();
        pairs.Write(table);
        output.WriteLine(table.ToString());
        Assert.Empty(pairs.Missing);
        Assert.Contains(results, result => result.Tally["losses reported to clients"] > 0);
    }

    [Theory]
    [InlineData(14553)] // A replacement is confirmed while a replica that missed the cold restart is still silent.
    [InlineData(16152)] // A batch had prepared only at the replica that kept its power, and another one stays off.
    public void A_seed_that_once_failed_passes(long seed) =>
        Assert.True(Run(seed, extended: false, holders: false, snapshots: false, bulk: false).Operations > 0);

    [Theory]
    [InlineData(5848)] // A replica whose disk has denied a stable checkpoint stays away.
    public void A_seed_with_extended_changes_that_once_failed_passes(long seed) =>
        Assert.True(Run(seed, holders: false, snapshots: false, bulk: false).Operations > 0);

    [Theory]
    [InlineData(9759)]
    [InlineData(13498)]
    public void A_seed_with_snapshots_that_once_failed_passes(long first) =>
        SeedSearch.Find(first, "a cold restart that a replica misses",
            seed => ((CombinedResult)Run(seed)).Occurred.Has(Feature.RackFailure));

    [Fact]
    public void The_same_seed_gives_the_same_trace()
    {
        for (long seed = 1; seed <= 4; seed++)
        {
            Assert.Equal(Run(seed).TraceHash, Run(seed).TraceHash);
        }
    }

    [Fact]
    public void A_missing_pair_fails_a_long_run_only()
    {
        var pairs = new PairTable();
        for (int run = 0; run < PairTable.EnoughRuns; run++)
        {
            Assert.False(pairs.Fails);
            var occurred = new FeatureSet();
            Feature absent = run % 2 == 0 ? Feature.Liar : Feature.Crash;
            FeatureSet.All.Where(f => f != absent).ToList().ForEach(occurred.Add);
            pairs.Add(occurred);
        }
        Assert.True(pairs.Fails);
        Assert.Equal(["Liar with Crash"], pairs.Missing);
    }

    private static SimResult Run(long seed, bool extended = true, bool holders = true, bool snapshots = true,
        bool? bulk = null)
    {
        using var simulation =
            new CombinedSimulation(seed, extended: extended, holders: holders, snapshots: snapshots, bulk: bulk);
        try
        {
            return simulation.Run();
        }
        catch (Exception e)
        {
            throw new SimulationException(
                $"{e.Message}; again: {RunTotals.CommandFor(seed, SimProfiles.CombinedName)}", e);
        }
    }
}
