using System.Net;
using System.Net.Sockets;
using BfsCore.Net.Channels;
using BfsCore.Platform;

namespace BfsCore.Net.Datagrams;

/// <summary>Where a <see cref="Channel"/> writes its packets.</summary>
internal interface IPacketSink
{
    /// <summary>Queues a datagram that the caller writes, before it queues another.</summary>
    Span<byte> Reserve(SocketAddress to, int length);

    /// <summary>Sends a datagram that is dropped, not fragmented, where it exceeds an MTU.</summary>
    void SendUnfragmented(SocketAddress to, ReadOnlySpan<byte> datagram);
}

/// <summary>
/// A UDP socket that receives and sends in batches, or one by one where the system has no such calls. It never blocks:
/// what the kernel does not take is dropped.
/// </summary>
internal sealed class UdpSocket : IPacketSink, IDisposable
{
    /// <summary>Half the bytes of a socket's buffers, as setsockopt takes them; for tests only.</summary>
    public const string TestBufferVariable = "BFS_TEST_SOCKET_BYTES";

    public const int BatchSize = 32;
    public const int MaxDatagramBytes = 65_507;
    private const int SocketBufferBytes = 8 << 20;

    private const int IpLevel = 0, SocketLevel = 1, IpV6Level = 41;

    /// <summary>SO_SNDBUF, SO_RCVBUF, SO_SNDBUFFORCE and SO_RCVBUFFORCE.</summary>
    private const int LinuxSendBuffer = 7, LinuxReceiveBuffer = 8, LinuxForceSend = 32, LinuxForceReceive = 33;

    /// <summary>IP_MTU_DISCOVER, IP_PMTUDISC_DO and IPV6_DONTFRAG.</summary>
    private const int LinuxMtuDiscover = 10, LinuxAlwaysDiscover = 2, LinuxV6DontFragment = 62;

    /// <summary>IP_DONTFRAGMENT and IPV6_DONTFRAG.</summary>
    private const int WindowsDontFragment = 14;

    /// <summary>SIO_UDP_CONNRESET, by which a peer that is gone makes the next receive fail.</summary>
    private const int WindowsReportUnreachable = unchecked((int)0x9800000C);

    private readonly SendBatch _sending;
    private long _probesDropped;

    /// <param name="oneByOne">As on Windows: for tests.</param>
    /// <exception cref="SocketException">The address cannot be bound.</exception>
    public UdpSocket(IPEndPoint local, Action<Socket>? configure = null, bool oneByOne = false)
    {
        Socket = new Socket(local.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            if (local.Address.Equals(IPAddress.IPv6Any))
            {
                Socket.DualMode = true;
            }
            configure?.Invoke(Socket);
            Socket.Bind(local);
        }
        catch
        {
            Socket.Dispose();
            throw;
        }
        Socket.Blocking = false;
        Descriptor = (int)Socket.Handle;
        if (OperatingSystem.IsWindows())
        {
            PrepareForWindows();
        }
        else
        {
            SetBuffer(LinuxReceiveBuffer, LinuxForceReceive);
            SetBuffer(LinuxSendBuffer, LinuxForceSend);
        }
        (Incoming, _sending) = (new ReceiveBatch(Socket, oneByOne), new SendBatch(Socket, oneByOne));
    }

    public int Descriptor { get; }

    public Socket Socket { get; }

    /// <summary>Sends the datagrams for addresses of the other IP version; this socket owns it.</summary>
    public UdpSocket? OtherFamily { get; set; }

    public IPEndPoint LocalEndPoint => (IPEndPoint)Socket.LocalEndPoint!;

    /// <summary>Including the kernel's own bookkeeping.</summary>
    public int ReceiveBufferBytes => Socket.ReceiveBufferSize;

    public long Dropped => _sending.Dropped + _probesDropped;

    public long Sent => _sending.Sent;

    public ReceiveBatch Incoming { get; }

    /// <summary>Queues a datagram of two parts; it is sent at <see cref="Flush"/> or when the batch is full.</summary>
    public void Queue(SocketAddress to, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body)
    {
        Span<byte> datagram = Reserve(to, head.Length + body.Length);
        head.CopyTo(datagram);
        body.CopyTo(datagram[head.Length..]);
    }

    public Span<byte> Reserve(SocketAddress to, int length) => For(to)._sending.Reserve(to, length);

    public void QueueSame(SocketAddress to) => _sending.QueueSame(to);

    public void SendUnfragmented(SocketAddress to, ReadOnlySpan<byte> datagram) => For(to).SendProbe(to, datagram);

    public void Flush()
    {
        _sending.Flush();
        OtherFamily?.Flush();
    }

    public void Dispose()
    {
        OtherFamily?.Dispose();
        Socket.Dispose();
        Incoming.Dispose();
        _sending.Dispose();
    }

    private UdpSocket For(SocketAddress to) =>
        OtherFamily is { } other && to.Family != Socket.AddressFamily ? other : this;

    /// <summary>The option is set for this datagram only: plain ones have up to 64 KB, and are fragmented.</summary>
    private void SendProbe(SocketAddress to, ReadOnlySpan<byte> datagram)
    {
        Flush();
        bool isV6 = to.Family == AddressFamily.InterNetworkV6
            && !((IPEndPoint)LocalEndPoint.Create(to)).Address.IsIPv4MappedToIPv6;
        int level = isV6 ? IpV6Level : IpLevel;
        (int, int) onLinux = isV6 ? (LinuxV6DontFragment, 1) : (LinuxMtuDiscover, LinuxAlwaysDiscover);
        (int option, int value) = OperatingSystem.IsWindows() ? (WindowsDontFragment, 1) : onLinux;
        Span<byte> before = stackalloc byte[sizeof(int)];
        try
        {
            Socket.GetRawSocketOption(level, option, before);
            Socket.SetRawSocketOption(level, option, BitConverter.GetBytes(value));
            Queue(to, default, datagram);
            Flush();
            Socket.SetRawSocketOption(level, option, before);
        }
        catch (SocketException)
        {
            // Without the option a probe proves nothing, and packets keep the base size.
            _probesDropped++;
        }
    }

    /// <summary>The largest buffer that is allowed; as root beyond the system's limit.</summary>
    [UnsupportedOSPlatform("windows")]
    private unsafe void SetBuffer(int option, int forceOption)
    {
        int bytes = SocketBufferBytes;
        if (int.TryParse(Environment.GetEnvironmentVariable(TestBufferVariable), out int few))
        {
            _ = LibC.SetSocketOption(Descriptor, SocketLevel, option, &few, sizeof(int));
        }
        else if (LibC.SetSocketOption(Descriptor, SocketLevel, forceOption, &bytes, sizeof(int)) != 0)
        {
            _ = LibC.SetSocketOption(Descriptor, SocketLevel, option, &bytes, sizeof(int));
        }
    }

    [SupportedOSPlatform("windows")]
    private void PrepareForWindows()
    {
        Socket.ReceiveBufferSize = Socket.SendBufferSize = SocketBufferBytes;
        try
        {
            Socket.IOControl(WindowsReportUnreachable, new byte[sizeof(int)], null);
        }
        catch (SocketException)
        {
            // Not supported here; receiving then continues after the error.
        }
    }
}
