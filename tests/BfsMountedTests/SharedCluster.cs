namespace BfsTests.Mounted;

/// <summary>One cluster for all tests of a class that do not damage it. It starts at its first use.</summary>
public sealed class SharedCluster : IDisposable
{
    private readonly ClusterFixture _cluster = new();
    private readonly Lazy<ClusterFixture> _started;

    public SharedCluster() => _started = new Lazy<ClusterFixture>(() => _cluster.Start("--size", "64M"));

    internal ClusterFixture Cluster => _started.Value;

    public void Dispose() => _cluster.Dispose();
}
