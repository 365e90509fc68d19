using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>The file systems to compare. Another cluster configuration needs one more line here.</summary>
internal static class SystemCatalog
{
    /// <summary>T_w of BFS-PR: the thesis' window of 1.5 minutes (§8.6.3), seconds.</summary>
    private const int WatchdogSeconds = 60;

    /// <summary>So that a short turn sees recoveries too.</summary>
    private const int QuickWatchdogSeconds = 20;

    private const string RingSwitch = "/sys/module/fuse/parameters/enable_uring";

    private static bool KernelOffersRings => File.Exists(RingSwitch) && File.ReadAllText(RingSwitch).StartsWith('Y');

    /// <summary>BFS with each way of keeping large files.</summary>
    public static IReadOnlyList<(string Name, DataLayout Data)> Layouts { get; } =
    [
        (SystemNames.Bfs, DataLayout.Copies), (SystemNames.BfsCoded, DataLayout.Coded),
        (SystemNames.BfsPages, DataLayout.Pages),
    ];

    /// <summary>In the order in which they are measured: BFS beside what it is compared with most.</summary>
    /// <param name="earlierRoot">A built copy of the project, to measure too.</param>
    public static IReadOnlyList<IFileSystemUnderTest> All(bool quick, string? earlierRoot = null) =>
    [
        new BfsMount(SystemNames.Bfs, [], change: null) { Data = DataLayout.Copies },
        new BfsMount(SystemNames.NoRep, ["--no-rep"], config => config),
        new BfsMount(SystemNames.BfsCoded, [], change: null) { Data = DataLayout.Coded },
        new BfsMount(SystemNames.BfsPages, [], change: null) { Data = DataLayout.Pages },
        .. earlierRoot is null ? [] : (BfsMount[])
            [new(SystemNames.BfsEarlier, [], change: null, program: Project.BfsProgramIn(earlierRoot))],
        new BfsMount(SystemNames.BfsNoRings, [], config => config with { WatchdogSeconds = 0 }, "nouring"),
        new BfsMount(SystemNames.BfsSync, [], config => config with { WatchdogSeconds = 0 }, mountOptions: "sync"),
        new BfsMount(SystemNames.BfsPr, [], config => config with { WatchdogSeconds = quick
            ? QuickWatchdogSeconds : WatchdogSeconds }),
        new BfsMount(SystemNames.BfsPk, ["--bft-pk"], config => config),
        new LocalDirectory(),
        new PassThroughDrive(),
        new GlusterVolume(),
        new MooseFsVolume(),
        new CephVolume(),
    ];

    /// <summary>The selected systems that can run here. Warns once about each of the others.</summary>
    public static IReadOnlyList<IFileSystemUnderTest> Usable(IEnumerable<IFileSystemUnderTest> candidates,
        BenchmarkSettings settings, Results results)
    {
        var usable = new List<IFileSystemUnderTest>();
        foreach (IFileSystemUnderTest system in candidates.Where(s => settings.Selects(s.Name)
            && (s.Name != SystemNames.BfsNoRings || KernelOffersRings)))
        {
            if (system.WhyNot() is not { } reason)
            {
                usable.Add(system);
                continue;
            }
            string note = $"{system.Name} was left out: {reason}";
            if (!results.Notes.Contains(note))
            {
                Output.Warn(note);
                results.Note(note);
            }
        }
        return usable.Count > 0 ? usable : throw new BenchException("none of the systems can run here");
    }
}
