using System.Collections.Concurrent;

namespace BfsTests.Encrypted;

/// <summary>Runs seeds of the <see cref="AdministrationRun"/>. BFS_TEST_SEEDS="FIRST COUNT" chooses others.</summary>
public sealed class AdministrationTests
{
    private const int Steps = 120;

    [Fact]
    [Trait("Category", "Slow")]
    public void Random_commands_keep_secrets_secret_and_files_readable()
    {
        int[] range = Environment.GetEnvironmentVariable("BFS_TEST_SEEDS") is { } chosen
            ? [.. chosen.Split(' ').Select(int.Parse)] : [0, TestSize.Of(20, 500)];
        ConcurrentDictionary<string, int> successes = [];

        Background.For(range[1], index =>
        {
            foreach ((string kind, int count) in Run(range[0] + index))
            {
                successes.AddOrUpdate(kind, count, (_, sum) => sum + count);
            }
        });

        TestContext.Current.TestOutputHelper!.WriteLine(string.Join(", ", successes.OrderBy(kind => kind.Key)));
        // The replicas refuse every planted keyring, and the mounts nearly every trash.
        Assert.All(successes.Where(kind => kind.Key is not ("plant" or "trash") && range[1] >= 20),
            kind => Assert.True(kind.Value > 0, $"no {kind.Key} has succeeded"));
    }

    private static Dictionary<string, int> Run(int seed)
    {
        using AdministrationRun run = new(seed);
        try
        {
            for (int step = 0; step < Steps; step++)
            {
                run.Step();
            }
            run.End();
            return run.Successes;
        }
        catch (Exception e)
        {
            throw new InvalidOperationException($"BFS_TEST_SEEDS=\"{seed} 1\" fails after:\n{run.History}", e);
        }
    }
}
