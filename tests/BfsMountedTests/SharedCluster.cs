namespace BfsTests.Mounted;

/// <summary>
/// A running cluster that the tests of a collection borrow in turn. A borrower may mount, unmount, and stop or kill
/// processes other than the primary. It leaves no changed settings, members or snapshots behind.
/// </summary>
public sealed class SharedCluster : IDisposable
{
    private ClusterFixture? _cluster;
    private string[] _options = [];
    private string[] _drives = [];
    private List<int> _processes = [];
    private bool _isLent;

    /// <summary>Mounts stay for the next test if it wants the same, and no process has started or ended.</summary>
    /// <param name="options">Those of each mount. The first is client 1024. The drive is empty.</param>
    internal (ClusterFixture Cluster, string[] Drives) Lend(string[] options)
    {
        // The last borrower has failed, and may have left anything.
        if (_isLent)
        {
            Dispose();
        }
        _isLent = true;
        if (_cluster is null)
        {
            _cluster = new ClusterFixture();
            Mount(_cluster.Start("--size", "256M"), options);
        }
        else if (!options.SequenceEqual(_options) || !_cluster.Processes().SequenceEqual(_processes))
        {
            Repair(_cluster);
            Mount(_cluster, options);
        }
        _cluster.Work(_cluster.PathOf(""), "ls | sed '/^home$/d; /^shared-/d' | xargs -rd '\\n' rm -rf");
        if (_drives is [var first, ..])
        {
            _cluster.Work(first, "find . -mindepth 1 -delete");
        }
        return (_cluster, _drives);
    }

    /// <summary>After a test that has not failed.</summary>
    internal void TakeBack() => _isLent = false;

    public void Dispose()
    {
        ClusterFixture? cluster = _cluster;
        _cluster = null;
        cluster?.Dispose();
    }

    private void Mount(ClusterFixture cluster, string[] options)
    {
        _drives = [.. options.Select((each, i) => cluster.Mount($"shared-{i}", "-o", each))];
        (_options, _processes) = (options, cluster.Processes());
    }

    /// <summary>Afterwards all replicas take part, nothing is mounted, and logs and journals are empty.</summary>
    private static void Repair(ClusterFixture cluster)
    {
        cluster.Bfs("cluster", "start").Succeeded();
        cluster.UnmountAllAndWait();
        cluster.AwaitCaughtUp();
        cluster.Work(cluster.Home, """
            rm -rf replica-?/{evidence,recoveries.jsonl}
            truncate --no-create -s 0 replica-?/replica.log client/relay.log
            """);
    }
}
