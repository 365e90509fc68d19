using System.Net;
using System.Net.Sockets;

namespace BfsCore.Net.Datagrams;

/// <summary>The addresses at which a replica is tried, and their order: the same for every program.</summary>
internal static class ReplicaAddresses
{
    /// <summary>A name with more addresses of one IP version stands for a service, not for a machine.</summary>
    private const int MaxPerFamily = 4;

    /// <summary>Looks the replica's name up; empty if it has no address.</summary>
    public static async Task<IPEndPoint[]> FindAsync(ReplicaInfo replica) =>
        InOrder(await HostName.Of(replica.Host).FindAsync().ConfigureAwait(false), replica.Port, replica.Listen);

    /// <summary>
    /// First where the replica listens if it is on this machine, since many routers do not loop a public address back.
    /// Then IPv4 and IPv6 addresses alternately, so that a broken IP version costs one attempt.
    /// </summary>
    /// <param name="named">What the replica's host resolves to.</param>
    /// <param name="first">The IP version to begin with.</param>
    public static IPEndPoint[] InOrder(IPAddress[] named, int port, IPEndPoint? listen,
        AddressFamily first = AddressFamily.InterNetwork)
    {
        IEnumerable<IPEndPoint> ordered = named.Distinct().OrderBy(a => a.IsIPv6LinkLocal).GroupBy(a => a.AddressFamily)
            .SelectMany(family => family.Take(MaxPerFamily).Index())
            .OrderBy(a => a.Index).ThenBy(a => a.Item.AddressFamily != first).Select(a => new IPEndPoint(a.Item, port));
        if (listen is not null)
        {
            ordered = ordered.Prepend(IsWildcard(listen.Address) ? new(IPAddress.Loopback, listen.Port) : listen);
        }
        return [.. ordered.Distinct()];
    }

    /// <summary>Whether the host is loopback, without asking the resolver.</summary>
    public static bool IsLoopback(string host) => host.Equals("localhost", StringComparison.OrdinalIgnoreCase)
        || (IPAddress.TryParse(host, out IPAddress? address) && IPAddress.IsLoopback(address));

    public static bool IsWildcard(IPAddress address) =>
        address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    /// <summary>Whether a socket of this machine can have the address.</summary>
    public static bool CanBind(IPAddress address) => CanBindTo(new IPEndPoint(address, 0));

    public static bool CanBindTo(IPEndPoint local)
    {
        try
        {
            using var socket = new Socket(local.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Bind(local);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
