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
    [InlineData(2603)] // A member change is ordered again while a cut-off replica still has it in an undone batch.
    [InlineData(4968)] // Key refreshes kept the others from following a replica that had left its view.
    [InlineData(4989)] // Replicas agree after a reboot of all, before they have run their logged batches again.
    [InlineData(6167)] // The power fails before a successor's log says that it votes.
    [InlineData(7998)] // A replica that missed a cold restart fetches the new state, and is still in its old view.
    [InlineData(14553)] // A replacement is confirmed while a replica that missed the cold restart is still silent.
    [InlineData(210)] // A liar forwards requests first, and gets the KEY-REQUEST that their client needs.
    [InlineData(3511)] // A batch outlives the ones before it, and its request gets another result.
    [InlineData(16152)] // A batch had prepared only at the replica that kept its power, and another one stays off.
    public void A_seed_that_once_failed_passes(long seed) =>
        Assert.True(Run(seed, extended: false, holders: false, snapshots: false, bulk: false).Operations > 0);

    [Theory]
    [InlineData(1603)] // A restarted replica that is not blank hears the votes of an erased first start, and new ones.
    [InlineData(9233)] // A power failure erases every vote of the first view, which must not be used again.
    [InlineData(4599)] // A replica has missed a move, and those that restarted since can vouch for nothing.
    [InlineData(5985)] // Two replicas have missed a move, and only one other can be reached.
    [InlineData(13427)] // A recovering replica has missed a move, and the successor that could vouch is blank.
    [InlineData(12658)] // Only the replica that moved, which cannot be reached, could be the second voucher.
    [InlineData(19201)] // A replica that ended on a full disk restarts by itself while its recovery is due.
    [InlineData(5848)] // A replica whose disk has denied a stable checkpoint stays away.
    public void A_seed_with_extended_changes_that_once_failed_passes(long seed) =>
        Assert.True(Run(seed, holders: false, snapshots: false, bulk: false).Operations > 0);

    [Theory]
    [InlineData(8232)] // The bytes between two handles in a result look like a third, which another client holds.
    [InlineData(15678)] // A replica replays a history that was undone, just before a change at those numbers.
    public void A_seed_with_holders_that_once_failed_passes(long seed) =>
        Assert.True(Run(seed, snapshots: false, bulk: false).Operations > 0);

    [Theory]
    [InlineData(9759)] // A replica misses a cold restart, catches up on its own history, and enters a later view.
    [InlineData(13498)] // The same, within the first ten batches.
    public void A_seed_with_snapshots_that_once_failed_passes(long seed) => Assert.True(Run(seed).Operations > 0);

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
