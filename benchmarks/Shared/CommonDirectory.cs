using static BfsBench.SeveralMounts;

namespace BfsBench;

/// <summary>
/// Several mounts create and remove files in one directory. Each system gets a new drive, the same mounts and the same
/// warm-up; the systems run at the same time, and take turns.
/// </summary>
internal sealed class CommonDirectory(IFileSystemUnderTest[] systems, SharedLoad load, Results results)
{
    private const int FilesAtOnce = 10;
    private const int WarmUpFiles = 5000, MaxWarmUpTurns = 15;

    /// <summary>Short, so that both systems meet the same machine.</summary>
    private static readonly TimeSpan s_turnTime = TimeSpan.FromSeconds(1);

    public string Name => $"{string.Join(" and ", systems.Select(s => s.Name))}{load.Suffix}, common directory";

    public void Run(Action<string> onDone)
    {
        FileBenchmark.OnAll(systems, [], Measure);
        results.Keep();
        onDone(Name);
    }

    private void Measure(Place[] places)
    {
        List<string>[] roots = [.. places.Select(place => new List<string> { place.Directory })];
        foreach (int mounts in Counts)
        {
            for (int i = 0; i < systems.Length; i++)
            {
                while (roots[i].Count < mounts)
                {
                    roots[i].Add(systems[i].AddMount!(roots[i].Count));
                }
                Directory.CreateDirectory(Path.Combine(roots[i][0], $"common{mounts}"));
                if (load.FirstRound == 0)
                {
                    WarmUp(roots[i]);
                }
            }
            int rounds = Math.Max(load.Rounds, (int)(load.Together / s_turnTime));
            for (int turn = 0; turn < rounds * systems.Length; turn++)
            {
                // A, B, B, A, A, B, ...
                int i = (turn + (turn / systems.Length)) % systems.Length;
                results.Add($"shared-common-{mounts}{load.Suffix}", systems[i].Name, "files/s",
                    Work(roots[i], s_turnTime));
            }
        }
    }

    /// <summary>By count, not by time: .NET optimizes a method after so many calls, however slow the machine.</summary>
    private static void WarmUp(List<string> roots)
    {
        double files = 0;
        for (int turn = 0; turn < MaxWarmUpTurns && files < WarmUpFiles; turn++)
        {
            files += Work(roots, s_turnTime) * s_turnTime.TotalSeconds;
        }
    }

    private static double Work(List<string> roots, TimeSpan time) => Together(roots.Count, FilesAtOnce, time, mount =>
    {
        string[] files = [.. Enumerable.Range(0, FilesAtOnce)
            .Select(file => Path.Combine(roots[mount], $"common{roots.Count}", $"{mount}-{file}"))];
        Array.ForEach(files, Save);
        Array.ForEach(files, Posix.Unlink);
    });
}
