using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsCore.Hosting.Sessions;

namespace BfsClient.Mount;

/// <summary>
/// Makes a mounted relay's work visible: takes snapshots, logs long waits and the replicas' misbehavior, and sends
/// beacons. It runs on the loop, which never blocks, so it works while the drive hangs.
/// </summary>
internal sealed class RelayMonitor
{
    private const int MaxWaitingListed = 50;

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private readonly EventLoop _loop;
    private readonly ClusterInvoker _cluster;
    private readonly MountStack _stack;
    private readonly IFrontEnd _front;
    private readonly string _mountPoint;
    private readonly WaitWatch _waits;
    private readonly WaitLog _waitLog;
    private readonly AccusationLog _accusations;
    private readonly BeaconSender _beacons;
    private readonly long _startMicros = CallCounters.NowMicros;

    public RelayMonitor(EventLoop loop, ClusterInvoker cluster, MountStack stack, IFrontEnd front, string mountPoint,
        string? snapshot, SessionTicket ticket, WaitLog waitLog, AccusationLog accusations)
    {
        (_loop, _cluster, _stack, _front, _mountPoint) = (loop, cluster, stack, front, mountPoint);
        (_waitLog, _accusations) = (waitLog, accusations);
        _waits = new WaitWatch(cluster, stack, front, ticket);
        _beacons = new BeaconSender(ticket, Environment.MachineName, mountPoint, snapshot);
        SendBeacons();
        loop.AddTimer(s_interval, OnSecond);
    }

    /// <summary>From any thread; completes when the loop has taken the snapshot.</summary>
    public Task<RelaySnapshot> SnapshotAsync()
    {
        var taken = new TaskCompletionSource<RelaySnapshot>(TaskCreationOptions.RunContinuationsAsynchronously);
        _loop.Post(() => taken.SetResult(Snapshot()));
        return taken.Task;
    }

    /// <summary>Tells the replicas that the drive is unmounted, after the loop has ended.</summary>
    public void End() => _beacons.End(_cluster.Members, _cluster.KeyCounter);

    private void SendBeacons()
    {
        _ = _beacons.SendAsync(_cluster.Members, _cluster.KeyCounter, isMounted: true);
        _loop.AddTimer(BeaconSender.Interval, SendBeacons);
    }

    private void OnSecond()
    {
        long now = CallCounters.NowMicros;
        _waits.Sample(now);
        _waitLog.Update(_waits.Waiting(now), now);
        _accusations.Write(_cluster.Accusations, _loop.Now.WallNanos);
        _loop.AddTimer(s_interval, OnSecond);
    }

    private RelaySnapshot Snapshot()
    {
        long now = CallCounters.NowMicros;
        IReadOnlyList<WaitingCall> waiting = _waits.Waiting(now);
        CallCounters counters = _front.Counters;
        return new RelaySnapshot
        {
            Client = _cluster.Id.Value,
            MountPoint = _mountPoint,
            Pid = Environment.ProcessId,
            UptimeMicros = now - _startMicros,
            Operations = counters.Copy(),
            BytesRead = counters.BytesRead,
            BytesWritten = counters.BytesWritten,
            DirtyBytes = _stack.DirtyBytes,
            CacheHits = counters.CacheHits,
            CacheMisses = counters.CacheMisses,
            HasDelegation = _stack.Mutator.HasDelegation,
            CallsInProgress = _front.Pending.Count(),
            WaitingCalls = waiting.Count,
            Waiting = [.. waiting.Take(MaxWaitingListed)],
            Misbehavior = _cluster.Accusations,
        };
    }
}
