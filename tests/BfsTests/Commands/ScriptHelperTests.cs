using BfsTests.Mounted;

namespace BfsTests.Commands;

/// <summary>scripts/common.sh.</summary>
public sealed class ScriptHelperTests
{
    /// <summary>The functions stand for a machine without .NET, whose apt knows nothing until it has updated.</summary>
    [Fact]
    public void A_fresh_container_updates_its_package_lists_to_find_the_SDK()
    {
        using var scratch = new ClusterFixture();
        string output = scratch.Work(scratch.PathOf(""), $$"""
            BFS_ROOT='{{ClusterFixture.Project}}'
            . "$BFS_ROOT/scripts/common.sh"
            find_dotnet() { [ -e installed ]; }
            apt-cache() { [ -e updated ]; }
            as_root() { case "$*" in *update*) touch updated ;; *install*dotnet-sdk-10.0) touch installed ;; esac; }
            require_sdk
            ls
            """);
        Assert.EndsWith("installed\nupdated\n", output, StringComparison.Ordinal);
    }
}
