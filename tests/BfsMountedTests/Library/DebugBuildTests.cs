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
        scratch.RunWithin(20 * 60_000, "bash", "-c", """
            . "$0/scripts/common.sh"
            run_sdk build "$0/BfsFs.sln" -c Debug -v quiet -nodeReuse:false -p:RunAnalyzers=false \
              -p:GenerateDocumentationFile=false -p:DebugType=none --artifacts-path "$1"
            """, Repository.Root, scratch.PathOf("artifacts")).Succeeded();
    }
}
