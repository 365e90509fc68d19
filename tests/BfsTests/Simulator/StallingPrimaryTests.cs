using BfsSim;
using BfsSim.Attacks;
using BfsSim.Checkers;

namespace BfsTests.Simulator;

/// <summary>
/// Five virtual minutes under each adaptive primary: correct clients keep 0.4 of their throughput, and none of their
/// operations takes more than 10 s (pitfalls 9 and 10).
/// </summary>
public sealed class StallingPrimaryTests(ITestOutputHelper output)
{
    /// <summary>The worst primary leaves less than this, and each other one more.</summary>
    private const int WorstPerMille = 600;

    public static TheoryData<int> Plans { get; } =
        [.. Enumerable.Range(0, StallPlan.All.Count).Where(plan => StallPlan.All[plan] != StallPlan.Worst)];

    [Fact]
    [Trait("Category", "Slow")]
    public void Clients_keep_their_service_under_the_worst_primary() =>
        Assert.InRange(Run(StallPlan.Worst), 400, WorstPerMille);

    [Theory]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    [MemberData(nameof(Plans))]
    public void Clients_keep_their_service_under_each_primary(int plan) =>
        Assert.InRange(Run(StallPlan.All[plan]), WorstPerMille, 1_100);

    /// <returns>The throughput that clients keep, per mille.</returns>
    private long Run(StallPlan plan)
    {
        // With seed 1 and batches of one request, the calm seconds are an eighth slower than usual: no baseline.
        long seed = plan.Cover == Cover.FullBatches && plan != StallPlan.Worst ? 2 : 1;
        using Simulation simulation = SimProfiles.Simulate(seed, options => SimProfiles.Stalled(options, plan));
        Tally tally = simulation.Run().Tally;
        (long perMille, long millis) = (tally[ServiceLevelChecker.ThroughputName], tally[ServiceLevelChecker.WaitName]);
        output.WriteLine($"{plan}: {perMille} per mille, at most {millis} ms, view {tally["highest view"]}");
        Assert.NotEqual(0, tally["lies of Staller"]);
        Assert.InRange(millis, 0, 10_000);
        return perMille;
    }
}
