using Spectre.Console;

namespace BfsBench;

/// <summary>An encrypted directory beside a plain one and gocryptfs (docs/reference/performance.md).</summary>
internal static class EncryptionBenchmark
{
    private const int QuickTreeCopies = 10;
    private const int TreeCopies = 30;
    private const int QuickMegabytes = 256;

    public static IReadOnlyList<string> PartNames => [.. Workloads(new()).Select(workload => workload.Name)];

    public static void Run(BenchmarkSettings settings, Results results) => FileBenchmark.Run("directories",
        [.. Workloads(settings).Where(workload => settings.Includes(workload.Name))], settings.Runs ?? 1, settings,
        results, SystemNames.Private.Select(name => new PrivateDirectory(name)));

    public static void Print(IAnsiConsole console, IReadOnlyList<Figure> figures) => RatioTable.Print(console, figures,
    [
        ("encrypted / plain", SystemNames.Encrypted, SystemNames.Plain),
        ("encrypted / gocryptfs", SystemNames.Encrypted, SystemNames.Gocryptfs),
    ]);

    private static IFileWorkload[] Workloads(BenchmarkSettings settings) =>
    [
        new PostMarkProgram(new PostMarkSize(settings.Scale ?? BenchmarkCatalog.Scale(settings.Size))),
        new TreeOfFiles(settings.Quick ? QuickTreeCopies : TreeCopies, cold: false),
        new SequentialFiles("large", settings.Quick ? QuickMegabytes : SequentialFiles.UsualMegabytes, once: false)
        {
            IsBrief = true,
        },
    ];
}
