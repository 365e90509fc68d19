namespace BfsTests;

/// <summary>A program that ./test.sh does not install, because that would take too long.</summary>
internal static class OptionalProgram
{
    /// <summary>Its path; the test is skipped if it is not on the PATH.</summary>
    public static string Require(string name)
    {
        string? path = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':')
            .Select(directory => Path.Combine(directory, name)).FirstOrDefault(File.Exists);
        Assert.SkipWhen(path is null, $"needs {name}; see scripts/monitoring-trial.sh");
        return path;
    }
}
