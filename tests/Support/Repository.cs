namespace BfsTests;

/// <summary>The sources that the tests were built from.</summary>
internal static class Repository
{
    /// <summary>The directory that has bfs and mount.sh.</summary>
    public static string Root { get; } = FindRoot();

    /// <summary>A file that a project has built in the same configuration as the tests.</summary>
    public static string Built(string project, string file)
    {
        var output = new DirectoryInfo(AppContext.BaseDirectory);
        return Path.Combine(Root, project, "bin", output.Parent!.Name, output.Name, file);
    }

    private static string FindRoot()
    {
        string? directory = AppContext.BaseDirectory;
        while (directory is not null && !File.Exists(Path.Combine(directory, "BfsFs.sln")))
        {
            directory = Path.GetDirectoryName(directory);
        }
        return directory ?? throw new InvalidOperationException("the tests are not in the project's directory");
    }
}
