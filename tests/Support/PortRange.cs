using System.Net;
using System.Net.Sockets;

namespace BfsTests;

/// <summary>
/// A hundred UDP ports, reserved against all other tests on the machine by a socket on the last one. They lie below
/// those that "bfs cluster init" chooses by itself.
/// </summary>
internal sealed class PortRange : IDisposable
{
    private const int Lowest = 2000, Size = 100, Ranges = 50, MaxReplicas = 16;

    private readonly Socket _reservation;

    public PortRange()
    {
        for (First = Lowest; First < Lowest + (Ranges * Size); First += Size)
        {
            if (TryBind(First + Size - 1) is { } reservation)
            {
                if (Enumerable.Range(First, MaxReplicas).All(IsFree))
                {
                    _reservation = reservation;
                    return;
                }
                reservation.Dispose();
            }
        }
        throw new InvalidOperationException($"no range of UDP ports from {Lowest} on is free");
    }

    public int First { get; }

    public void Dispose() => _reservation.Dispose();

    private static bool IsFree(int port)
    {
        using Socket? socket = TryBind(port);
        return socket is not null;
    }

    private static Socket? TryBind(int port)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            return null;
        }
    }
}
