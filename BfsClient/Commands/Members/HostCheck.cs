using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsClient.Commands.Members;

/// <summary>Checks a replica's new address, as far as this machine can, before the replicas are told.</summary>
internal static class HostCheck
{
    private const int ProbeAttempts = 4;
    private const int ProbeMillis = 500;

    private enum Response
    {
        None,
        PortClosed,
        Answer,
    }

    /// <returns>Doubts that the operator may overrule, a sentence each.</returns>
    /// <exception cref="CommandException">No replica could ever run there.</exception>
    public static IReadOnlyList<string> Of(ClusterConfig members, ReplicaId id, string host, int port)
    {
        RequireWellFormed(members, host, port);
        return Busy.While($"checking {host}", () => Doubts(members, id, host, port).ToArray());
    }

    /// <summary>The part that asks nobody.</summary>
    public static void RequireWellFormed(ClusterConfig members, string host, int? port)
    {
        Refuse(HostSyntax.Problem(host) ?? (port is < 1 or > IPEndPoint.MaxPort ? "a port is from 1 to 65535" : null));
        if (members.Replicas.All(r => HostSyntax.IsLoopback(r.Host)) && !HostSyntax.IsLoopback(host))
        {
            throw new CommandException("the replicas of this cluster listen on loopback only, where no other machine "
                + "reaches them: make a cluster for several machines (bfs cluster init --host) and copy the files");
        }
    }

    private static IEnumerable<string> Doubts(ClusterConfig members, ReplicaId id, string host, int port)
    {
        IPAddress[][] found = Task.WhenAll(members.Replicas.Select(r => r.Host).Append(host)
            .Select(name => HostName.Of(name).FindAsync())).GetAwaiter().GetResult();
        IPAddress[] addresses = found[^1];
        bool IsAt(ReplicaInfo replica) => replica.Host.Equals(host, StringComparison.OrdinalIgnoreCase)
            || found[replica.Id.Value].Intersect(addresses).Any();

        ReplicaInfo[] others = [.. members.Replicas.Where(r => r.Id != id)];
        if (Array.Find(others, r => r.Port == port && IsAt(r)) is { } same)
        {
            Refuse($"replica {same.Id.Value} has port {port} on {same.Host}: choose another with --port");
        }
        if (HostSyntax.IsLoopback(host) && !Array.TrueForAll(others, LocalHosts.IsLocal))
        {
            Refuse($"the other replicas cannot reach {host}: give the machine's public name or address");
        }
        if (addresses.Length == 0)
        {
            yield return $"the name {host} does not resolve here. Correct it, or add it to DNS or /etc/hosts";
            yield break;
        }
        ReplicaInfo before = members.Replicas[id.Value];
        if (!IsAt(before) && Array.FindAll(others, IsAt) is [var neighbor, ..] shared && shared.Length >= members.F
            && shared.Length < others.Length)
        {
            yield return $"{host} is the machine of replica {neighbor.Id.Value}: if it fails, the drive stops. Choose "
                + "a machine that has no replica";
        }
        if (!HostSyntax.IsLoopback(host) && Array.Find(others, r => found[r.Id.Value] is [_, ..] theirs
            && !theirs.Any(a => addresses.Any(b => a.AddressFamily == b.AddressFamily))) is { } apart)
        {
            yield return $"of {host} and replica {apart.Id.Value}, one has only IPv4 and the other only IPv6, so they "
                + "cannot reach each other. Give a name with both";
        }
        // The replica's present address is taken by the replica itself, or its machine is down for repair.
        if (!(IsAt(before) && before.Port == port) && Occupancy(host, addresses, port) is { } occupancy)
        {
            yield return occupancy;
        }
    }

    private static string? Occupancy(string host, IPAddress[] addresses, int port)
    {
        if (LocalHosts.IsLocal(host))
        {
            return LocalHosts.PortsAreFree(host, port, 1) ? null
                : $"UDP port {port} is in use on this machine. Choose another with --port";
        }
        return Probe(host, addresses, port);
    }

    /// <summary>What speaks against a port of another machine; null if that responds and has it free.</summary>
    public static string? Probe(string host, IPAddress[] addresses, int port) =>
        Task.WhenAll(addresses.Select(address => ProbeAsync(new IPEndPoint(address, port)))).GetAwaiter()
            .GetResult().Max() switch
        {
            Response.Answer => $"a program answers at {host}, UDP port {port}, perhaps a replica of another cluster "
                + "or a retired one. Stop it, or choose another port with --port",
            Response.None => $"no machine responds at {host}, UDP port {port}. Check the address; the machine may also "
                + "be off, or a firewall may drop that port or ICMP",
            _ => null,
        };

    /// <summary>Sends an empty query. A machine whose port is free answers with ICMP "port unreachable".</summary>
    private static async Task<Response> ProbeAsync(IPEndPoint endPoint)
    {
        byte[] datagram = new byte[MonitorProtocol.QueryBytes];
        MonitorProtocol.WriteQuery(datagram, nonce: 0);
        try
        {
            using var socket = new Socket(endPoint.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            await socket.ConnectAsync(endPoint).ConfigureAwait(false);
            Task<int> answer = socket.ReceiveAsync(new byte[datagram.Length]);
            for (int attempt = 0; attempt < ProbeAttempts; attempt++)
            {
                await socket.SendAsync(datagram).ConfigureAwait(false);
                if (await answer.EndsWithinAsync(TimeSpan.FromMilliseconds(ProbeMillis)).ConfigureAwait(false))
                {
                    await answer.ConfigureAwait(false);
                    return Response.Answer;
                }
            }
            return Response.None;
        }
        catch (SocketException e)
        {
            // Windows reports it as a reset.
            return e.SocketErrorCode is SocketError.ConnectionRefused or SocketError.ConnectionReset
                ? Response.PortClosed : Response.None;
        }
    }

    private static void Refuse(string? problem)
    {
        if (problem is not null)
        {
            throw UsageError.Of(problem);
        }
    }
}
