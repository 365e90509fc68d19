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
    public static TheoryData<int> Plans { get; } =
        [.. Enumerable.Range(0, StallPlan.All.Count).Where(plan => StallPlan.All[plan] != StallPlan.Worst)];

    [Fact]
    [Trait("Category", "Slow")]
    public void Clients_keep_their_service_under_the_worst_primary() => Run(StallPlan.Worst);

    [Theory]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    [MemberData(nameof(Plans))]
    public void Clients_keep_their_service_under_each_primary(int plan) => Run(StallPlan.All[plan]);

    private void Run(StallPlan plan)
    {
        using Simulation simulation = SimProfiles.Simulate(1, options => SimProfiles.Stalled(options, plan));
        Tally tally = simulation.Run().Tally;
        (long perMille, long millis) = (tally[ServiceLevelChecker.ThroughputName], tally[ServiceLevelChecker.WaitName]);
        output.WriteLine($"{plan}: {perMille} per mille, at most {millis} ms, view {tally["highest view"]}");
        Assert.NotEqual(0, tally["lies of Staller"]);
        Assert.InRange(perMille, 400, 1_100);
        Assert.InRange(millis, 0, 10_000);
    }
}
