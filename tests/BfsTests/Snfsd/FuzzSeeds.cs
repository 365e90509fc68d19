using System.Globalization;

namespace BfsTests.Snfsd;

/// <summary>The seeds of a random test. BFS_FUZZ_SEEDS=FIRST-LAST runs others, or more.</summary>
internal static class FuzzSeeds
{
    private const int MaxFailures = 5;

    private static string? Chosen => Environment.GetEnvironmentVariable("BFS_FUZZ_SEEDS");

    public static bool AreChosen => Chosen is not null;

    public static void Run(int usualCount, Action<ulong> test)
    {
        ulong[] range = [.. (Chosen ?? $"1-{usualCount}").Split('-')
            .Select(n => ulong.Parse(n, CultureInfo.InvariantCulture))];
        List<string> failures = [];
        for (ulong seed = range[0]; seed <= range[^1] && failures.Count < MaxFailures; seed++)
        {
            if (Record.Exception(() => test(seed)) is { } failure)
            {
                failures.Add($"repeat with BFS_FUZZ_SEEDS={seed}: {failure}");
            }
            else if (AreChosen && seed % 50 == 0)
            {
                Console.WriteLine($"seed {seed} passed");
            }
        }
        Assert.True(failures.Count == 0, string.Join('\n', failures));
    }
}
