using BfsClient.Mount.Rpc;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;
using BfsDrive.Sessions;

namespace BfsClient.Mount;

/// <summary>
/// Makes a mounted relay's work visible: takes snapshots, logs long waits and the replicas' misbehavior, and sends
/// beacons. It runs on the loop, which never blocks, so it works while the drive hangs.
/// </summary>
internal sealed class RelayMonitor(EventLoop loop, ClusterInvoker cluster, MountStack stack, IFrontEnd front,
    string mountPoint, string? snapshot, SessionTicket ticket, WaitLog waitLog, AccusationLog accusations)
{
    private const int MaxWaitingListed = 50;

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private readonly WaitWatch _waits = new(cluster, stack, front, ticket);
    private readonly BeaconSender _beacons = new(ticket, Environment.MachineName, mountPoint, snapshot);
    private readonly long _startMicros = CallCounters.NowMicros;

    public void Start()
    {
        SendBeacons();
        loop.AddTimer(s_interval, OnSecond);
    }

    /// <summary>From any thread; completes when the loop has taken the snapshot.</summary>
    public Task<RelaySnapshot> SnapshotAsync()
    {
        var taken = new TaskCompletionSource<RelaySnapshot>(TaskCreationOptions.RunContinuationsAsynchronously);
        loop.Post(() => taken.SetResult(Snapshot()));
        return taken.Task;
    }

    /// <summary>Tells the replicas that the drive is unmounted, after the loop has ended.</summary>
    public void End() => _beacons.End(cluster.Members, cluster.KeyCounter);

    private void SendBeacons()
    {
        _ = _beacons.SendAsync(cluster.Members, cluster.KeyCounter, isMounted: true);
        loop.AddTimer(BeaconSender.Interval, SendBeacons);
    }

    private void OnSecond()
    {
        long now = CallCounters.NowMicros;
        _waits.Sample(now);
        waitLog.Update(_waits.Waiting(now), now);
        accusations.Write(cluster.Accusations, loop.Now.WallNanos);
        loop.AddTimer(s_interval, OnSecond);
    }

    private RelaySnapshot Snapshot()
    {
        long now = CallCounters.NowMicros;
        IReadOnlyList<WaitingCall> waiting = _waits.Waiting(now);
        CallCounters counters = front.Counters;
        return new RelaySnapshot
        {
            Client = cluster.Id.Value,
            MountPoint = mountPoint,
            Pid = Environment.ProcessId,
            UptimeMicros = now - _startMicros,
            Operations = counters.Copy(),
            BytesRead = counters.BytesRead,
            BytesWritten = counters.BytesWritten,
            DirtyBytes = stack.DirtyBytes,
            CacheHits = counters.CacheHits,
            CacheMisses = counters.CacheMisses,
            HasDelegation = stack.Mutator.HasDelegation,
            CallsInProgress = front.Pending.Count(),
            WaitingCalls = waiting.Count,
            Waiting = [.. waiting.Take(MaxWaitingListed)],
            Misbehavior = [.. cluster.Accusations.Where(seen => seen.Offense != Offense.Withholding)],
            Withholding = [.. cluster.Accusations.Where(seen => seen.Offense == Offense.Withholding)],
        };
    }
}
