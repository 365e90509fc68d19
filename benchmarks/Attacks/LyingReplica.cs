using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Attacks;

namespace BfsBench;

/// <summary>
/// A server process whose replica attacks the others from the moment that it is told to. Its engine is that of a
/// correct one; what leaves it is kept, delayed or added to on its way. The message that begins it: tag u16, zero u16,
/// size u32.
/// </summary>
/// <param name="inVain">Reaches nobody: what is asked for before it lies goes there.</param>
internal sealed class LyingReplica(string lie, ClusterConfig config, PagedState pages, UdpTransport transport,
    UdpTransport inVain, IKeyExchange exchange)
    : INetwork, IServerEngine
{
    public const string Slow = "slow-primary", Mute = "mute-replica", Greedy = "greedy-replica";

    private const ushort Tag = 0x7f81;

    /// <summary>
    /// A primary is replaced below half of the best throughput (<see cref="PrimaryWatch"/>). This one aims just above
    /// that.
    /// </summary>
    private const double SlowShare = 0.55;

    /// <summary>The window over which the baseline throughput is measured.</summary>
    private const long CountedMicros = 1_000_000;

    private readonly Queue<(long DueMicros, byte[] Message)> _late = new();
    private Replica _engine = null!;
    private GreedyReplica _greedy = null!;
    private Instant _now;
    private bool _lies;
    private long _milli;
    private long _countedSinceMicros;
    private long _counted;
    private double _perMicro;
    private double _nextMicros;

    private bool IsMute => _lies && lie == Mute;

    /// <summary>Must be called first: the engine sends through this wrapper.</summary>
    public LyingReplica Around(Replica engine)
    {
        _engine = engine;
        _greedy = new GreedyReplica(() => engine, () => pages, config, Ask, NewKeys);
        return this;
    }

    /// <summary>The greedy replica's requests go to dummy sockets until the attack starts.</summary>
    private void Ask(int to, byte[] message) =>
        (_lies ? transport : inVain).SendToReplica(new ReplicaId(to), message);

    private void NewKeys()
    {
        byte[] message = new byte[NewKey.SizeFor(config.N)];
        ulong counter = exchange.NextCounter();
        exchange.Create(message, _engine.Id.Value, counter, counter,
            RandomNumberGenerator.GetBytes(config.N * MacKey.KeyBytes));
        (_lies ? transport : inVain).MulticastToReplicas(message);
    }

    /// <summary>Tells the replica at a port of loopback to begin.</summary>
    public static void Begin(int port)
    {
        byte[] message = new byte[MessageHeader.SizeBytes];
        BinaryPrimitives.WriteUInt16LittleEndian(message, Tag);
        BinaryPrimitives.WriteInt32LittleEndian(message.AsSpan(4), message.Length);
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        socket.SendTo(message, new IPEndPoint(IPAddress.Loopback, port));
    }

    public long NextDeadlineMicros
    {
        get
        {
            long next = _engine.NextDeadlineMicros;
            next = _late.TryPeek(out (long DueMicros, byte[] Message) first) ? Math.Min(next, first.DueMicros) : next;
            return lie == Greedy ? Math.Min(next, (_milli + 1) * 1000) : next;
        }
    }

    public bool ExpectsMessages => _engine.ExpectsMessages;

    public void Start(Instant now) => _engine.Start(now);

    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (message.Length >= sizeof(ushort) && BinaryPrimitives.ReadUInt16LittleEndian(message) == Tag)
        {
            _perMicro = SlowShare * _counted / Math.Max(1, _now.MonotonicMicros - _countedSinceMicros);
            _lies = true;
            return;
        }
        _engine.Step(message, source);
    }

    public void Tick(Instant now)
    {
        _now = now;
        if (!_lies && now.MonotonicMicros - _countedSinceMicros >= 2 * CountedMicros)
        {
            (_countedSinceMicros, _counted) = (now.MonotonicMicros - CountedMicros, _counted / 2);
        }
        while (_late.TryPeek(out (long DueMicros, byte[] Message) first) && first.DueMicros <= now.MonotonicMicros)
        {
            transport.MulticastToReplicas(_late.Dequeue().Message);
        }
        if (lie == Greedy && now.MonotonicMicros / 1000 > _milli)
        {
            // Ticks missed while descheduled are skipped.
            _milli = now.MonotonicMicros / 1000;
            _greedy.Act(_milli);
            inVain.Flush();
        }
        _engine.Tick(now);
    }

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        if (IsMute)
        {
            return;
        }
        if (lie == Slow && PrePrepare.TryParse(message, config.Format, out PrePrepare prePrepare))
        {
            _counted += prePrepare.RequestCount;
            if (_lies)
            {
                double due = Math.Max(_nextMicros, _now.MonotonicMicros);
                _nextMicros = due + (prePrepare.RequestCount / Math.Max(_perMicro, 1e-6));
                _late.Enqueue(((long)due, message.ToArray()));
                return;
            }
        }
        transport.MulticastToReplicas(message);
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
    {
        // A slow primary must not retransmit what it is still delaying.
        bool isEarly = _lies && lie == Slow && PrePrepare.TryParse(message, config.Format, out _);
        if (!IsMute && !isEarly)
        {
            transport.SendToReplica(to, message);
        }
    }

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message)
    {
        if (!IsMute)
        {
            transport.SendToClient(to, message);
        }
    }

    public void Answer(SourceAddress to, ReadOnlySpan<byte> message)
    {
        if (!IsMute)
        {
            transport.Answer(to, message);
        }
    }

    public void BindClient(ClientId client, SourceAddress address) => transport.BindClient(client, address);
}
