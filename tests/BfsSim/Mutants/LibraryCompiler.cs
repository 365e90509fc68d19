using System.Text.Json.Nodes;

namespace BfsSim.Mutants;

/// <summary>
/// Compiles one library again and again. MSBuild is asked once for the compiler's arguments; each build then costs
/// one request to the compiler server, without analyzers, symbols, documentation or warnings.
/// </summary>
internal sealed class LibraryCompiler
{
    private static readonly string[] _dropped =
    [
        "/out:", "/refout:", "/doc:", "/debug", "/embed", "/sourcelink:", "/warn", "/nullable", "/noconfig",
        "/skipanalyzers",
    ];

    private readonly string _directory;
    private readonly string _compiler;
    private readonly string _responseFile;

    /// <param name="directory">A copy of the project's directory.</param>
    /// <param name="assembly">The name of the library's file.</param>
    /// <param name="programs">A directory with the built libraries that the project refers to.</param>
    public LibraryCompiler(string directory, string assembly, string programs)
    {
        _directory = directory;
        _responseFile = Path.Combine(directory, "obj", "mutant.rsp");
        Output = Path.Combine(directory, "obj", assembly);
        JsonNode answer = AskMsBuild(directory);
        _compiler = Path.Combine((string)answer["Properties"]!["RoslynTargetsPath"]!, "bincore", "csc.dll");
        IEnumerable<string> arguments = answer["Items"]!["CscCommandLineArgs"]!.AsArray()
            .Select(item => (string)item!["Identity"]!)
            .Where(argument => !Array.Exists(_dropped, d => argument.StartsWith(d, StringComparison.Ordinal)))
            .Select(argument => WithBuiltReference(argument, Path.GetDirectoryName(directory)!, programs));
        File.WriteAllLines(_responseFile,
            [.. arguments, $"/out:\"{Output}\"", "/warn:0", "/nullable:annotations", "/skipanalyzers+"]);
    }

    /// <summary>The file that <see cref="Compile"/> writes.</summary>
    public string Output { get; }

    /// <exception cref="InvalidDataException">The sources have errors.</exception>
    public void Compile()
    {
        (int? code, string errors) =
            Dotnet.Run(_directory, [_compiler, "/shared", "/noconfig", "/nologo", $"@{_responseFile}"]);
        if (code != 0)
        {
            throw new InvalidDataException(errors.Trim());
        }
    }

    private static JsonNode AskMsBuild(string directory)
    {
        string answer = Path.Combine(directory, "arguments.json");
        (int? code, string output) = Dotnet.Run(directory,
        [
            "msbuild", "-restore", "-t:PrepareResources;Compile", "-m:1", "-v:q", "-p:Configuration=Release",
            "-p:NuGetAudit=false", "-p:RunAnalyzers=false", "-p:EnableNETAnalyzers=false",
            "-p:EnforceCodeStyleInBuild=false", "-p:BuildProjectReferences=false", "-p:SkipCompilerExecution=true",
            "-p:ProvideCommandLineArgs=true", "-getItem:CscCommandLineArgs", "-getProperty:RoslynTargetsPath",
            $"-getResultOutputFile:{answer}",
        ]);
        return code == 0 ? JsonNode.Parse(File.ReadAllText(answer))!
            : throw new InvalidOperationException($"MSBuild failed in {directory}:\n{output}");
    }

    /// <summary>The other projects are not built in the workspace: their libraries come from the programs.</summary>
    private static string WithBuiltReference(string argument, string workspace, string programs) =>
        argument.StartsWith("/reference:", StringComparison.Ordinal)
        && argument.Contains(workspace, StringComparison.Ordinal)
            ? $"/reference:\"{Path.Combine(programs, Path.GetFileName(argument.TrimEnd('"')))}\"" : argument;
}
