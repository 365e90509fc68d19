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
/// correct one; its messages are dropped or added to, or its requests held. The message that begins it: tag u16, zero
/// u16, size u32.
/// </summary>
/// <param name="inVain">Reaches nobody: what is asked for before it lies goes there.</param>
internal sealed class LyingReplica(string lie, ClusterConfig config, PagedState pages, UdpTransport transport,
    UdpTransport inVain, IKeyExchange exchange)
    : INetwork, IServerEngine
{
    public const string Slow = "slow-primary", Mute = "mute-replica", Greedy = "greedy-replica";

    private const ushort Tag = 0x7f81;

    private Replica _engine = null!;
    private GreedyReplica _greedy = null!;
    private StallingPrimary? _stalling;
    private Instant _now;
    private bool _lies;
    private long _milli;

    private bool IsMute => _lies && lie == Mute;

    /// <summary>Must be called first: the engine sends through this wrapper.</summary>
    public LyingReplica Around(Replica engine)
    {
        _engine = engine;
        _greedy = new GreedyReplica(() => engine, () => pages, config, Ask, NewKeys);
        if (lie == Slow)
        {
            _stalling = new StallingPrimary(StallPlan.Worst, config, () => engine,
                (_, request) => engine.Step(request, default));
        }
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
            long next = Math.Min(_engine.NextDeadlineMicros, _stalling?.DeadlineMicros ?? long.MaxValue);
            return lie == Greedy ? Math.Min(next, (_milli + 1) * 1000) : next;
        }
    }

    public bool ExpectsMessages => _engine.ExpectsMessages;

    public void Start(Instant now) => _engine.Start(now);

    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (message.Length >= sizeof(ushort) && BinaryPrimitives.ReadUInt16LittleEndian(message) == Tag)
        {
            _stalling?.Begin(_now.MonotonicMicros);
            _lies = true;
        }
        else if (_stalling?.TryHold(message, _now.MonotonicMicros) != true)
        {
            _engine.Step(message, source);
        }
    }

    public void Tick(Instant now)
    {
        _now = now;
        _stalling?.Release(now.MonotonicMicros);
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
        if (!IsMute)
        {
            transport.MulticastToReplicas(message);
        }
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
    {
        if (!IsMute)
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
