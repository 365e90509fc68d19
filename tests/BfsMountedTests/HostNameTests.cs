using BfsCore;
using BfsCore.Hosting;
using BfsTests.Mounted;

namespace BfsTests.Mounted;

/// <summary>What "cluster init" and "replica replace" say about hosts that the others may not reach.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class HostNameTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    // The resolver then sends no query.
    public HostNameTests() => _cluster.Variables["RES_OPTIONS"] = "attempts:0";

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Init_refuses_loopback_among_other_machines()
    {
        CommandResult init = _cluster.Bfs("cluster", "init", "--host", "localhost,b.invalid,c.invalid,d.invalid");
        Assert.Equal(2, init.ExitCode);
        Assert.Contains("the other replicas cannot reach localhost", init.Error, StringComparison.Ordinal);
        Assert.False(Directory.Exists(_cluster.Home));
    }

    [Fact]
    public void Replace_needs_force_for_a_name_that_does_not_resolve()
    {
        _cluster.Bfs("cluster", "init", "--size", "64M").Succeeded();
        ClusterConfig config = ClusterFile.Read(_cluster.Files.ClusterFile);
        ClusterFile.Write(_cluster.Files.ClusterFile, config with
        {
            WatchdogSeconds = 0,
            Replicas = [.. config.Replicas.SkipLast(1), config.Replicas[3] with { Host = "lost.invalid" }],
        });
        _cluster.Bfs("cluster", "start").Succeeded();
        CommandResult refused = _cluster.Bfs("replica", "replace", "3", "--host", "typo.invalid");
        Assert.Equal(1, refused.ExitCode);
        Assert.Contains("the name typo.invalid does not resolve here", refused.Error, StringComparison.Ordinal);
        Assert.Empty(ClusterFile.Read(_cluster.Files.ClusterFile).Changes);
        Assert.Contains("warning: the name typo.invalid",
            _cluster.Bfs("replica", "replace", "3", "--host", "typo.invalid", "--force").Succeeded().Error,
            StringComparison.Ordinal);
        // The mistake can be corrected.
        Assert.Empty(_cluster.Bfs("replica", "replace", "3", "--host", "localhost").Succeeded().Error.Trim());
    }
}
