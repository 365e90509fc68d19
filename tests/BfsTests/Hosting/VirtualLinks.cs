using System.Net;
using BfsCore;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;

namespace BfsTests.Hosting;

/// <summary>One direction of a link in virtual time: a drop-tail queue, a rate, a delay and an MTU.</summary>
internal sealed class VirtualLink(Func<long> nowMicros)
{
    private const int HeaderBytes = 42;

    private readonly Queue<(long Micros, Action Deliver)> _packets = new();
    private long _busyUntilMicros;

    public long Megabits { get; set; } = 1_000;
    public long BufferMicros { get; set; } = 200_000;
    public long DelayMicros { get; set; } = 5_000;

    /// <summary>Larger datagrams vanish.</summary>
    public int MaxDatagramBytes { get; set; } = int.MaxValue;

    /// <summary>How long a packet that is sent now waits.</summary>
    public long QueueMicros => Math.Max(0, _busyUntilMicros - nowMicros());

    public void Send(int bytes, Action deliver)
    {
        if (bytes <= MaxDatagramBytes && QueueMicros <= BufferMicros)
        {
            _busyUntilMicros = nowMicros() + QueueMicros + ((bytes + HeaderBytes) * 8 / Megabits);
            _packets.Enqueue((_busyUntilMicros + DelayMicros, deliver));
        }
    }

    public void Deliver()
    {
        while (_packets.TryPeek(out (long Micros, Action Deliver) next) && next.Micros <= nowMicros())
        {
            _packets.Dequeue().Deliver();
        }
    }
}

/// <summary>One end of a channel whose packets cross a <see cref="VirtualLink"/>.</summary>
internal sealed class VirtualEnd : IPacketSink, IDisposable
{
    private readonly Action<int, Action> _path;
    private readonly Func<long> _nowMicros;
    private readonly byte[] _contents = new byte[PathMtu.MaxBytes];
    private VirtualEnd _other = null!;

    /// <param name="path">As <see cref="VirtualLink.Send"/>.</param>
    public VirtualEnd(int self, int peer, BulkActivity bulk, Func<long> nowMicros, Action<int, Action> path)
    {
        (_path, _nowMicros) = (path, nowMicros);
        Channel = new Channel(self, peer, new Stack<PacketBody>(), bulk, readable: false)
        {
            Address = new IPEndPoint(IPAddress.Loopback, 1).Serialize(),
        };
        if (self < Limits.FirstClientId && peer < Limits.FirstClientId)
        {
            Channel.UseSecret(chosenHere: true, counter: 1, new byte[16], nowMicros());
        }
        Channel.UseSecret(chosenHere: false, counter: 1, new byte[16], nowMicros());
    }

    public Channel Channel { get; }

    public Action<byte[]> OnMessage { get; set; } = _ => { };

    /// <summary>Of each packet that it has sent, without path MTU probes.</summary>
    public List<int> Sizes { get; } = [];

    /// <summary>Its packets vanish.</summary>
    public bool IsMute { get; set; }

    public static (VirtualEnd Client, VirtualEnd Replica) Connect(int replica, VirtualLink up, VirtualLink down,
        Func<long> nowMicros)
    {
        var near = new VirtualEnd(Limits.FirstClientId, replica, new BulkActivity(), nowMicros, up.Send);
        var far = new VirtualEnd(replica, Limits.FirstClientId, new BulkActivity(), nowMicros, down.Send);
        Join(near, far);
        return (near, far);
    }

    public static void Join(VirtualEnd one, VirtualEnd other) => (one._other, other._other) = (other, one);

    public void Send(ReadOnlySpan<byte> message) => Channel.Send(message, _nowMicros());

    public bool Pump() => Channel.Pump(this, CongestionControl.MaxReceiveWindow, _nowMicros());

    /// <summary>Delivers the packets that are due, and lets both ends send what they may.</summary>
    public void Exchange(VirtualLink up, VirtualLink down)
    {
        up.Deliver();
        down.Deliver();
        for (bool more = true; more;)
        {
            more = Pump() | _other.Pump();
        }
    }

    Span<byte> IPacketSink.Reserve(SocketAddress to, int length)
    {
        Sizes.Add(length);
        return Transmit(new byte[length]);
    }

    void IPacketSink.SendUnfragmented(SocketAddress to, ReadOnlySpan<byte> datagram) => Transmit(datagram.ToArray());

    private byte[] Transmit(byte[] packet)
    {
        if (!IsMute)
        {
            _path(packet.Length, () => _other.Receive(packet));
        }
        return packet;
    }

    private void Receive(byte[] packet)
    {
        Assert.Equal(Opened.Current, Channel.Open(packet, _contents, _nowMicros(), out ReadOnlySpan<byte> contents));
        if (Fragment.Is(contents))
        {
            contents = Channel.Assemble(contents);
        }
        while (Bundle.TryTake(ref contents, out ReadOnlySpan<byte> message))
        {
            OnMessage(message.ToArray());
        }
    }

    public void Dispose() => Channel.Dispose();
}
