namespace BfsSim.Mutants;

/// <summary>
/// A temporary directory with copies of the libraries' sources and of the built simulator and tests, in which one
/// mutant at a time is run. Only the library that has the protection is compiled.
/// </summary>
internal sealed class MutantWorkspace : IDisposable
{
    private const string Output = "bin/Release/net11.0";
    private const string SimulatorOutput = $"tests/BfsSim/{Output}", TestsOutput = $"tests/BfsTests/{Output}";

    private static readonly string[] _libraries = ["BfsCore", "BfsDrive", "BfsReplica", "BfsClient", "BfsTestKit"];

    private readonly string _root = Directory.CreateTempSubdirectory("bfs-mutants-").FullName;
    private readonly Dictionary<string, MutatedLibrary> _builds = [];
    private readonly IReadOnlyList<Mutant> _mutants;

    /// <param name="mutants">All that will be run.</param>
    public MutantWorkspace(string sources, IReadOnlyList<Mutant> mutants)
    {
        _mutants = mutants;
        foreach (string directory in Copied)
        {
            Copy(new DirectoryInfo(Path.Combine(sources, directory)), Path.Combine(_root, directory));
        }
        Copy(new DirectoryInfo(AppContext.BaseDirectory), Programs);
        if (mutants.Any(mutant => mutant.Test is not null))
        {
            Copy(new DirectoryInfo(Path.Combine(sources, TestsOutput)), Tests);
        }
        // For MSBuild's settings, and for tests that look for the solution above them and read files from there.
        LinkMissing(sources, _root);
        LinkMissing(Path.Combine(sources, "tests"), Path.Combine(_root, "tests"));
    }

    /// <summary>The directories that the libraries are built from.</summary>
    public static IReadOnlyList<string> Copied { get; } = [.. _libraries, "packaging"];

    /// <summary>The directory with the simulator, the command and the replica's program.</summary>
    public string Programs => Path.Combine(_root, SimulatorOutput);

    /// <summary>The directory with the program BfsTests.</summary>
    public string Tests => Path.Combine(_root, TestsOutput);

    /// <summary>The directory above the running program that holds the solution.</summary>
    public static string FindSources()
    {
        DirectoryInfo? directory = new(AppContext.BaseDirectory);
        while (directory is not null && !File.Exists(Path.Combine(directory.FullName, "BfsFs.sln")))
        {
            directory = directory.Parent;
        }
        return directory?.FullName ?? throw new InvalidOperationException("the sources are not above the program");
    }

    /// <summary>
    /// What to do if a program is not built, or is older than a library's sources; else null. An old program could
    /// fail with a newly compiled library for reasons that have nothing to do with the mutant.
    /// </summary>
    public static string? MissingBuild(string sources, bool withTests)
    {
        if (!IsUpToDate(sources, AppContext.BaseDirectory))
        {
            return "the simulator is older than the sources; run: dotnet build tests/BfsSim -c Release";
        }
        string tests = Path.Combine(sources, TestsOutput);
        if (withTests && !(File.Exists(Path.Combine(tests, UnitTests.Program)) && IsUpToDate(sources, tests)))
        {
            return "the tests are not built, or older than the sources; run: dotnet build tests/BfsTests -c Release";
        }
        return null;
    }

    /// <summary>Calls <paramref name="run"/> while the simulator or the tests have the mutated library.</summary>
    /// <exception cref="InvalidDataException">The mutant does not apply, or does not compile.</exception>
    public T With<T>(Mutant mutant, Func<T> run)
    {
        string library = mutant.Library;
        if (!_libraries.Contains(library))
        {
            throw new InvalidDataException($"{mutant.File} is in none of {string.Join(", ", _libraries)}");
        }
        if (!_builds.TryGetValue(library, out MutatedLibrary? builds))
        {
            var compiler = new LibraryCompiler(Path.Combine(_root, library), AssemblyOf(library), Programs);
            builds = new MutatedLibrary(_root, compiler, _mutants.Where(m => m.Library == library));
            _builds.Add(library, builds);
        }
        string mutated = builds.FileWith(mutant);
        string used = Path.Combine(mutant.Test is null ? Programs : Tests, AssemblyOf(library)), kept = used + ".whole";
        File.Move(used, kept);
        try
        {
            File.Copy(mutated, used);
            Environment.SetEnvironmentVariable(MutantSwitches.Variable, mutant.Name);
            return run();
        }
        finally
        {
            File.Move(kept, used, overwrite: true);
        }
    }

    public (int? Code, string Output) Simulate(params string[] arguments) =>
        Dotnet.Run(_root, [Path.Combine(Programs, "BfsSim.dll"), .. arguments]);

    public void Dispose() => Directory.Delete(_root, recursive: true);

    private static string AssemblyOf(string library) => library == "BfsClient" ? "bfs.dll" : $"{library}.dll";

    private static bool IsUpToDate(string sources, string programs) => Array.TrueForAll(_libraries, library =>
        LastEdit(new DirectoryInfo(Path.Combine(sources, library)))
        <= File.GetLastWriteTimeUtc(Path.Combine(programs, AssemblyOf(library))));

    private static DateTime LastEdit(DirectoryInfo directory) => directory.EnumerateFiles("*.cs")
        .Select(file => file.LastWriteTimeUtc).Concat(SourceDirectories(directory).Select(LastEdit))
        .DefaultIfEmpty().Max();

    private static IEnumerable<DirectoryInfo> SourceDirectories(DirectoryInfo parent) =>
        parent.EnumerateDirectories().Where(d => d.Name is not ("bin" or "obj"));

    private static void LinkMissing(string from, string to)
    {
        foreach (string entry in Directory.EnumerateFileSystemEntries(from))
        {
            string name = Path.GetFileName(entry), link = Path.Combine(to, name);
            if (name != ".git" && !Path.Exists(link))
            {
                File.CreateSymbolicLink(link, entry);
            }
        }
    }

    private static void Copy(DirectoryInfo from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (FileInfo file in from.EnumerateFiles())
        {
            file.CopyTo(Path.Combine(to, file.Name));
        }
        foreach (DirectoryInfo directory in SourceDirectories(from))
        {
            Copy(directory, Path.Combine(to, directory.Name));
        }
    }
}
