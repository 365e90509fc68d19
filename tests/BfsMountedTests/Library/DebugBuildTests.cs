namespace BfsTests.Mounted.Library;

/// <summary>Editors build in Debug, where the compiler rejects some code that it accepts in Release.</summary>
[Collection("Building")]
public sealed class DebugBuildTests
{
    [Fact]
    [Trait("Category", "Slow")]
    [Trait("Category", "Long")]
    public void The_sources_compile_in_Debug()
    {
        using var scratch = new ClusterFixture();
        string projects = Path.Combine(Repository.Root, "BfsFs.sln");
        scratch.RunWithin(20 * 60_000, "env", "-u", RuntimeSettings.CompileDelay, "dotnet", "build", projects,
            "-c", "Debug", "-v", "quiet", "-p:RunAnalyzers=false", "-p:GenerateDocumentationFile=false",
            "-p:DebugType=none", "-nodeReuse:false", "--artifacts-path", scratch.PathOf("artifacts")).Succeeded();
    }
}
