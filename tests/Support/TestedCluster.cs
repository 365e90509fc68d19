namespace BfsTests;

/// <summary>
/// The cluster that mounted tests get unless they ask for another: four Byzantine replicas, or as many crash-only ones
/// as BFS_TEST_CRASH_ONLY says.
/// </summary>
internal static class TestedCluster
{
    private const string Variable = "BFS_TEST_CRASH_ONLY";

    public static int N { get; } = Environment.GetEnvironmentVariable(Variable) switch
    {
        null or "" => 4,
        "3" => 3,
        "5" => 5,
        string other => throw new InvalidOperationException($"{Variable} must be 3 or 5, not '{other}'"),
    };

    public static bool IsCrashOnly => N != 4;

    public static int F => (N - 1) / (IsCrashOnly ? 2 : 3);

    public static int Quorum => N - F;

    public static int[] All => [.. Enumerable.Range(0, N)];

    public static int Last => N - 1;

    /// <summary>The last f replicas: the drive just works without them.</summary>
    public static int[] Spare => All[Quorum..];

    /// <summary>The last f+1 replicas: the drive stops without them.</summary>
    public static int[] TooMany => All[(Quorum - 1)..];

    /// <summary>For the commands that create a cluster.</summary>
    public static string[] Options => IsCrashOnly ? ["--tolerate", "crashes", "--replicas", $"{N}"] : [];

    public static void SkipUnlessLiesAreTolerated() =>
        Assert.SkipWhen(IsCrashOnly, "it needs a liar, which a crash-only cluster does not tolerate");
}
