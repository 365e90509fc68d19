using System.Buffers.Binary;
using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsBench;

/// <summary>
/// A server that only answers each datagram with one the size of a null reply. For an ordered request, the servers
/// first exchange datagrams that match a PRE-PREPARE and its PREPAREs in number and size (§2.3.3), and each replies
/// when it has as many as a prepared certificate needs.
/// </summary>
internal sealed class EchoServer(ClusterConfig config, INetwork network) : IServerEngine
{
    /// <summary>The service that makes a server process one of these.</summary>
    public const string Name = "echo";

    /// <summary>The offsets of a datagram's round, and of a proposal's client address.</summary>
    private const int RoundAt = MessageHeader.SizeBytes;
    private const int ClientAt = RoundAt + sizeof(long);

    private readonly byte[] _vote = Datagram(MessageTag.Prepare, Vote.SizeFor(config.Format));
    private readonly byte[] _reply = Datagram(MessageTag.Reply, Reply.HeaderBytes + config.Format.ReplyProofBytes);
    private byte[] _proposal = [];
    private SourceAddress _client;
    private long _round;
    private int _missing;

    public long NextDeadlineMicros => long.MaxValue;

    /// <summary>Mimics a replica, which expects the commits that arrive with the next proposal.</summary>
    public bool ExpectsMessages { get; private set; }

    public void Start(Instant now)
    {
    }

    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            return;
        }
        long round = RoundOf(message);
        if (tag == MessageTag.Request)
        {
            if (round < 0)
            {
                ExpectsMessages = false;
                network.Answer(source, Of(_reply, round));
                return;
            }
            Propose(round, source, message.Length);
            return;
        }
        Reach(round);
        if (round < _round || _missing == 0)
        {
            return;
        }
        if (tag == MessageTag.PrePrepare)
        {
            _client = new SourceAddress(BinaryPrimitives.ReadUInt64LittleEndian(message[ClientAt..]));
            network.MulticastToReplicas(Of(_vote, round));
        }
        if (--_missing == 0)
        {
            network.Answer(_client, Of(_reply, _round));
        }
    }

    public void Tick(Instant now)
    {
    }

    /// <summary>Starts a round as the primary, for a request of the given size.</summary>
    private void Propose(long round, SourceAddress client, int requestBytes)
    {
        Reach(round);
        _client = client;
        int size = PrePrepare.SizeFor(sizeof(uint) + requestBytes, config.Format);
        if (_proposal.Length < size)
        {
            _proposal = new byte[size];
        }
        MessageHeader.Write(_proposal, MessageTag.PrePrepare, 0, size);
        BinaryPrimitives.WriteUInt64LittleEndian(_proposal.AsSpan(ClientAt), client.Value);
        network.MulticastToReplicas(Of(_proposal, round).AsSpan(0, size));
    }

    public static byte[] NewRequest(ClusterConfig config, bool readOnly) =>
        Datagram(MessageTag.Request, Request.SizeFor(new NullOperation(0, 0, readOnly).Bytes.Length, config.Format));

    /// <summary>Writes the round into a datagram. A negative round means unordered.</summary>
    public static byte[] Of(byte[] datagram, long round)
    {
        BinaryPrimitives.WriteInt64LittleEndian(datagram.AsSpan(RoundAt), round);
        return datagram;
    }

    public static long RoundOf(ReadOnlySpan<byte> datagram) =>
        BinaryPrimitives.ReadInt64LittleEndian(datagram[RoundAt..]);

    /// <summary>
    /// The primary waits for the votes of 2f backups; a backup for the proposal and 2f - 1 votes, as one is its own.
    /// </summary>
    private void Reach(long round)
    {
        if (round > _round)
        {
            (_round, _missing) = (round, 2 * config.F);
            ExpectsMessages = true;
        }
    }

    private static byte[] Datagram(MessageTag tag, int size)
    {
        byte[] datagram = new byte[size];
        MessageHeader.Write(datagram, tag, 0, size);
        return datagram;
    }
}

/// <summary>
/// Sends datagrams the size of a null request, and waits for as many replies as the operation needs. This measures the
/// cost of processes, sockets and event loops alone. Ordered requests go to the primary.
/// </summary>
internal sealed class EchoClient : ILoopClient, IMessageHandler, IDisposable
{
    /// <summary>A lost datagram must not end the measurement.</summary>
    private const long TimeoutMicros = 100_000;

    private readonly EventLoop _loop = new();
    private readonly UdpTransport _transport;
    private readonly ClusterConfig _config;
    private readonly byte[] _request;
    private readonly bool _readOnly;
    private readonly int _needed;
    private readonly List<double> _latencies = new(1 << 16);
    private long _round;
    private long _sent;
    private long _sentMicros;
    private int _answers;

    public EchoClient(BenchCluster cluster, bool readOnly)
    {
        (_config, _readOnly) = (cluster.Config, readOnly);
        _transport = UdpTransport.ForClient(_config);
        _needed = _config.Quorum;
        _request = EchoServer.NewRequest(_config, readOnly);
        _loop.AddReader(_transport.Descriptor, () => _transport.Receive(this));
        _loop.AddClient(this);
    }

    /// <summary>The median latency in microseconds, after a warm-up of equal length.</summary>
    public double MedianMicros(TimeSpan time)
    {
        Send();
        RunFor(time);
        _latencies.Clear();
        RunFor(time);
        return Statistics.Median(_latencies);
    }

    public long NextDeadlineMicros => _sentMicros + TimeoutMicros;

    public bool ExpectsInput => true;

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (EchoServer.RoundOf(message) == EchoServer.RoundOf(_request) && ++_answers == _needed)
        {
            _latencies.Add(Stopwatch.GetElapsedTime(_sent).TotalMicroseconds);
            Send();
        }
    }

    public void Tick(Instant now)
    {
        if (now.MonotonicMicros >= NextDeadlineMicros)
        {
            Send();
        }
    }

    public void Flush() => _transport.Flush();

    public void Dispose()
    {
        _transport.Dispose();
        _loop.Dispose();
    }

    private void Send()
    {
        (_sent, _sentMicros, _answers) = (Stopwatch.GetTimestamp(), _loop.Now.MonotonicMicros, 0);
        _round++;
        SendToAll(_readOnly ? _needed : 1, _readOnly ? -_round : _round);
    }

    private void SendToAll(int servers, long round)
    {
        EchoServer.Of(_request, round);
        for (int i = 0; i < servers; i++)
        {
            _transport.SendToReplica(new ReplicaId(i), _request);
        }
    }

    private void RunFor(TimeSpan time)
    {
        bool over = false;
        _loop.AddTimer(time, () => over = true);
        while (!over)
        {
            _loop.RunOnce();
        }
    }
}
