using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace BfsCore.Hosting.Net;

/// <summary>
/// A UDP socket whose datagrams are received and sent in batches: one system call for up to 32 of them (recvmmsg,
/// sendmmsg), or one by one where the system has no such call. Never blocks: what the kernel does not take is dropped.
/// </summary>
internal sealed unsafe partial class UdpSocket : IDisposable
{
    /// <summary>Half the bytes of a socket's buffers, as setsockopt takes them; for tests only.</summary>
    public const string TestBufferVariable = "BFS_TEST_SOCKET_BYTES";

    public const int BatchSize = 32;
    public const int MaxDatagramBytes = 65_507;
    private const int SlotBytes = 65_536;
    private const int SocketBufferBytes = 8 << 20;
    private const int AddressBytes = 28;
    private const int MsgDontWait = 0x40;
    private const int SendArenaBytes = 2 << 20;

    private readonly Socket _socket;
    private readonly int _fd;
    private readonly bool _inBatches;
    private readonly byte* _receiveBuffers;
    private readonly byte* _arena;
    private readonly MMsgHdr* _receive;
    private readonly MMsgHdr* _send;
    private readonly IoVec* _vectors;
    private readonly byte* _addresses;
    private int _arenaUsed;
    private int _queued;

    /// <param name="oneByOne">As on Windows: for tests.</param>
    /// <exception cref="SocketException">The address cannot be bound.</exception>
    public UdpSocket(IPEndPoint local, Action<Socket>? configure = null, bool oneByOne = false)
    {
        _inBatches = !OperatingSystem.IsWindows() && !oneByOne;
        _socket = new Socket(local.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            if (local.Address.Equals(IPAddress.IPv6Any))
            {
                _socket.DualMode = true;
            }
            configure?.Invoke(_socket);
            _socket.Bind(local);
        }
        catch
        {
            _socket.Dispose();
            throw;
        }
        _socket.Blocking = false;
        _fd = (int)_socket.Handle;
        if (OperatingSystem.IsWindows())
        {
            PrepareForWindows(_socket);
        }
        else
        {
            SetBuffer(8, 33);
            SetBuffer(7, 32);
            if (_inBatches)
            {
                AskForRuns();
            }
        }
        _receiveBuffers = (byte*)NativeMemory.Alloc(BatchSize * SlotBytes);
        _arena = (byte*)NativeMemory.Alloc(SendArenaBytes);
        _receive = (MMsgHdr*)NativeMemory.AllocZeroed(BatchSize, (nuint)sizeof(MMsgHdr));
        _send = (MMsgHdr*)NativeMemory.AllocZeroed(BatchSize, (nuint)sizeof(MMsgHdr));
        _vectors = (IoVec*)NativeMemory.AllocZeroed(2 * BatchSize, (nuint)sizeof(IoVec));
        _addresses = (byte*)NativeMemory.AllocZeroed(2 * BatchSize, AddressBytes);
        for (int i = 0; i < BatchSize; i++)
        {
            _vectors[i] = new IoVec { Base = _receiveBuffers + (i * SlotBytes), Length = SlotBytes };
            _receive[i].Header = new MsgHdr
            {
                Name = _addresses + (i * AddressBytes),
                NameLength = AddressBytes,
                Vectors = _vectors + i,
                VectorCount = 1
            };
            _send[i].Header = new MsgHdr { Vectors = _vectors + BatchSize + i, VectorCount = 1 };
        }
    }

    public int Descriptor => _fd;

    public Socket Socket => _socket;

    /// <summary>Sends the datagrams for addresses of the other IP version; this socket owns it.</summary>
    public UdpSocket? OtherFamily { get; set; }

    public IPEndPoint LocalEndPoint => (IPEndPoint)_socket.LocalEndPoint!;

    /// <summary>What the kernel keeps for this process, its own bookkeeping included.</summary>
    public int ReceiveBufferBytes => _socket.ReceiveBufferSize;

    /// <summary>Datagrams that the kernel did not take.</summary>
    public long Dropped { get; private set; }

    /// <summary>Datagrams given to the kernel.</summary>
    public long Sent { get; private set; }

    /// <summary>The largest buffer that is allowed; as root beyond the system's bound.</summary>
    [UnsupportedOSPlatform("windows")]
    private void SetBuffer(int option, int forceOption)
    {
        int bytes = SocketBufferBytes;
        if (int.TryParse(Environment.GetEnvironmentVariable(TestBufferVariable), out int few))
        {
            _ = LibC.SetSocketOption(_fd, 1, option, &few, sizeof(int));
        }
        else if (LibC.SetSocketOption(_fd, 1, forceOption, &bytes, sizeof(int)) != 0)
        {
            _ = LibC.SetSocketOption(_fd, 1, option, &bytes, sizeof(int));
        }
    }

    /// <summary>Receives up to a batch; returns how many datagrams there are.</summary>
    public int Receive()
    {
        if (!_inBatches || OperatingSystem.IsWindows())
        {
            return ReceiveOneByOne();
        }
        return ReceiveRuns();
    }

    /// <summary>Whether there was more than the last call of <see cref="Receive"/> took.</summary>
    public bool MayHaveMore { get; private set; }

    public ReadOnlySpan<byte> Datagram(int index) =>
        new(_receiveBuffers + (_received[index].Slot * SlotBytes) + _received[index].Offset, _received[index].Length);

    public ReadOnlySpan<byte> Source(int index) =>
        new(_addresses + (_received[index].Slot * AddressBytes),
            (int)_receive[_received[index].Slot].Header.NameLength);

    /// <summary>Queues a datagram of two parts; it is sent at <see cref="Flush"/> or when the queue is full.</summary>
    public void Queue(SocketAddress to, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body)
    {
        Span<byte> datagram = Reserve(to, head.Length + body.Length);
        head.CopyTo(datagram);
        body.CopyTo(datagram[head.Length..]);
    }

    /// <summary>The same for one that the caller writes, before it queues another.</summary>
    public Span<byte> Reserve(SocketAddress to, int length)
    {
        if (OtherFamily is { } other && to.Family != _socket.AddressFamily)
        {
            return other.Reserve(to, length);
        }
        if (_queued == BatchSize || _arenaUsed + length > SendArenaBytes)
        {
            Flush();
        }
        byte* place = _arena + _arenaUsed;
        _arenaUsed += (length + 7) & ~7;
        Queue(to, place, length);
        return new Span<byte>(place, length);
    }

    /// <summary>Queues the last queued datagram again, for another receiver, without another copy.</summary>
    public void QueueSame(SocketAddress to)
    {
        IoVec last = _vectors[BatchSize + _queued - 1];
        if (_queued == BatchSize)
        {
            // The arena is not reused before the next copy, so the bytes stay where they are.
            SendQueued();
        }
        Queue(to, last.Base, (int)last.Length);
    }

    private void Queue(SocketAddress to, byte* bytes, int length)
    {
        int i = _queued++;
        _vectors[BatchSize + i] = new IoVec { Base = bytes, Length = (nuint)length };
        byte* address = _addresses + ((BatchSize + i) * AddressBytes);
        to.Buffer.Span[..to.Size].CopyTo(new Span<byte>(address, AddressBytes));
        _send[i].Header.Name = address;
        _send[i].Header.NameLength = (uint)to.Size;
    }

    /// <summary>Sends what is queued.</summary>
    public void Flush()
    {
        SendQueued();
        _arenaUsed = 0;
        OtherFamily?.Flush();
    }

    private void SendQueued()
    {
        if (!_inBatches || OperatingSystem.IsWindows())
        {
            SendOneByOne();
            return;
        }
        SendRuns();
        Sent += _queued;
        _queued = 0;
    }

    public void Dispose()
    {
        OtherFamily?.Dispose();
        _socket.Dispose();
        NativeMemory.Free(_receiveBuffers);
        NativeMemory.Free(_arena);
        NativeMemory.Free(_receive);
        NativeMemory.Free(_send);
        NativeMemory.Free(_vectors);
        NativeMemory.Free(_addresses);
        NativeMemory.Free(_controls);
        NativeMemory.Free(_runs);
    }

    [StructLayout(LayoutKind.Sequential)]
    internal struct IoVec
    {
        public byte* Base;
        public nuint Length;
    }

    [StructLayout(LayoutKind.Sequential)]
    internal struct MsgHdr
    {
        public byte* Name;
        public uint NameLength;
        public IoVec* Vectors;
        public nuint VectorCount;
        public void* Control;
        public nuint ControlLength;
        public int Flags;
    }

    [StructLayout(LayoutKind.Sequential)]
    internal struct MMsgHdr
    {
        public MsgHdr Header;
        public uint Length;
    }
}
