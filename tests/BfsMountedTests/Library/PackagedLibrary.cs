using System.Diagnostics;

namespace BfsTests.Mounted.Library;

/// <summary>
/// The packages as scripts/package.sh makes them, and the examples as projects outside the repository that use
/// them.
/// </summary>
public sealed class PackagedLibrary : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(10);

    private readonly TempDirectory _directory = new();
    private readonly string _root = Repository.Root;

    public PackagedLibrary()
    {
        string packages = _directory.File("packages");
        Run(_root, Path.Combine(_root, "scripts", "package.sh"), "library", "--output", packages, "--version", Version);
        File.WriteAllText(_directory.File("nuget.config"), $"""
            <configuration>
              <packageSources>
                <clear />
                <add key="bfs" value="{packages}" />
              </packageSources>
            </configuration>
            """);
    }

    /// <summary>Of no other build: what was installed once stays installed.</summary>
    private static string Version { get; } = $"0.1.{Environment.ProcessId % 60_000}";

    public string PackageFile(string id) => Path.Combine(_directory.File("packages"), $"{id}.{Version}.nupkg");

    /// <summary>Copies an example, as a new user would, and builds it.</summary>
    /// <param name="change">What is to become of each file's text.</param>
    /// <returns>Its directory and its program.</returns>
    public (string Directory, string Program) Build(string example, Func<string, string>? change = null)
    {
        string directory = _directory.File(change is null ? example : example + "-changed");
        System.IO.Directory.CreateDirectory(directory);
        foreach (string file in System.IO.Directory.GetFiles(Path.Combine(_root, "examples", example)))
        {
            string text = File.ReadAllText(file);
            File.WriteAllText(Path.Combine(directory, Path.GetFileName(file)), change?.Invoke(text) ?? text);
        }
        Run(directory, "dotnet", "build", "--nologo", "-v", "quiet", "-o", Path.Combine(directory, "built"));
        return (directory, Path.Combine(directory, "built", example + ".dll"));
    }

    public void Dispose() => _directory.Dispose();

    private void Run(string directory, string program, params string[] arguments)
    {
        ProcessStartInfo start = new(program, arguments)
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        // Nothing of this is to stay on the machine; all other packages are there since this test was built.
        string installed = Environment.GetEnvironmentVariable("NUGET_PACKAGES")
            ?? Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");
        start.Environment["NUGET_PACKAGES"] = _directory.File("installed");
        start.Environment["NUGET_FALLBACK_PACKAGES"] = installed;
        start.Environment["MSBUILDDISABLENODEREUSE"] = "1";
        using Process process = Process.Start(start)!;
        Task<string> errors = process.StandardError.ReadToEndAsync();
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        bool hasEnded = process.WaitForExit(Timeout);
        Assert.True(hasEnded, $"{program} takes too long");
        Assert.True(process.ExitCode == 0, $"{program} {string.Join(' ', arguments)}: {output.Result}{errors.Result}");
    }
}
