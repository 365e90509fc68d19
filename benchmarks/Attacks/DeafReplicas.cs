using System.Net;
using System.Net.Sockets;
using BfsCore;

namespace BfsBench;

/// <summary>
/// Dummy sockets that stand in for the replicas and never read. The attacker shares the processors, so it attacks these
/// during the baseline, to use the same CPU time in both measurements.
/// </summary>
internal sealed class DeafReplicas : IDisposable
{
    private readonly List<Socket> _sockets = [];

    public DeafReplicas(ClusterConfig config)
    {
        Config = config with { Replicas = [.. config.Replicas.Select(r => r with { Port = Open() })] };
    }

    /// <summary>The cluster, with these instead of its replicas.</summary>
    public ClusterConfig Config { get; }

    private int Open()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        _sockets.Add(socket);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return ((IPEndPoint)socket.LocalEndPoint!).Port;
    }

    public void Dispose() => _sockets.ForEach(s => s.Dispose());
}
