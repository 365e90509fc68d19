using System.Net;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsCore.Net.Streams;

/// <summary>A replica, for which the threads of streams hash the blocks of requests.</summary>
internal interface IHashedMessageHandler : IMessageHandler
{
    void Receive(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks);
}

/// <summary>A handler that takes the streamed messages of chunks without a copy.</summary>
internal interface IChunkMessageHandler
{
    /// <summary>The handler holds the message if it keeps it, and may then change it.</summary>
    void Receive(PooledMessage message);
}

/// <summary>
/// The TCP streams of one process, which carry large messages beside the datagrams (docs/internals/transport.md).
/// Whenever a stream is missing or slow, its messages go in datagrams. Only the event loop's thread calls this class.
/// </summary>
internal sealed class Streams : IDisposable
{
    /// <summary>Smaller messages take few packets, and arrive sooner without the detour over two threads.</summary>
    public const int MinMessageBytes = 16 << 10;

    /// <summary>Each stream has two threads. Further clients use datagrams.</summary>
    private const int MaxClientStreams = 256;

    /// <summary>The engine gets this much in one wake-up, or one message. Then its votes go out.</summary>
    private const int MaxBytesPerWake = 512 << 10;

    /// <summary>On one machine, lateness only shows that the peer has stopped.</summary>
    private const long ToleranceMicros = 500_000, OneMachineToleranceMicros = 5_000_000;

    private readonly ClusterConfig _config;
    private readonly IStreamHost _host;
    private readonly StreamSettings _settings;
    private readonly bool _isClient;
    private readonly bool _onOneMachine;

    /// <summary>Replicas, then clients. The listener's thread reads it too.</summary>
    private readonly StreamPeer?[] _byPlace;
    private readonly List<StreamPeer> _peers = [];
    private readonly HashSet<StreamConnection> _unflushed = [];
    private readonly List<(StreamPeer Peer, StreamConnection From, StreamedMessage Streamed)> _delivering = [];
    private readonly Lock _wakeLock = new();
    private Action? _wake;
    private bool _isWoken;
    private StreamListener? _listener;
    private int _turn;

    /// <param name="onOneMachine">Datagrams have up to 64 KB there, and only longer messages are streamed.</param>
    public Streams(ClusterConfig config, IStreamHost host, bool isClient, bool onOneMachine)
    {
        (_config, _host, _isClient, _onOneMachine) = (config, host, isClient, onOneMachine);
        _byPlace = new StreamPeer?[config.PrincipalCount];
        RecordProtection betweenMachines =
            config.Encryption == Encryption.Never ? RecordProtection.Authenticated : RecordProtection.Encrypted;
        _settings = onOneMachine ? new(RecordProtection.None, OneMachineToleranceMicros, Wake)
            : new(betweenMachines, ToleranceMicros, Wake);
    }

    public string? Problem => _listener?.Problem;

    /// <summary>When <see cref="Flush"/> is wanted at the latest, on <see cref="WaitSet.ClockMicros"/>.</summary>
    public long NextDeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>See <see cref="INetwork.CarriesBulk"/>.</summary>
    public bool CarriesBulk
    {
        get
        {
            long now = WaitSet.ClockMicros;
            int count = _isClient ? 0 : 1;
            for (int i = 0; i < _config.N; i++)
            {
                if (_byPlace[i] is { } peer && peer.IsUsable(now) && (_onOneMachine || peer.Connection!.IsProven))
                {
                    count++;
                }
            }
            return count >= _config.Quorum;
        }
    }

    /// <summary>Until this is called, there are no streams.</summary>
    /// <param name="addresses">Where a replica listens; none for a client.</param>
    public void Start(EventLoop loop, IMessageHandler handler, int self, IPEndPoint[] addresses)
    {
        _settings.HashedFormat = handler is IHashedMessageHandler ? _config.Format : null;
        Action deliver = () => Deliver(handler);
        _wake = () => loop.Post(deliver);
        if (addresses.Length > 0)
        {
            _listener = new StreamListener(addresses, self, principal => Find(principal)?.Keys, OnAccepted);
        }
        Review();
    }

    /// <summary>The open stream to a principal, or null.</summary>
    public StreamConnection? To(int principal) =>
        Find(principal)?.Connection is { IsOpen: true } connection ? connection : null;

    /// <summary>As <see cref="INetwork.UseSecret"/>.</summary>
    public void UseSecret(int self, int principal, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        ref StreamPeer? peer = ref _byPlace[_config.PlaceOf(principal)];
        if (peer is null)
        {
            Volatile.Write(ref peer, new StreamPeer(new StreamKeys(self, principal), _host, _settings));
            _peers.Add(peer);
        }
        peer.UseSecret(chosenHere, counter, secret, WaitSet.ClockMicros);
        Review();
    }

    /// <summary>The principal's keys are void: its stream ends, and what waits on it is dropped.</summary>
    public void Forget(int principal)
    {
        if (Find(principal) is { } peer)
        {
            lock (_wakeLock)
            {
                _byPlace[_config.PlaceOf(principal)] = null;
            }
            _peers.Remove(peer);
            peer.Close();
        }
    }

    /// <summary>Something has changed that the next <see cref="Flush"/> has to act on.</summary>
    public void Review() => NextDeadlineMicros = _wake is null ? long.MaxValue : 0;

    /// <summary>Queues a message for the principal's stream; false if it has to go in datagrams.</summary>
    /// <param name="copy">Null at first, then shared by all receivers of the message. The caller releases it.</param>
    public bool TrySend(int principal, ReadOnlySpan<byte> message, ref PooledMessage? copy)
    {
        bool isLarge = message.Length >= (_onOneMachine ? UdpSocket.MaxDatagramBytes + 1 : MinMessageBytes);
        if ((!isLarge && !_isClient) || Find(principal) is not { } peer)
        {
            return false;
        }
        peer.OnTraffic();
        if (peer.Connection is not { } connection
            || !(isLarge ? IsData(message) : connection.HasRequests && IsOrderedRequest(message))
            || (!connection.IsProven && IsRepairOnSlowLink(principal, message))
            || !peer.IsUsable(WaitSet.ClockMicros))
        {
            return false;
        }
        if (!connection.HasUnhandled)
        {
            NextDeadlineMicros = 0;
        }
        peer.Send(copy ??= PooledMessage.CopyOf(message));
        _unflushed.Add(connection);
        return true;
    }

    /// <summary>Connects, and gives up streams that have failed. Before the datagrams are flushed.</summary>
    public void Maintain()
    {
        if (NextDeadlineMicros == long.MaxValue || WaitSet.ClockMicros < NextDeadlineMicros)
        {
            return;
        }
        long now = WaitSet.ClockMicros, next = long.MaxValue;
        foreach (StreamPeer peer in _peers)
        {
            bool mayAccept = peer.Keys.Peer < _config.N || peer.Connection is not null || !peer.HasOffer
                || _peers.Count(p => p.Keys.Peer >= _config.N && p.Connection is not null) < MaxClientStreams;
            next = Math.Min(next, peer.Maintain(mayAccept, now));
        }
        NextDeadlineMicros = next;
    }

    /// <summary>After the datagrams are flushed, so that a client's large request overtakes no small one.</summary>
    public void Flush()
    {
        if (_unflushed.Count == 0)
        {
            return;
        }
        foreach (StreamConnection connection in _unflushed)
        {
            connection.Flush();
        }
        _unflushed.Clear();
    }

    public void Dispose()
    {
        lock (_wakeLock)
        {
            _wake = null;
            Array.Clear(_byPlace);
        }
        _listener?.Dispose();
        _peers.ForEach(peer => peer.Close());
        _peers.Clear();
    }

    /// <summary>Votes, view changes and status messages never wait behind these, whatever their size.</summary>
    private bool IsData(ReadOnlySpan<byte> message) => MessageHeader.TryReadTag(message, out MessageTag tag)
        && (tag is MessageTag.Request || ChunkTags.IsOfChunks(message) || (!_isClient
            && tag is MessageTag.Reply or MessageTag.Batch or MessageTag.Relay or MessageTag.Data));

    /// <summary>A stream would bypass the channel's <see cref="RepairFilter"/>.</summary>
    private bool IsRepairOnSlowLink(int principal, ReadOnlySpan<byte> message) =>
        !_isClient && RepairFilter.Covers(MessageHeader.TagOf(message)) && _host.IsSlow(principal, WaitSet.ClockMicros);

    /// <summary>A client's ordered requests keep their order, so small ones follow large ones.</summary>
    private static bool IsOrderedRequest(ReadOnlySpan<byte> message) => message.Length >= Request.HeaderBytes
        && MessageHeader.TryReadTag(message, out MessageTag tag) && tag == MessageTag.Request
        && Request.KindOf(message) != RequestKind.ReadOnly;

    private StreamPeer? Find(int principal) =>
        _config.PlaceOf(principal) is var place and >= 0 ? Volatile.Read(ref _byPlace[place]) : null;

    private void OnAccepted(RecordSocket socket)
    {
        lock (_wakeLock)
        {
            if (Find(socket.Keys.Peer) is not { } peer || peer.Keys != socket.Keys)
            {
                socket.Dispose();
                return;
            }
            peer.Offer(socket, WaitSet.ClockMicros);
        }
        Wake();
    }

    private void Wake()
    {
        lock (_wakeLock)
        {
            if (!_isWoken)
            {
                _isWoken = true;
                _wake?.Invoke();
            }
        }
    }

    private void Deliver(IMessageHandler handler)
    {
        lock (_wakeLock)
        {
            _isWoken = false;
        }
        Review();
        if (TakeMessages())
        {
            Wake();
        }
        if (_delivering.Count == 0)
        {
            return;
        }
        // Votes go first. And a large request replaces its slot's previous one, whose pre-prepare may still wait.
        _host.ReceiveDatagrams(handler);
        foreach ((StreamPeer peer, StreamConnection from, (PooledMessage message, StreamSecret secret)) in _delivering)
        {
            // Under a client's former key the MACs are void too, and would make the replica ask for yet another key.
            bool isCurrent = !peer.Keys.IsShared || ReferenceEquals(secret, peer.Keys.Sealing);
            if (handler is IChunkMessageHandler chunks && ChunkTags.IsOfChunks(message.Bytes))
            {
                chunks.Receive(message);
            }
            else if (peer.Connection == from && isCurrent)
            {
                Deliver(handler, message, _host.SourceOf(peer.Keys.Peer));
            }
            from.OnHandled(message);
            _unflushed.Add(from);
        }
        _delivering.Clear();
    }

    private static void Deliver(IMessageHandler handler, PooledMessage message, SourceAddress source)
    {
        if (handler is IHashedMessageHandler replica)
        {
            replica.Receive(message.Bytes, source, message.Blocks);
        }
        else
        {
            handler.Receive(message.Bytes, source);
        }
    }

    /// <summary>Peers take turns, one message at a time.</summary>
    /// <returns>Whether more may wait.</returns>
    private bool TakeMessages()
    {
        int bytes = 0;
        for (int idle = 0; idle < _peers.Count && bytes < MaxBytesPerWake; idle++)
        {
            _turn = (_turn + 1) % _peers.Count;
            if (_peers[_turn].Connection is { } from && from.TryReceive(out StreamedMessage streamed))
            {
                _delivering.Add((_peers[_turn], from, streamed));
                (bytes, idle) = (bytes + PooledMessage.CostOf(streamed.Message.Length), -1);
            }
        }
        return bytes >= MaxBytesPerWake;
    }
}
