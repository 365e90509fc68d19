using System.Net;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Net.Datagrams;

namespace BfsClient.Commands.Joining;

/// <summary>Which replicas a joining machine is, and where they listen.</summary>
/// <param name="Replicas">From --replica; empty: those whose host is this machine.</param>
/// <param name="Listen">From --listen, or null.</param>
internal sealed record Placement(IReadOnlyList<int> Replicas, string? Listen)
{
    /// <summary>This machine's share of a new cluster; empty if it is none of the hosts.</summary>
    public ReplicaInfo[] Among(ClusterConfig outline)
    {
        if (Replicas.Where(id => id < 0 || id >= outline.N).ToArray() is [var unknown, ..])
        {
            throw UsageError.Of($"there is no replica {unknown}; they are 0 to {outline.N - 1}");
        }
        ReplicaInfo[] own = [.. outline.Replicas
            .Where(r => Replicas.Count > 0 ? Replicas.Contains(r.Id.Value) : LocalHosts.IsLocal(r.Host))];
        return own.Length == 0 && Listen is not null ? throw NoHost(outline) : Array.ConvertAll(own, Place);
    }

    /// <summary>The replica with its listen address.</summary>
    /// <exception cref="CommandException">It cannot be this machine.</exception>
    public ReplicaInfo Place(ReplicaInfo replica)
    {
        if (Replicas.Count > 0 && !Replicas.Contains(replica.Id.Value))
        {
            throw UsageError.Of($"this machine is to be replica {replica.Id.Value}: leave --replica out");
        }
        if (Listen is null)
        {
            return LocalHosts.IsLocal(replica) ? replica : throw new CommandException(
                $"replica {replica.Id.Value} is to run on {replica.Host}, which is not this machine: run the command "
                + "there. If this machine is behind NAT or has a cloud address, add: --listen 0.0.0.0");
        }
        IPEndPoint listen = ListenFile.ParseAddress(Listen.Trim(), replica.Port) ?? throw UsageError.Of(
            $"\"{Listen}\" is no address to listen on; use for example 0.0.0.0, 192.168.1.20 or 192.168.1.20:7100");
        RequireUsable(replica, listen);
        return replica with { Listen = listen };
    }

    public static void RequireUsable(ReplicaInfo replica, IPEndPoint listen)
    {
        if (!ReplicaAddresses.CanBind(listen.Address))
        {
            throw new CommandException($"{listen.Address} is no address of this machine; see: ip address");
        }
        if (IPAddress.IsLoopback(listen.Address) && !HostSyntax.IsLoopback(replica.Host))
        {
            throw new CommandException($"no other machine can be reached from {listen.Address}; use 0.0.0.0");
        }
    }

    public static CommandException NoHost(ClusterConfig outline) => new("this machine is none of the hosts ("
        + string.Join(", ", outline.Replicas.Select(r => $"{r.Id.Value}: {r.Host}")) + "). Run the command on one of "
        + "them; behind NAT or with a cloud address, add: --replica NUMBER --listen 0.0.0.0");

    /// <summary>The members with these replicas in their places.</summary>
    public static ClusterConfig With(ClusterConfig members, params ReplicaInfo[] placed) => members with
    {
        Replicas = [.. members.Replicas.Select(other => Array.Find(placed, r => r.Id == other.Id) ?? other)],
    };

    /// <summary>The transport's own advice is for an existing cluster file.</summary>
    public static CommandException CannotListen(ReplicaInfo replica, TransportException e) => new(
        e.InnerException is System.Net.Sockets.SocketException cause
            ? $"replica {replica.Id.Value} cannot listen on UDP port {replica.Listen?.Port ?? replica.Port} here: "
                + $"{cause.Message}. Stop the program that has the port (ss -ulpn), or ask for an invitation with "
                + "another --port"
            : e.Message, e);
}
