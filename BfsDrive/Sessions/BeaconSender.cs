using BfsCore;
using BfsCore.Net.Calls;

namespace BfsDrive.Sessions;

/// <summary>
/// Tells the replicas that a mount runs: an idle one sends nothing else. Beacons go from sockets of their own, on the
/// thread pool, so that the mount's requests and keys are not affected.
/// </summary>
internal sealed class BeaconSender(SessionTicket ticket, string host, string mountPoint, string? snapshot = null)
{
    private static readonly TimeSpan s_noWait = TimeSpan.FromMilliseconds(1);

    /// <summary>How long the last beacon may delay an unmount, as when names do not resolve.</summary>
    private static readonly TimeSpan s_farewellTimeout = TimeSpan.FromMilliseconds(500);

    private ulong _serial;

    public static TimeSpan Interval { get; } = TimeSpan.FromSeconds(10);

    /// <param name="keyCounter">Of the client's last NEW-KEY.</param>
    public Task SendAsync(ClusterConfig members, ulong keyCounter, bool isMounted)
    {
        var beacon = new Beacon(keyCounter, ++_serial, isMounted, host, mountPoint, snapshot);
        return Task.Run(() => Task.WhenAll(members.Replicas.Select(replica => SendAsync(members, replica, beacon))));
    }

    /// <summary>Tells the replicas that the key is free again, before the process ends.</summary>
    public void End(ClusterConfig members, ulong keyCounter) =>
        Task.WaitAny([SendAsync(members, keyCounter, isMounted: false)], s_farewellTimeout);

    private Task SendAsync(ClusterConfig members, ReplicaInfo replica, Beacon beacon)
    {
        if (ticket.CipherFor(replica) is not { } cipher)
        {
            return Task.CompletedTask;
        }
        var call = new MemberCall(ticket.Bytes.ToArray(), Id: 0);
        return SessionQuery.Beacon.AskAsync(members, replica, s_noWait,
            call with { Contents = SessionQuery.Seal(beacon.Bounded(), cipher, call, Topic.Beacon) });
    }
}
