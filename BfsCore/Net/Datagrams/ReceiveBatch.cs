using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using BfsCore.Platform;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// The receiving half of a <see cref="UdpSocket"/>: one recvmmsg for a batch of messages, each of which may be a run of
/// datagrams that the kernel has coalesced (GRO).
/// </summary>
internal sealed unsafe class ReceiveBatch : IDisposable
{
    private const int Size = UdpSocket.BatchSize;
    private const int SlotBytes = 65_536;

    /// <summary>Twice what Linux sends in a run; other systems may send more.</summary>
    private const int MaxSegments = 128;

    private readonly Socket _socket;
    private readonly int _fd;
    private readonly bool _oneByOne;
    private readonly bool _hasGro;
    private readonly Place[] _received = new Place[Size * MaxSegments];
    private readonly byte* _buffers = (byte*)NativeMemory.Alloc(Size * SlotBytes);
    private readonly byte* _addresses = (byte*)NativeMemory.AllocZeroed(Size, MsgHdr.NameBytes);
    private readonly MMsgHdr* _messages = (MMsgHdr*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(MMsgHdr));
    private readonly IoVec* _vectors = (IoVec*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(IoVec));
    private readonly SegmentControl* _controls =
        (SegmentControl*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(SegmentControl));
    private SocketAddress? _peer;

    /// <param name="oneByOne">Without Linux's calls, as on Windows.</param>
    public ReceiveBatch(Socket socket, bool oneByOne)
    {
        (_socket, _fd, _oneByOne) = (socket, (int)socket.Handle, oneByOne);
        int on = 1;
        _hasGro = !oneByOne && !OperatingSystem.IsWindows()
            && LibC.SetSocketOption(_fd, SegmentControl.UdpLevel, SegmentControl.Gro, &on, sizeof(int)) == 0;
        for (int i = 0; i < Size; i++)
        {
            _vectors[i] = new IoVec { Base = _buffers + (i * SlotBytes), Length = SlotBytes };
            _messages[i].Header =
                new MsgHdr { Name = _addresses + (i * MsgHdr.NameBytes), Vectors = _vectors + i, VectorCount = 1 };
        }
    }

    private readonly record struct Place(int Slot, int Offset, int Length);

    /// <summary>Whether the last <see cref="Receive"/> filled the batch.</summary>
    public bool MayHaveMore { get; private set; }

    /// <returns>The number of datagrams.</returns>
    public int Receive() => _oneByOne || OperatingSystem.IsWindows() ? ReceiveOneByOne() : ReceiveRuns();

    public ReadOnlySpan<byte> Datagram(int index) =>
        new(_buffers + (_received[index].Slot * SlotBytes) + _received[index].Offset, _received[index].Length);

    public ReadOnlySpan<byte> Source(int index) => new(_addresses + (_received[index].Slot * MsgHdr.NameBytes),
        (int)_messages[_received[index].Slot].Header.NameLength);

    public void Dispose()
    {
        NativeMemory.Free(_buffers);
        NativeMemory.Free(_addresses);
        NativeMemory.Free(_messages);
        NativeMemory.Free(_vectors);
        NativeMemory.Free(_controls);
    }

    [UnsupportedOSPlatform("windows")]
    private int ReceiveRuns()
    {
        for (int i = 0; i < Size; i++)
        {
            _messages[i].Header.NameLength = MsgHdr.NameBytes;
            _messages[i].Header.Control = _hasGro ? _controls + i : null;
            _messages[i].Header.ControlLength = _hasGro ? (nuint)sizeof(SegmentControl) : 0;
        }
        int runs = Math.Max(0, LibC.ReceiveMessages(_fd, _messages, Size, MsgHdr.DontWait, null));
        int count = 0;
        for (int i = 0; i < runs; i++)
        {
            int length = (int)_messages[i].Length;
            int each = _messages[i].Header.ControlLength > 0 && _controls[i].Type == SegmentControl.Gro
                ? Math.Max(1, _controls[i].Value) : length;
            int offset = 0;
            do
            {
                _received[count++] = new Place(i, offset, Math.Min(each, length - offset));
                offset += each;
            }
            while (offset < length && count < _received.Length - (runs - i));
        }
        MayHaveMore = runs == Size;
        return count;
    }

    private int ReceiveOneByOne()
    {
        _peer ??= new SocketAddress(_socket.AddressFamily, MsgHdr.NameBytes);
        int count = 0;
        while (count < Size && _socket.Poll(0, SelectMode.SelectRead))
        {
            try
            {
                _peer.Size = MsgHdr.NameBytes;
                var slot = new Span<byte>(_buffers + (count * SlotBytes), SlotBytes);
                _received[count] = new Place(count, 0, _socket.ReceiveFrom(slot, SocketFlags.None, _peer));
                _peer.Buffer.Span[.._peer.Size].CopyTo(new Span<byte>(_messages[count].Header.Name, MsgHdr.NameBytes));
                _messages[count].Header.NameLength = (uint)_peer.Size;
                count++;
            }
            catch (SocketException)
            {
                // The ICMP error of an earlier datagram, whose receiver is gone.
            }
        }
        MayHaveMore = count == Size;
        return count;
    }
}
