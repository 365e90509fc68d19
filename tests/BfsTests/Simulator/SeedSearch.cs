namespace BfsTests.Simulator;

/// <summary>
/// A seed gives another run whenever the engine or the simulator changes. A test that needs an event therefore runs
/// seeds until one contains it. Every run on the way must pass too.
/// </summary>
internal static class SeedSearch
{
    /// <summary>An event of one run in five is missed once in 7 000 searches. Rarer ones need a script.</summary>
    private const int MaxSeeds = 40;

    /// <param name="what">The event, for the failure's message.</param>
    /// <param name="contains">Runs a seed, and returns whether the event occurred.</param>
    public static void Find(long first, string what, Func<long, bool> contains)
    {
        for (long seed = first; seed < first + MaxSeeds; seed++)
        {
            if (contains(seed))
            {
                TestContext.Current.TestOutputHelper?.WriteLine($"seed {seed} contains {what}");
                return;
            }
        }
        Assert.Fail($"none of the seeds {first} to {first + MaxSeeds - 1} contains {what}; "
            + "make the event more likely, or script it");
    }
}
