using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using BfsClient.Commands;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;

namespace BfsClient.Doctor;

/// <summary>The way from this machine to each replica.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NetworkChecks(ClusterDirectory directory, ClusterConfig config)
{
    /// <summary>Between machines datagrams have up to 1 400 bytes, and the largest headers 48.</summary>
    private const int LeastMtu = 1_448;

    /// <summary>One packet in so many may get lost without anybody noticing.</summary>
    private const int TolerableLoss = 50;

    private const int OptionMtu = 14, OptionMtu6 = 24, LevelIp = 0, LevelIp6 = 41;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    /// <summary>Whether all replicas are on this machine.</summary>
    public bool Alone { get; } = config.Replicas.All(replica => LocalHosts.IsLocal(replica.Host));

    public IEnumerable<Finding> All()
    {
        Task<LinkReport[]?[]> links = MonitorClient.AskLinksAsync(config, Patience);
        MonitorAnswer?[] answers = MonitorClient.AskAllAsync(config, Patience).GetAwaiter().GetResult();
        int reachable = answers.Count(answer => answer is not null);
        foreach (ReplicaInfo replica in config.Replicas)
        {
            yield return Replica(replica, answers[replica.Id.Value] is not null, reachable >= config.Quorum);
        }
        if (!Alone)
        {
            yield return Loss(links.GetAwaiter().GetResult());
        }
    }

    /// <param name="works">Enough others answer for the drive to work.</param>
    private Finding Replica(ReplicaInfo replica, bool answers, bool works)
    {
        string check = $"replica {replica.Id.Value}", where = $"{replica.Host}:{replica.Port}";
        Condition condition = works ? Condition.Attention : Condition.Broken;
        if (HostName.Of(replica.Host).FindAsync().GetAwaiter().GetResult() is not [var address, ..])
        {
            return new Finding(check, condition, $"the name {replica.Host} is unknown here",
                "add it to /etc/hosts or DNS, or correct cluster.json on all machines");
        }
        if (answers)
        {
            return MtuTo(new IPEndPoint(address, replica.Port)) is < LeastMtu and var mtu
                ? Finding.Attention(check, $"{where}: packets on the way have at most {mtu} bytes",
                    $"set the MTU of the network or tunnel to {LeastMtu} or more")
                : Finding.Well(check, $"{where} answers");
        }
        if (!LocalHosts.IsLocal(replica.Host))
        {
            return new Finding(check, condition, $"{where} does not answer",
                $"see there whether it runs (bfs status), and let UDP port {replica.Port} through the firewalls");
        }
        return ProcessLock.HolderOf(directory.PidFile(replica.Id)) is null
            && !LocalHosts.PortsAreFree(replica.Host, replica.Port, 1)
            ? new Finding(check, condition, $"another program uses UDP port {replica.Port}",
                $"see which, and end it: ss -lunp sport = {replica.Port}")
            : new Finding(check, condition, $"{where} does not run or answer",
                $"bfs replica start {replica.Id.Value} --cluster {directory.Path}");
    }

    private static Finding Loss(LinkReport[]?[] links)
    {
        LinkReport[] all = [.. links.OfType<LinkReport[]>().SelectMany(sent => sent)];
        (double sent, double again) = (all.Sum(link => (double)link.Sent), all.Sum(link => (double)link.SentAgain));
        string found = FormattableString.Invariant($"{again:F0} of {sent:F0} packets between replicas were sent again");
        return again * TolerableLoss <= sent ? Finding.Well("packets", found)
            : Finding.Attention("packets", found, "see which replicas it concerns (bfs status); test their network");
    }

    /// <summary>What the kernel knows of the way; null when it knows of none.</summary>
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
