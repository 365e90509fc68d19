using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Membership;
using BfsCore.Net.Datagrams;

namespace BfsClient.Commands.Machine;

/// <summary>Decides which hosts of a cluster file are this machine.</summary>
internal static class LocalHosts
{
    public static bool IsLocal(ReplicaInfo replica) => replica.Listen is not null || IsLocal(replica.Host);

    public static bool IsLocal(string host)
    {
        if (host.Equals("localhost", StringComparison.OrdinalIgnoreCase)
            || host.Equals(Environment.MachineName, StringComparison.OrdinalIgnoreCase))
        {
            return true;
        }
        return Array.Exists(HostName.Of(host).FindAsync().GetAwaiter().GetResult(),
            a => IPAddress.IsLoopback(a) || a.Equals(IPAddress.Any)
                || Array.Exists(NetworkInterface.GetAllNetworkInterfaces(),
                    i => i.GetIPProperties().UnicastAddresses.Any(u => u.Address.Equals(a))));
    }

    /// <summary>A message if some replicas would listen on loopback, out of the others' reach; else null.</summary>
    public static string? LoopbackProblem(IReadOnlyList<string> hosts) =>
        hosts.FirstOrDefault(HostSyntax.IsLoopback) is { } loopback
        && !hosts.All(host => HostSyntax.IsLoopback(host) || IsLocal(host))
            ? $"the other replicas cannot reach {loopback}: give the machine's public name or address" : null;

    public static string[] Unresolved(IReadOnlyList<string> hosts)
    {
        IPAddress[][] found = Task.WhenAll(hosts.Select(h => HostName.Of(h).FindAsync())).GetAwaiter().GetResult();
        return [.. hosts.Where((_, i) => found[i].Length == 0).Distinct()];
    }

    /// <summary>Whether a range of UDP ports is free at those addresses of a host that this machine has.</summary>
    public static bool PortsAreFree(string host, int first, int count) =>
        HostName.Of(host).FindAsync().GetAwaiter().GetResult().Where(ReplicaAddresses.CanBind)
            .DefaultIfEmpty(IPAddress.Loopback)
            .All(address => Enumerable.Range(first, count).All(port => IsFree(new IPEndPoint(address, port))));

    private static bool IsFree(IPEndPoint endPoint)
    {
        try
        {
            using var socket = new Socket(endPoint.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Bind(endPoint);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
