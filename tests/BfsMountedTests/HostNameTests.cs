namespace BfsTests.Mounted;

/// <summary>What "cluster init" and "replica replace" say about hosts that the others may not reach.</summary>
[Collection("Mounted")]
public sealed class HostNameTests : ClusterTest
{
    // The resolver then sends no query.
    public HostNameTests() => Cluster.Variables["RES_OPTIONS"] = "attempts:0";

    [Fact]
    public void Init_refuses_loopback_among_other_machines()
    {
        CommandResult init = Cluster.Bfs("cluster", "init", "--host", "localhost,b.invalid,c.invalid,d.invalid");
        Assert.Equal(2, init.ExitCode);
        Assert.Contains("the other replicas cannot reach localhost", init.Error);
        Assert.False(Directory.Exists(Cluster.Home));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Replace_needs_force_for_a_name_that_does_not_resolve()
    {
        Cluster.Init("--size", "64M", "--tolerate", "byzantine");
        Cluster.Configure(config => config with
        {
            Replicas = [.. config.Replicas.SkipLast(1), config.Replicas[3] with { Host = "lost.invalid" }],
        });
        Bfs("cluster", "start");
        CommandResult refused = Cluster.Bfs("replica", "replace", "3", "--host", "typo.invalid");
        Assert.Equal(1, refused.ExitCode);
        Assert.Contains("the name typo.invalid does not resolve here", refused.Error);
        Assert.Empty(Cluster.Config.Changes);
        Assert.Contains("warning: the name typo.invalid",
            Cluster.Bfs("replica", "replace", "3", "--host", "typo.invalid", "--force").Succeeded().Error);
        // The mistake can be corrected.
        Assert.Empty(Cluster.Bfs("replica", "replace", "3", "--host", "localhost").Succeeded().Error.Trim());
    }
}
