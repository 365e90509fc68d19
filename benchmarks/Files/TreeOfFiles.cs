using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// A tree of small files, as programs use it: copied, packed, looked through for changes and removed.
/// </summary>
/// <param name="cold">Each is done right after mounting, by a new process that knows nothing of the files.</param>
internal sealed class TreeOfFiles(int copies, bool cold) : IFileWorkload
{
    public const string Cold = "-cold";

    /// <summary>Enough for the programs of a drive to be compiled.</summary>
    private const int WarmCopies = 30;

    /// <summary>What is done to it, and by which command, in the directory that the tree is in.</summary>
    public static readonly (string Name, string Command)[] Work =
    [
        ("copy", "cp -r \"$SOURCE\" tree"),
        ("read", "tar -cf - tree | cat > /dev/null"),
        ("status", "git status --porcelain"),
        ("remove", "rm -r tree"),
    ];

    public string Name => "tree" + Suffix;

    private string Suffix => cold ? Cold : "";

    public string Description => cold ? $"{Name}: the drive is mounted anew before each step."
        : $"{Name}: {copies * SourceTree.Files.Count:#,0} source files, {copies} copies of Andrew's, on a mount that "
            + "has done the same once before; git has its own files elsewhere.";

    public string? WhyNot() => ChildProgram.Find("git") is null ? "git is missing (package git)" : null;

    /// <summary>The pass-through shows what FUSE itself costs.</summary>
    public bool TakesPart(string system, int run) =>
        system is SystemNames.PassThrough or SystemNames.Bfs or SystemNames.BfsNoRings or SystemNames.NoRep
        || (!cold && (system is SystemNames.MooseFs || SystemNames.Compared.Contains(system)));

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
