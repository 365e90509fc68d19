namespace BfsBench;

/// <summary>Where the project's other programs are.</summary>
internal static class Project
{
    /// <summary>The project's directory: the one above this program that has the solution.</summary>
    public static string Root { get; } = FindRoot();

    /// <summary>The native bfs that ./bfs names, or else the one that was built together with this program.</summary>
    public static string BfsProgram => Environment.GetEnvironmentVariable("BFS_PROGRAM") ?? AssemblyIn(Root);

    /// <summary>The bfs command of a copy of the project. Releases up to 1.2.0 have no native one.</summary>
    public static string BfsProgramIn(string root)
    {
        string native = Path.Combine(root, Path.GetRelativePath(Root, BfsProgram));
        return File.Exists(native) ? native : AssemblyIn(root);
    }

    /// <summary>Releases up to 1.1.0 are built for .NET 10.</summary>
    private static string AssemblyIn(string root)
    {
        bool isDebug = AppContext.BaseDirectory.Contains("/Debug/", StringComparison.Ordinal);
        string output = Path.Combine(root, "BfsClient", "bin", isDebug ? "Debug" : "Release");
        string present = Path.Combine(output, "net11.0", "bfs.dll");
        string earlier = Path.Combine(output, "net10.0", "bfs.dll");
        return !File.Exists(present) && File.Exists(earlier) ? earlier : present;
    }

    private static string FindRoot()
    {
        string? directory = AppContext.BaseDirectory;
        while (directory is not null && !File.Exists(Path.Combine(directory, "BfsFs.sln")))
        {
            directory = Path.GetDirectoryName(directory);
        }
        return directory ?? throw new BenchException("the benchmarks run from the project's directory: ./bfs bench");
    }
}
