namespace BfsBench;

/// <summary>Copies this machine's C headers, whose sizes vary more than those of the generated tree.</summary>
internal sealed class RealTree : IFileWorkload
{
    private const string Source = "/usr/include", WarmUpSource = Source + "/linux";

    public string Name => "include";

    public string Description => $"include: cp -r {Source}, "
        + $"{Directory.EnumerateFiles(Source, "*", SearchOption.AllDirectories).Count():#,0} files.";

    public string? WhyNot() =>
        Directory.Exists(WarmUpSource) ? null : $"{WarmUpSource} is not there (package linux-libc-dev)";

    public int Rounds => 5;

    public void WarmUp(string directory)
    {
        // Fills the page cache with the source.
        ChildProgram.Run("sh", "-c", $"tar -cf - -C {Source} . | cat > /dev/null");
        ChildProgram.Run("cp", "-r", WarmUpSource, directory);
    }

    public void Run(Place place, Results results)
    {
        string target = Path.Combine(place.Directory, "tree");
        results.Add("include-copy", place.System, "s",
            TreeWorkloads.Time(() => ChildProgram.Run("cp", "-r", Source, target)));
        TreeWorkloads.Remove(target);
    }
}
