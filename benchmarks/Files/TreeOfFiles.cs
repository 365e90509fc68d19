using System.Diagnostics;

namespace BfsBench;

/// <summary>Copies a tree of small files, archives it, checks it for changes and removes it.</summary>
/// <param name="cold">Remount before each step, so that all caches are empty.</param>
internal sealed class TreeOfFiles(int copies, bool cold) : IFileWorkload
{
    public const string Cold = "-cold";

    /// <summary>Enough for the JIT compiler to warm up the drive's processes.</summary>
    private const int WarmCopies = 30;

    /// <summary>The steps and their commands, which run in the tree's parent directory.</summary>
    public static readonly (string Name, string Command)[] Work =
    [
        ("copy", "cp -r \"$SOURCE\" tree"),
        ("read", "tar -cf - tree | cat > /dev/null"),
        ("status", "git status --porcelain"),
        ("remove", "rm -r tree"),
    ];

    public string Name => "tree" + Suffix;

    private string Suffix => cold ? Cold : "";

    public string Description => cold ? $"{Name}: the drive is remounted before each step."
        : $"{Name}: {copies * SourceTree.Files.Count:#,0} source files, {copies} copies of Andrew's, on a mount that "
            + "has done the same once before; git has its own files elsewhere.";

    public string? WhyNot() => ChildProgram.Find("git") is null ? "git is missing (package git)" : null;

    /// <summary>The pass-through shows what FUSE itself costs.</summary>
    public bool TakesPart(string system, int run) =>
        system is SystemNames.PassThrough or SystemNames.Bfs or SystemNames.BfsNoRings or SystemNames.NoRep
            or SystemNames.SyncVotes or SystemNames.BfsSlowDisk or SystemNames.SyncVotesSlowDisk
            or SystemNames.BfsEarlier or SystemNames.Plain or SystemNames.Encrypted or SystemNames.Gocryptfs
        || (!cold && system is SystemNames.BfsCoded or SystemNames.GlusterFs or SystemNames.MooseFs
            or SystemNames.CephFs);

    public int Rounds => 5;

    public void WarmUp(string directory) => Do(new Place("", directory), Math.Min(copies, WarmCopies), (_, _) => { });

    public void Run(Place place, Results results) =>
        Do(place, copies, (what, seconds) => results.Add($"tree-{what}{Suffix}", place.System, "s", seconds));

    private void Do(Place place, int count, Action<string, double> onDone)
    {
        using var scratch = new Scratch("tree", inMemory: true);
        string source = scratch.Make("source");
        for (int i = 0; i < count; i++)
        {
            SourceTree.WriteTo(Directory.CreateDirectory(Path.Combine(source, $"copy{i}")).FullName);
        }
        double Run(string command)
        {
            var start = new ProcessStartInfo("sh", ["-ec", command]) { WorkingDirectory = place.Directory };
            start.Environment["SOURCE"] = source;
            start.Environment["GIT_DIR"] = scratch.In("git");
            start.Environment["GIT_WORK_TREE"] = place.Directory;
            long begin = Stopwatch.GetTimestamp();
            ChildProgram.Run(start);
            return Stopwatch.GetElapsedTime(begin).TotalSeconds;
        }
        foreach ((string what, string command) in Work)
        {
            if (what == "status")
            {
                Run("git init -q && git add tree");
            }
            if (cold)
            {
                place.Remount?.Invoke();
            }
            onDone(what, Run(command));
        }
    }
}
