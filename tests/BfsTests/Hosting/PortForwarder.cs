using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using BfsCore.Net.Channels;

namespace BfsTests.Hosting;

/// <summary>
/// A router on loopback: forwards public ports to private ones, and records every datagram. It silently drops those
/// that exceed an MTU of 1 280.
/// </summary>
internal sealed class PortForwarder : IDisposable
{
    private readonly Dictionary<Socket, IPEndPoint> _public = [];
    private readonly Dictionary<Socket, (Socket Public, EndPoint Caller)> _mappings = [];
    private readonly Thread _thread;
    private volatile bool _stops;

    public PortForwarder(IReadOnlyList<IPEndPoint> inside)
    {
        Socket[] sockets = [.. inside.Select(_ => LoopbackPeers.Bind())];
        _public = sockets.Zip(inside).ToDictionary();
        Ports = Array.ConvertAll(sockets, LoopbackPeers.PortOf);
        _thread = new Thread(Run) { IsBackground = true };
        _thread.Start();
    }

    public int[] Ports { get; }

    public ConcurrentQueue<byte[]> Seen { get; } = new();

    private void Run()
    {
        byte[] buffer = new byte[65_536];
        while (!_stops)
        {
            List<Socket> ready = [.. _public.Keys, .. _mappings.Keys];
            Socket.Select(ready, null, null, 10_000);
            foreach (Socket socket in ready)
            {
                EndPoint from = new IPEndPoint(IPAddress.Any, 0);
                byte[] datagram = buffer[..socket.ReceiveFrom(buffer, ref from)];
                Seen.Enqueue(datagram);
                if (datagram.Length > PathMtu.BaseBytes)
                {
                    continue;
                }
                (Socket by, EndPoint to) = _public.TryGetValue(socket, out IPEndPoint? inside)
                    ? (Mapping(socket, from), inside) : _mappings[socket];
                by.SendTo(datagram, to);
            }
        }
    }

    private Socket Mapping(Socket socket, EndPoint caller)
    {
        Socket mapping = _mappings.FirstOrDefault(m => m.Value.Equals((socket, caller))).Key ?? LoopbackPeers.Bind();
        _mappings[mapping] = (socket, caller);
        return mapping;
    }

    public void Dispose()
    {
        _stops = true;
        _thread.Join();
        foreach (Socket socket in _public.Keys.Concat(_mappings.Keys))
        {
            socket.Dispose();
        }
    }
}
