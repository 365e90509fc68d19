namespace BfsBench;

/// <summary>What is mounted now.</summary>
internal static class Mounts
{
    private const int TimeoutMillis = 10_000;

    /// <summary>Whether something is mounted on a directory.</summary>
    public static bool Has(string path) => All().Contains(path);

    /// <summary>Waits until a program in the background has mounted something.</summary>
    /// <exception cref="BenchException">It has not, for a long time.</exception>
    public static void WaitFor(string path, string program)
    {
        for (int i = 0; !Has(path); i++)
        {
            if (i == TimeoutMillis / 10)
            {
                throw new BenchException($"{program} did not mount");
            }
            Thread.Sleep(10);
        }
    }

    /// <summary>The mount points below a directory, in the order in which they were mounted.</summary>
    public static IEnumerable<string> Below(string path) =>
        All().Where(m => m.StartsWith(path + "/", StringComparison.Ordinal));

    private static string[] All() => [.. File.ReadAllLines("/proc/self/mounts").Select(line => line.Split(' ')[1])];
}
