using System.Net;
using System.Net.Sockets;

namespace BfsCore.Hosting.Net;

/// <summary>Where a <see cref="Channel"/> writes its packets.</summary>
internal interface IPacketSink
{
    /// <summary>Queues a datagram that the caller writes, before it queues another.</summary>
    Span<byte> Reserve(SocketAddress to, int length);

    /// <summary>Sends a datagram that is dropped, not fragmented, where it exceeds an MTU.</summary>
    void SendUnfragmented(SocketAddress to, ReadOnlySpan<byte> datagram);
}

// Path MTU probes. Other datagrams may be fragmented: plain ones have up to 64 KB.
internal sealed partial class UdpSocket : IPacketSink
{
    private const int IpLevel = 0;
    private const int IpV6Level = 41;

    /// <summary>IP_MTU_DISCOVER, IP_PMTUDISC_DO and IPV6_DONTFRAG.</summary>
    private const int LinuxMtuDiscover = 10;
    private const int LinuxAlwaysDiscover = 2;
    private const int LinuxV6DontFragment = 62;

    /// <summary>IP_DONTFRAGMENT and IPV6_DONTFRAG.</summary>
    private const int WindowsDontFragment = 14;

    public void SendUnfragmented(SocketAddress to, ReadOnlySpan<byte> datagram)
    {
        if (OtherFamily is { } other && to.Family != _socket.AddressFamily)
        {
            other.SendUnfragmented(to, datagram);
            return;
        }
        Flush();
        bool isV6 = to.Family == AddressFamily.InterNetworkV6
            && !((IPEndPoint)LocalEndPoint.Create(to)).Address.IsIPv4MappedToIPv6;
        int level = isV6 ? IpV6Level : IpLevel;
        (int option, int value) = OperatingSystem.IsWindows() ? (WindowsDontFragment, 1)
            : isV6 ? (LinuxV6DontFragment, 1) : (LinuxMtuDiscover, LinuxAlwaysDiscover);
        Span<byte> before = stackalloc byte[sizeof(int)];
        try
        {
            _socket.GetRawSocketOption(level, option, before);
            _socket.SetRawSocketOption(level, option, BitConverter.GetBytes(value));
            Queue(to, default, datagram);
            Flush();
            _socket.SetRawSocketOption(level, option, before);
        }
        catch (SocketException)
        {
            // Without the option a probe proves nothing, and packets keep the base size.
            Dropped++;
        }
    }
}
