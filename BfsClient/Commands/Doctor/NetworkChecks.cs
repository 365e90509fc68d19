using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Machine;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Platform;

namespace BfsClient.Commands.Doctor;

/// <summary>Checks the network path from this machine to each replica.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NetworkChecks(ClusterDirectory directory, ClusterConfig config)
{
    /// <summary>Packets shrink to 1 232 bytes, and the largest headers have 48.</summary>
    private const int MinMtu = 1_280;

    /// <summary>Losing one packet in this many is tolerable.</summary>
    private const int TolerableLoss = 50;

    private const int OptionMtu = 14, OptionMtu6 = 24, LevelIp = 0, LevelIp6 = 41;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan StreamTimeout = TimeSpan.FromMicroseconds(StreamListener.HandshakeMicros);

    /// <summary>Whether all replicas are on this machine.</summary>
    public bool Alone { get; } = config.Replicas.All(LocalHosts.IsLocal);

    public IEnumerable<Finding> All()
    {
        Task<LinkReport[]?[]> links = Questions.Links.AskAllAsync(config, Timeout);
        Task<bool>[] refusals = [.. config.Replicas.Select(replica => Call.IsRefusedAsync(config, replica, Timeout))];
        Probe[][] probes = Task.WhenAll(config.Replicas.Select(ProbeAsync)).GetAwaiter().GetResult();
        int reachable = probes.Count(all => Array.Exists(all, probe => probe.Answers));
        foreach (ReplicaInfo replica in config.Replicas)
        {
            yield return Replica(replica, probes[replica.Id.Value], reachable >= config.Quorum,
                refusals[replica.Id.Value].GetAwaiter().GetResult());
        }
        if (reachable > 0 && config.Mode != ClusterMode.NoRep)
        {
            yield return StreamsAsync(probes).GetAwaiter().GetResult();
        }
        if (!Alone)
        {
            yield return Loss(links.GetAwaiter().GetResult(), config.Quorums.Lying);
        }
    }

    private sealed record Probe(IPEndPoint Address, bool Answers);

    /// <summary>Asks at each of the replica's addresses, in the order in which mounts try them.</summary>
    private async Task<Probe[]> ProbeAsync(ReplicaInfo replica) => await Task.WhenAll(
        (await ReplicaAddresses.FindAsync(replica).ConfigureAwait(false)).Select(async address => new Probe(address,
            await MonitorClient.AskAsync(config,
                new ReplicaInfo(replica.Id, $"{address.Address}", address.Port, default), Timeout)
                .ConfigureAwait(false) is not null))).ConfigureAwait(false);

    /// <param name="works">Enough others answer for the drive to work.</param>
    /// <param name="refuses">What listens there has another key for calls.</param>
    private Finding Replica(ReplicaInfo replica, Probe[] probes, bool works, bool refuses)
    {
        string check = $"replica {replica.Id.Value}", where = $"{replica.Host}:{replica.Port}";
        Condition condition = works ? Condition.Attention : Condition.Broken;
        if (probes.Length == 0)
        {
            return new Finding(check, condition, $"the name {replica.Host} is unknown here",
                "add it to /etc/hosts or DNS, or correct cluster.json on all machines");
        }
        if (Array.Find(probes, probe => probe.Answers) is { Address: var address })
        {
            if (!probes[0].Answers)
            {
                return Finding.Attention(check, $"{where} answers at {address}, but not at {probes[0].Address}",
                    "let UDP and TCP through to that address, or remove it from the name");
            }
            return MtuTo(address) is < MinMtu and var mtu
                ? Finding.Attention(check, $"{where}: packets on the way have at most {mtu} bytes",
                    $"set the MTU of the network or tunnel to {MinMtu} or more")
                : Finding.Well(check, $"{where} answers");
        }
        if (refuses)
        {
            return new Finding(check, condition, $"{where} is a replica with another cluster.json",
                "stop it if it belongs to another cluster; otherwise copy its cluster.json to this machine");
        }
        if (!LocalHosts.IsLocal(replica))
        {
            return new Finding(check, condition, $"{where} does not answer",
                $"see there whether it runs (bfs status), and let UDP and TCP port {replica.Port} through the "
                + "firewalls" + (!File.Exists(directory.ReplicaKey(replica.Id)) ? ""
                    : $"; if that is this machine, behind NAT: bfs replica listen {replica.Id.Value} 0.0.0.0"));
        }
        if (replica.Listen is { } listen && !ReplicaAddresses.CanBind(listen.Address))
        {
            return new Finding(check, condition, $"its listen address {listen.Address} is not on this machine",
                $"bfs replica listen {replica.Id.Value} 0.0.0.0 --cluster {directory.Path}");
        }
        int port = replica.Listen?.Port ?? replica.Port;
        return ProcessLock.HolderOf(directory.PidFile(replica.Id)) is null
            && !LocalHosts.PortsAreFree(replica.Listen?.Address.ToString() ?? replica.Host, port, 1)
            ? new Finding(check, condition, $"another program uses UDP port {port}",
                $"see which, and end it: ss -lunp sport = {port}")
            : new Finding(check, condition, $"{where} does not run or answer",
                $"bfs replica start {replica.Id.Value} --cluster {directory.Path}");
    }

    /// <summary>Whether TCP passes to the replicas that answer over UDP.</summary>
    private async Task<Finding> StreamsAsync(Probe[][] probes) =>
        Streams(config, await Task.WhenAll(config.Replicas.Select(replica =>
            Array.Find(probes[replica.Id.Value], probe => probe.Answers) is { Address: var address }
                ? StreamProbe.RunAsync(address, replica.Id, StreamTimeout)
                : Task.FromResult(StreamPath.Open))).ConfigureAwait(false));

    /// <param name="paths">By replica.</param>
    public static Finding Streams(ClusterConfig config, StreamPath[] paths)
    {
        string Where(StreamPath path) => string.Join(", ", config.Replicas
            .Where(replica => paths[replica.Id.Value] == path).Select(replica => $"{replica.Host}:{replica.Port}"));
        if (paths.Contains(StreamPath.Stalled))
        {
            return Finding.Attention("TCP", $"connects to {Where(StreamPath.Stalled)}, but "
                + $"{StreamProbe.PayloadBytes >> 10} KB do not pass both ways, so large files stall",
                "let ICMP \"packet too big\" through, or clamp the MSS to the tunnel's MTU; check the firewalls");
        }
        // Nothing fails without TCP, so this needs no attention.
        return Finding.Well("TCP", !paths.Contains(StreamPath.Closed) ? "passes to the replicas that answer"
            : $"does not pass to {Where(StreamPath.Closed)}, so large files are slower; allow it");
    }

    /// <summary>Leaves out the best reports: liars could dilute the others' losses with invented packets.</summary>
    public static Finding Loss(LinkReport[]?[] links, int liars)
    {
        LinkReport[] all = [.. links.OfType<LinkReport[]>()
            .OrderByDescending(sent => sent.Sum(link => link.Sent - ((double)link.SentAgain * TolerableLoss)))
            .Skip(liars).SelectMany(sent => sent)];
        (double sent, double again) = (all.Sum(link => (double)link.Sent), all.Sum(link => (double)link.SentAgain));
        string found = FormattableString.Invariant($"{again:F0} of {sent:F0} packets between replicas were sent again");
        return again * TolerableLoss <= sent ? Finding.Well("packets", found)
            : Finding.Attention("packets", found, "see which replicas it concerns (bfs status); test their network");
    }

    /// <summary>The path MTU as the kernel knows it; null without a route.</summary>
    private static int? MtuTo(IPEndPoint replica)
    {
        try
        {
            using var socket = new Socket(replica.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Connect(replica);
            bool isNew = replica.AddressFamily == AddressFamily.InterNetworkV6;
            Span<byte> mtu = stackalloc byte[sizeof(int)];
            socket.GetRawSocketOption(isNew ? LevelIp6 : LevelIp, isNew ? OptionMtu6 : OptionMtu, mtu);
            return BitConverter.ToInt32(mtu);
        }
        catch (SocketException)
        {
            return null;
        }
    }
}
