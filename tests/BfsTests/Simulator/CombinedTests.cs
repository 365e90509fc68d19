using BfsSim;
using BfsSim.Combined;
using BfsSim.Services;

namespace BfsTests.Simulator;

/// <summary>The simulation that combines all faults and operations.</summary>
public sealed class CombinedTests(ITestOutputHelper output)
{
    private const int FixedSeeds = 120;

    /// <summary>Each change of the engine moves rare pairs to other seeds, so more may be needed.</summary>
    private const int MaxSeeds = 2 * FixedSeeds;

    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void Fixed_seeds_violate_nothing_and_miss_no_pair_of_features()
    {
        var results = new SimResult[FixedSeeds];
        Background.For(FixedSeeds, i => results[i] = Run(1 + i));
        var pairs = new PairTable();
        Array.ForEach(results, result => pairs.Add(((CombinedResult)result).Occurred));
        for (int seed = 1; seed <= FixedSeeds && pairs.Missing.Exists(HasChunks); seed++)
        {
            pairs.Add(((CombinedResult)Run(seed, SimProfiles.ChunksName)).Occurred);
        }
        for (int seed = 1; seed <= FixedSeeds && pairs.Missing.Exists(HasPlaces); seed++)
        {
            pairs.Add(((CombinedResult)Run(seed, SimProfiles.PlacesName)).Occurred);
        }
        bool hasLoss = Array.Exists(results, ReportsLoss);
        for (int seed = FixedSeeds + 1; seed <= MaxSeeds && (pairs.Missing.Count > 0 || !hasLoss); seed++)
        {
            var result = (CombinedResult)Run(seed);
            pairs.Add(result.Occurred);
            hasLoss |= ReportsLoss(result);
        }
        using var table = new StringWriter();
        pairs.Write(table);
        output.WriteLine(table.ToString());
        Assert.Empty(pairs.Missing);
        Assert.True(hasLoss, "no client was told of lost operations");
    }

    /// <summary>A deserter sends 4 000 lies a second while a replica waits 14 s before its cold restart.</summary>
    [Fact]
    public void The_limit_on_events_leaves_out_a_deserters_flood()
    {
        var tally = new Tally();
        Assert.True(World.AreTooMany(3_000_000, tally));
        tally.Add("lies of Deserter", 14 * 4_000);
        Assert.False(World.AreTooMany(3_000_000, tally));
        Assert.True(World.AreTooMany(5_000_000, tally));
    }

    /// <summary>These once needed a reboot of all. PowerFailureProgressTests has their events.</summary>
    [Theory]
    [InlineData(31190)]
    [InlineData(5848)]
    [InlineData(14553)]
    [InlineData(16152)]
    [InlineData(500014)]
    [Trait("Category", "Slow")]
    public void A_seed_with_power_failures_passes_without_a_reboot(long seed)
    {
        FeatureSet occurred = ((CombinedResult)Run(seed)).Occurred;
        Assert.Contains([Feature.PartialPowerFailure, Feature.TotalPowerFailure, Feature.RackFailure], occurred.Has);
    }

    /// <summary>Two replicas' images are below their low water marks, and only two others are ahead.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void An_image_below_the_low_water_mark_stays_a_copy_of_durable_data()
    {
        var result = (CombinedResult)Run(14451);
        Assert.True(result.Occurred.Has(Feature.TotalPowerFailure));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Seeds_of_outages_restore_lost_votes_and_follow_the_manual_for_lost_disks()
    {
        var results = new SimResult[40];
        Background.For(results.Length, i =>
        {
            using ISimulation simulation = SimProfiles.Create(1 + i, SimProfiles.OutagesName);
            results[i] = simulation.Run();
        });
        Assert.Contains(results, result => result.Tally["votes restored by receipts"] > 0);
        Assert.Contains(results, result => result.Tally[Operator.NeededName] > 0);
    }

    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void Seeds_of_transfers_meet_power_failures_view_changes_and_full_disks()
    {
        var results = new SimResult[24];
        Background.For(results.Length, i =>
        {
            using ISimulation simulation = SimProfiles.Create(1 + i, SimProfiles.TransfersName);
            results[i] = simulation.Run();
        });
        Assert.All(["a total power failure", "a view change", "a full disk"],
            what => Assert.Contains(results, result => result.Tally[$"transfer meets {what}"] > 0));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Seeds_of_chunks_attach_read_repair_and_drop_them()
    {
        var results = new SimResult[TestSize.Of(8, 100)];
        Background.For(results.Length, i => results[i] = Run(1 + i, SimProfiles.ChunksName));
        Assert.All([ChunkChecker.AttachedName, ChunkChecker.ReadName, ChunkChecker.FreedName, ChunkEnding.RepairedName],
            what => Assert.Contains(results, result => result.Tally[what] > 0));
    }

    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void Seeds_of_places_register_guests_and_siblings_and_let_them_lapse()
    {
        string[] missing = [PlaceNemesis.GuestsName, PlaceNemesis.SiblingsName, PlaceNemesis.LapsesName];
        for (int seed = 1; seed <= MaxSeeds && missing.Length > 0; seed++)
        {
            Tally tally = Run(seed, SimProfiles.PlacesName).Tally;
            missing = Array.FindAll(missing, what => tally[what] == 0);
        }
        Assert.Empty(missing);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Seeds_of_encryption_race_for_blocks_change_keys_and_refuse_plaintext()
    {
        string[] missing = [.. EncryptedWorkload.Events];
        for (int seed = 1; seed <= MaxSeeds && missing.Length > 0; seed++)
        {
            Tally tally = Run(seed, SimProfiles.EncryptionName).Tally;
            missing = Array.FindAll(missing, what => tally[what] == 0);
        }
        Assert.Empty(missing);
    }

    [Fact]
    [Trait("Category", "Slow")]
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

    private static bool ReportsLoss(SimResult result) => result.Tally["losses reported to clients"] > 0;

    private static bool HasChunks(string pair) => pair.EndsWith(nameof(Feature.ChunkWrite), StringComparison.Ordinal);

    private static bool HasPlaces(string pair) => pair.EndsWith(nameof(Feature.ReusedPlace), StringComparison.Ordinal)
        || pair.EndsWith(nameof(Feature.ConfinedClient), StringComparison.Ordinal);

    private static SimResult Run(long seed, string profile = SimProfiles.CombinedName)
    {
        using ISimulation simulation = SimProfiles.Create(seed, profile);
        try
        {
            return simulation.Run();
        }
        catch (Exception e)
        {
            throw new SimulationException($"{e.Message}; again: {RunTotals.CommandFor(seed, profile)}", e);
        }
    }
}
