using System.Net;
using System.Net.Sockets;
using BfsBench;
using BfsCore;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>Transports of replicas 0 and 1 on free loopback ports; the test holds the ports of the others.</summary>
internal sealed class LoopbackPeers : IDisposable
{
    private readonly List<IDisposable> _owned = [];
    private int _lastBytes = 64;

    public LoopbackPeers()
    {
        using InMemoryCluster cluster = new();
        Config = cluster.Config with
        {
            Encryption = Encryption.Always,
            Replicas = [.. cluster.Config.Replicas.Select((r, i) => r with { Port = i < 2 ? FreePort() : HoldPort() })],
        };
    }

    public ClusterConfig Config { get; set; }

    public static Socket Bind()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return socket;
    }

    public static int PortOf(Socket socket) => ((IPEndPoint)socket.LocalEndPoint!).Port;

    public static int FreePort() => FreePorts.Find(1);

    private int HoldPort()
    {
        Socket socket = Bind();
        _owned.Add(socket);
        return PortOf(socket);
    }

    /// <param name="port">Another one than in <see cref="Config"/>: a second machine that acts as this replica.</param>
    public UdpTransport Open(int id, int? port = null)
    {
        var transport = UdpTransport.ForReplica(Config with
        {
            Replicas = [.. Config.Replicas.Select((r, i) => i == id ? r with { Port = port ?? r.Port } : r)],
        }, new ReplicaId(id));
        _owned.Add(transport);
        return transport;
    }

    /// <summary>The effect of a NEW-KEY of replica <paramref name="id"/> on its sender and its receiver.</summary>
    public static void NewKey(int id, ulong counter, UdpTransport? sender, UdpTransport? receiver)
    {
        byte[] secret = [(byte)id, (byte)counter, .. new byte[14]];
        sender?.UseSecret(id, 1 - id, chosenHere: true, counter, secret);
        receiver?.UseSecret(1 - id, id, chosenHere: false, counter, secret);
    }

    /// <summary>Sends a message again and again, as the engine does, until it arrives or the time is up.</summary>
    public bool Arrives(UdpTransport from, int toId, UdpTransport to, int millis = 30_000)
    {
        byte[] message = new byte[++_lastBytes];
        MessageHeader.Write(message, MessageTag.PrePrepare, 0, message.Length);
        var inbox = new Inbox();
        long end = Environment.TickCount64 + millis;
        for (; !inbox.Lengths.Contains(message.Length) && Environment.TickCount64 < end; Thread.Sleep(5))
        {
            from.SendToReplica(new ReplicaId(toId), message);
            from.Flush();
            to.Receive(inbox);
            to.Flush();
            from.Receive(new Inbox());
        }
        return inbox.Lengths.Contains(message.Length);
    }

    public void Dispose() => _owned.ForEach(owned => owned.Dispose());

    private sealed class Inbox : IMessageHandler
    {
        public List<int> Lengths { get; } = [];

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => Lengths.Add(message.Length);
    }
}
