namespace BfsTests;

/// <summary>How many seeds, inputs or operations a test uses. "./test.sh --long" raises them.</summary>
internal static class TestSize
{
    public static bool IsLong { get; } = Environment.GetEnvironmentVariable("BFS_TEST_LONG") is { Length: > 0 };

    public static int Of(int usual, int longRun) => IsLong ? longRun : usual;
}
