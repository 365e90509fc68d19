using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;

namespace BfsCore.Hosting.Net;

// Where the system takes and gives single datagrams only: Windows.
internal sealed unsafe partial class UdpSocket
{
    /// <summary>SIO_UDP_CONNRESET, without which a peer that is gone makes the next receive fail.</summary>
    private const int ReportUnreachable = unchecked((int)0x9800000C);

    private SocketAddress? _peer;

    [SupportedOSPlatform("windows")]
    private static void PrepareForWindows(Socket socket)
    {
        socket.ReceiveBufferSize = socket.SendBufferSize = SocketBufferBytes;
        try
        {
            socket.IOControl(ReportUnreachable, new byte[sizeof(int)], null);
        }
        catch (SocketException)
        {
            // Not known here; then receiving goes on after the error.
        }
    }

    private int ReceiveOneByOne()
    {
        _peer ??= new SocketAddress(_socket.AddressFamily, AddressBytes);
        int count = 0;
        while (count < BatchSize && _socket.Poll(0, SelectMode.SelectRead))
        {
            try
            {
                _peer.Size = AddressBytes;
                var slot = new Span<byte>(_receiveBuffers + (count * SlotBytes), SlotBytes);
                _received[count] = new Place(count, 0, _socket.ReceiveFrom(slot, SocketFlags.None, _peer));
                _peer.Buffer.Span[.._peer.Size].CopyTo(new Span<byte>(_addresses + (count * AddressBytes),
                    AddressBytes));
                _receive[count].Header.NameLength = (uint)_peer.Size;
                count++;
            }
            catch (SocketException)
            {
                // What an earlier datagram met: its receiver is gone.
            }
        }
        MayHaveMore = count == BatchSize;
        return count;
    }

    private void SendOneByOne()
    {
        for (int i = 0; i < _queued; i++)
        {
            MsgHdr header = _send[i].Header;
            var to = new SocketAddress(_socket.AddressFamily, (int)header.NameLength);
            new ReadOnlySpan<byte>(header.Name, to.Size).CopyTo(to.Buffer.Span);
            IoVec data = _vectors[BatchSize + i];
            try
            {
                _socket.SendTo(new ReadOnlySpan<byte>(data.Base, (int)data.Length), SocketFlags.None, to);
            }
            catch (SocketException)
            {
                Dropped++;
            }
        }
        Sent += _queued;
        _queued = 0;
    }
}
