using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting.Recovery;

/// <summary>A monitor and its replica exit on separate threads, in any order.</summary>
public sealed class MonitorEndTests
{
    /// <summary>An exception would escape from the replica's thread and crash the hosting process.</summary>
    [Fact]
    public void A_replica_may_fail_after_its_monitor_is_gone()
    {
        var directory = new ClusterDirectory("nowhere");
        using var replica = new ReplicaInProcess(directory, new ReplicaId(0), null!, NullLogger.Instance, () => { });
        var monitor = new RecoveryMonitor(directory, new ClusterConfig { Replicas = [], Clients = [] },
            new ReplicaId(0), replica, verifier: null, NullLogger.Instance)
        {
            EndsWithReplica = true,
        };
        monitor.Dispose();
        Assert.Null(Record.Exception(() => replica.OnUnexpectedEnd!(1)));
    }
}
