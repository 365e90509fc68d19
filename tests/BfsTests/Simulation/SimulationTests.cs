using BfsSim;

namespace BfsTests.Simulator;

/// <summary>Whole clusters in virtual time (§2.2: safety always, liveness once the network behaves).</summary>
public sealed class SimulationTests(ITestOutputHelper output)
{
    private const int FreshSeedsOfProfile = 1;

    private static readonly int FixedSeeds = TestSize.Of(100, longRun: 500);
    private static readonly int FreshSeeds = TestSize.Of(5, longRun: 100);
    private static readonly int SoakSeeds = TestSize.Of(3, longRun: 100);

    [Fact]
    public void The_same_seed_gives_the_same_trace()
    {
        for (long seed = 1; seed <= 10; seed++)
        {
            Assert.Equal(Run(seed).TraceHash, Run(seed).TraceHash);
        }
        Assert.NotEqual(Run(1).TraceHash, Run(2).TraceHash);
    }

    [Fact]
    [Trait("Category", "Slow")]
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

    /// <summary>Narrower mixes, most of them of one kind of liar each.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void Fresh_seeds_of_each_profile_violate_nothing()
    {
        long first = Random.Shared.NextInt64(1L << 40);
        foreach (string profile in SimProfiles.All.Keys)
        {
            output.WriteLine($"seeds {first} to {first + FreshSeedsOfProfile - 1} --profile {profile}");
            RunAll(first, FreshSeedsOfProfile, profile);
        }
    }

    /// <summary>
    /// BFT-PK: a replica that could not prove its stable checkpoint when it left its view says so when it can.
    /// </summary>
    [Fact]
    public void A_view_change_that_was_held_back_is_sent_later() => Run(4034, SimProfiles.SignedName);

    /// <summary>
    /// A client took tentative replies of two views, of two batches, for a certificate; both batches were undone.
    /// </summary>
    [Fact]
    public void Tentative_replies_of_two_views_are_no_certificate() => Run(754632126625, "leaver");

    [Fact]
    public void A_replica_with_a_fetched_state_speaks_again_once_its_host_saves_it() => Run(7700221, "restarts");

    /// <summary>
    /// After two restarts only a replica's VIEW-CHANGE recorded a batch that had prepared there, and it answered a read
    /// without that batch.
    /// </summary>
    [Fact]
    public void Reads_see_what_had_prepared_before_two_starts() => Run(892690981904);

    /// <summary>The machine that was lost was the primary's, and nobody else had anything to order.</summary>
    [Fact]
    public void The_primary_is_replaced_while_nobody_works() => Run(31, SimProfiles.ReplacedName);

    /// <summary>A page was damaged on disk that a batch needed which others had said to have committed.</summary>
    [Fact]
    public void What_met_a_damaged_page_has_not_been_executed() => Run(80, SimProfiles.SignedName);

    /// <summary>A disk had damaged pages that were not needed any more before the end.</summary>
    [Fact]
    public void What_is_damaged_on_a_disk_is_repaired_when_it_is_used() => Run(530519257547);

    /// <summary>The service met a damaged page of a good image when it opened, and the log began at zero.</summary>
    [Fact]
    public void A_replica_starts_whose_service_opens_on_a_damaged_page() => Run(30, SimProfiles.FilesName);

    [Fact]
    public void A_replica_starts_with_a_bad_sector_in_unused_space() => Run(30, SimProfiles.GreedyName);

    /// <summary>Two replicas saw a batch commit in one view, and did not prepare it again in a later one.</summary>
    [Fact]
    public void What_committed_in_an_earlier_view_is_told_to_who_has_prepared_it() => Run(464006628948);

    /// <summary>Two replicas reported a batch as committed to a third before they had sent their own commits.</summary>
    [Fact]
    public void What_others_say_committed_had_a_quorum() => Run(705681377387, SimProfiles.PowerName);

    /// <summary>
    /// Each seed once lost data, diverged or hung after a total power failure: a replica mistook its retained batches
    /// for ones that the others had, or had lost.
    /// </summary>
    [Theory]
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
    [InlineData(9156)] // The power fails while digests are rebuilt, and the journal is replayed once more.
    public void Replicas_go_on_together_after_a_blackout(long seed) => Run(seed, SimProfiles.BlackoutName);

    private List<SimResult> RunAll(long first, int count, string? profile = null)
    {
        var results = new SimResult[count];
        Background.For(count, i => results[i] = Run(first + i, profile));
        foreach (SimResult result in results)
        {
            output.WriteLine(result.ToString());
        }
        return [.. results];
    }

    private static SimResult Run(long seed, string? profile = null)
    {
        using var simulation = SimProfiles.Simulate(seed, profile is null ? null : SimProfiles.All[profile]);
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
}
