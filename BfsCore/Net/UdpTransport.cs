using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Numerics;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Platform;

namespace BfsCore.Hosting.Net;

/// <summary>
/// Messages over UDP (§6.1) for a replica or a client. Best effort: never blocks on a peer.
///
/// On one machine they go in plain datagrams (<see cref="PlainSender"/>). Between machines each pair of parties has a
/// <see cref="Channel"/>; for its timers the transport joins the event loop, after the engine that uses it. Large
/// messages go over TCP while that is faster (<see cref="Streams"/>).
/// </summary>
public sealed class UdpTransport : INetwork, ILinkMonitor, ILoopClient, IStreamHost, IDisposable
{
    /// <summary>Most batches of datagrams handled in one wake-up, so that timers are never starved.</summary>
    private const int MaxBatchesPerWake = 4;

    /// <summary>The same for replicas' messages that must be handled before a client's large request.</summary>
    private const int MaxBatchesBefore = 64;

    /// <summary>What a packet takes of a socket's buffer, by the kernel's count, with the worst drivers.</summary>
    private const int BufferBytesOfPacket = 4_608;

    private readonly UdpSocket _socket;
    private readonly UdpSocket? _fromReplicas;
    private readonly SocketAddress?[] _replicas;
    private readonly BundleBuffer?[] _toReplica;
    private readonly BundleBuffer?[] _toClient;
    private readonly PlainSender _plain;
    private readonly ClusterConfig _config;
    private readonly AddressBook _addresses = new();
    private readonly Reassembler _reassembler = new();
    private readonly Reassembler _replicaReassembler = new();
    private readonly MulticastPath? _multicast;
    private readonly Channels? _channels;
    private readonly Streams? _streams;
    private readonly ReplicaEndPoints _endPoints;
    private readonly SourceAddress[] _replicaSources;
    private readonly int _self;
    private LinkFaults? _faults;

    /// <summary>The offset of the loop's clock from the one that channels read.</summary>
    private long _loopClockMicros;

    /// <param name="id">Null for a client.</param>
    private UdpTransport(ClusterConfig config, ReplicaId? id, bool betweenMachines)
    {
        (_config, _self, _endPoints) = (config, id?.Value ?? -1, new ReplicaEndPoints(config, id));
        IPEndPoint local = _endPoints.Local;
        try
        {
            _socket = new UdpSocket(local);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            throw new TransportException(
                $"UDP port {local.Port} on {local.Address} is in use: another replica runs there, or choose other "
                    + $"ports in the cluster file", e);
        }
        catch (SocketException e)
        {
            throw new TransportException($"cannot listen on {local}: {e.Message}", e);
        }
        _replicas = new SocketAddress?[config.N];
        _toReplica = new BundleBuffer?[config.N];
        _toClient = new BundleBuffer?[config.Clients.Count];
        _replicaSources = new SourceAddress[config.N];
        for (int i = 0; i < config.N; i++)
        {
            UpdateAddress(i);
        }
        if (_self >= 0 && config.N > 1 && !OperatingSystem.IsWindows())
        {
            _fromReplicas = ReplicaLane.TryOpen(_socket, OtherEndPoints);
        }
        if (Channels.AreUsed(config, betweenMachines))
        {
            _socket.OtherFamily = _endPoints.TryOpenOtherFamily();
            _channels = new Channels(config, _socket, _socket.ReceiveBufferBytes / BufferBytesOfPacket)
            {
                NotHeard = _endPoints.TryNext,
                HeardAt = _endPoints.Follow,
            };
        }
        else if (_self >= 0 && config.MulticastGroup is { } group && local.AddressFamily == AddressFamily.InterNetwork)
        {
            _multicast = MulticastPath.TryJoin(group, local, _socket.Socket, _self, config.N);
        }
        _plain = new PlainSender(_socket, _replicas, _multicast, config.DatagramBytes, isClient: _self < 0);
        // Between machines, multicast is there to save the copies that streams would send.
        if (config.Mode != ClusterMode.NoRep && (_channels is not null || _endPoints.OnOneMachine))
        {
            _streams = new Streams(config, this, isClient: _self < 0, onOneMachine: _channels is null);
        }
    }

    /// <summary>The transport of a replica, bound to its address in the cluster file.</summary>
    /// <exception cref="TransportException">No host name resolves, or the port is in use.</exception>
    public static UdpTransport ForReplica(ClusterConfig config, ReplicaId self) =>
        ForReplica(config, self, betweenMachines: false);

    /// <param name="betweenMachines">Even if all are on loopback: for tests.</param>
    internal static UdpTransport ForReplica(ClusterConfig config, ReplicaId self, bool betweenMachines) =>
        new(config, self, betweenMachines);

    /// <summary>The transport of a client, bound to any free port.</summary>
    /// <exception cref="TransportException">No host name resolves.</exception>
    public static UdpTransport ForClient(ClusterConfig config) => new(config, id: null, betweenMachines: false);

    public int Descriptor => _socket.Descriptor;

    /// <summary>
    /// The descriptor of what other replicas send, to wait on before the others; -1 when it is not apart.
    /// </summary>
    public int ReplicaDescriptor => _fromReplicas?.Descriptor ?? -1;

    /// <summary>The descriptor of the multicast group, to wait on as well; -1 when there is none.</summary>
    public int MulticastDescriptor => _multicast?.Receiving.Descriptor ?? -1;

    /// <summary>The descriptor for the other IP version, where the replica's name has both; else -1.</summary>
    internal int OtherFamilyDescriptor => _socket.OtherFamily?.Descriptor ?? -1;

    /// <summary>Null where datagrams go without channels, as on one machine.</summary>
    internal Channels? Channels => _channels;

    /// <summary>Null where there can be none.</summary>
    internal Streams? Streams => _streams;

    /// <summary>Whether all replicas are on this machine, so that there is no uplink to spare.</summary>
    internal bool IsOnOneMachine => _endPoints.OnOneMachine;

    public bool CarriesBulk => _streams?.CarriesBulk == true;

    /// <summary>How many replicas get multicast datagrams, as far as probes tell.</summary>
    public int ReachedByMulticast =>
        Enumerable.Range(0, _replicas.Length).Count(i => _multicast?.Reaches(i, Environment.TickCount64) == true);

    public IPEndPoint LocalEndPoint => _socket.LocalEndPoint;

    /// <summary>Where messages of another replica come from; zero for this one, and while unknown.</summary>
    public SourceAddress AddressOf(ReplicaId replica) =>
        replica.Value == _self ? default : _replicaSources[replica.Value];

    /// <summary>The IP address of the datagram that is being handled, as text.</summary>
    internal string? HostOf(SourceAddress source) => _addresses.Decode(source) is { } address
        ? ((IPEndPoint)new IPEndPoint(IPAddress.Any, 0).Create(address)).Address.ToString() : null;

    /// <summary>Datagrams lost because the kernel did not take them.</summary>
    public long DatagramsDropped => _socket.Dropped;

    public long DatagramsSent => _socket.Sent;

    /// <summary>The size of all messages to clients, by stream or in datagrams.</summary>
    internal long BytesSentToClients { get; private set; }

    /// <summary>
    /// Handles the datagrams that are there, up to a bound, those of replicas first (pitfall 2); returns whether there
    /// were any.
    /// </summary>
    public bool Receive(IMessageHandler handler) => ReceiveFromReplicas(handler) | ReceiveFromAnybody(handler);

    /// <summary>
    /// As <see cref="Receive(IMessageHandler)"/>, for <see cref="ReplicaDescriptor"/> and
    /// <see cref="MulticastDescriptor"/>.
    /// </summary>
    public bool ReceiveFromReplicas(IMessageHandler handler) => ReceiveFromReplicas(handler, MaxBatchesPerWake);

    private bool ReceiveFromReplicas(IMessageHandler handler, int maxBatches) =>
        (_fromReplicas is not null && Receive(_fromReplicas, handler, maxBatches))
        | (_multicast is not null && Receive(_multicast.Receiving, handler, maxBatches));

    /// <summary>As <see cref="Receive(IMessageHandler)"/>, for <see cref="Descriptor"/>.</summary>
    public bool ReceiveFromAnybody(IMessageHandler handler) => Receive(_socket, handler, MaxBatchesPerWake)
        | (_socket.OtherFamily is { } other && Receive(other, handler, MaxBatchesPerWake));

    private bool Receive(UdpSocket socket, IMessageHandler handler, int maxBatches)
    {
        bool received = false;
        for (int batch = 0; batch < maxBatches; batch++)
        {
            int count = socket.Incoming.Receive();
            if (socket == _socket && HasLarge(count))
            {
                // A large request replaces the slot's previous one. The pre-prepare that names the previous one may
                // still wait in the other socket.
                _ = ReceiveFromReplicas(handler, MaxBatchesBefore);
            }
            for (int i = 0; i < count; i++)
            {
                ReadOnlySpan<byte> datagram = socket.Incoming.Datagram(i);
                SourceAddress source = _addresses.Encode(socket.Incoming.Source(i));
                if (_faults is not null && _faults.DropsFrom(source))
                {
                    continue;
                }
                if (_channels is not null && SealedPacket.Is(datagram))
                {
                    _channels.Receive(datagram, source, _addresses, handler);
                }
                else if (_multicast is not null && IsProbe(datagram))
                {
                    OnProbe(datagram, source, byMulticast: socket == _multicast.Receiving);
                }
                else if (_multicast is null || source != _replicaSources[_self])
                {
                    // This replica's own multicasts are looped back.
                    Unpack(datagram, source, handler,
                        socket == _socket || socket == _socket.OtherFamily ? _reassembler : _replicaReassembler);
                }
            }
            received |= count > 0;
            if (!socket.Incoming.MayHaveMore)
            {
                break;
            }
        }
        return received;
    }

    private bool HasLarge(int count)
    {
        for (int i = 0; i < count; i++)
        {
            if (_socket.Incoming.Datagram(i).Length > _config.InlineThresholdBytes)
            {
                return true;
            }
        }
        return false;
    }

    private static bool IsProbe(ReadOnlySpan<byte> datagram) =>
        datagram.Length >= 2 && BinaryPrimitives.ReadUInt16LittleEndian(datagram) == MulticastPath.Tag;

    private void OnProbe(ReadOnlySpan<byte> datagram, SourceAddress source, bool byMulticast)
    {
        int from = Array.IndexOf(_replicaSources, source);
        ReadOnlySpan<byte> answer = _multicast!.Handle(datagram, from, byMulticast, Environment.TickCount64);
        if (answer.Length > 0 && _replicas[from] is { } address)
        {
            _socket.Queue(address, default, answer);
        }
    }

    private static void Unpack(ReadOnlySpan<byte> datagram, SourceAddress source, IMessageHandler handler,
        Reassembler reassembler)
    {
        if (Bundle.Is(datagram))
        {
            ReadOnlySpan<byte> rest = datagram[Bundle.PrefixBytes..];
            while (Bundle.TryTake(ref rest, out ReadOnlySpan<byte> message))
            {
                handler.Receive(message, source);
            }
            return;
        }
        ReadOnlySpan<byte> whole = Fragment.Is(datagram) ? reassembler.Add(datagram, source) : datagram;
        if (whole.Length > 0)
        {
            handler.Receive(whole, source);
        }
    }

    /// <summary>Sends what has been queued.</summary>
    public void Flush()
    {
        for (ulong changed = _endPoints.Poll(); changed != 0; changed &= changed - 1)
        {
            OnNewAddress(BitOperations.TrailingZeroCount(changed));
        }
        _streams?.Maintain();
        _plain.Flush();
        _channels?.Flush();
        if (_multicast is not null)
        {
            ReadOnlySpan<byte> probe = _multicast.NextProbe(Environment.TickCount64);
            if (probe.Length > 0)
            {
                _socket.Queue(_multicast.Group, default, probe);
            }
        }
        _socket.Flush();
        _streams?.Flush();
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => Send(to.Value, message);

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message) => Send(to.Value, message);

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        PooledMessage? copy = null;
        ulong streamed = 0;
        for (int i = 0; i < _toReplica.Length; i++)
        {
            if (_streams?.TrySend(i, message, ref copy) == true)
            {
                streamed |= 1UL << i;
            }
        }
        copy?.Release();
        if (_channels is null && streamed == 0)
        {
            _plain.PostToReplicas(message);
            return;
        }
        _channels?.Announce(message);
        for (int i = 0; i < _toReplica.Length; i++)
        {
            if ((streamed >> i & 1) == 0)
            {
                SendInDatagrams(i, message);
            }
        }
    }

    /// <summary>Sends without a copy where there is a stream. The message must not change afterwards.</summary>
    internal void Send(int principal, PooledMessage message)
    {
        CountSent(principal, message.Bytes.Length);
        PooledMessage? shared = message;
        if (_streams?.TrySend(principal, message.Bytes, ref shared) != true)
        {
            SendInDatagrams(principal, message.Bytes);
        }
    }

    private void CountSent(int principal, int bytes)
    {
        if (principal >= Limits.FirstClientId)
        {
            BytesSentToClients += bytes;
        }
    }

    private void Send(int principal, ReadOnlySpan<byte> message)
    {
        CountSent(principal, message.Length);
        PooledMessage? copy = null;
        if (_streams?.TrySend(principal, message, ref copy) != true)
        {
            SendInDatagrams(principal, message);
        }
        copy?.Release();
    }

    private void SendInDatagrams(int principal, ReadOnlySpan<byte> message)
    {
        if (BundleFor(principal) is { } bundle && _channels?.Send(principal, message) != true)
        {
            _plain.Post(bundle, message);
        }
    }

    /// <summary>Null while the principal has no address.</summary>
    private BundleBuffer? BundleFor(int principal)
    {
        if (_config.PlaceOf(principal) is var place && place < 0)
        {
            return null;
        }
        return place < _config.N ? _toReplica[place] : _toClient[place - _config.N];
    }

    void IStreamHost.SendInDatagrams(int principal, ReadOnlySpan<byte> message) => SendInDatagrams(principal, message);

    void IStreamHost.ReceiveDatagrams(IMessageHandler handler) =>
        _ = ReceiveFromReplicas(handler, MaxBatchesBefore) | ReceiveFromAnybody(handler);

    IPEndPoint? IStreamHost.AddressOf(int replica) => _endPoints[replica];

    bool IStreamHost.IsCut(int principal) => principal < _config.N && _faults?.IsCut(principal) == true;

    LinkReport IStreamHost.LinkTo(int principal) => _channels?.To(principal)?.Report ?? default;

    bool IStreamHost.IsSlow(int principal, long nowMicros) =>
        !IsOnOneMachine && _channels?.To(principal)?.IsSlow(nowMicros) == true;

    SourceAddress IStreamHost.SourceOf(int principal)
    {
        if (principal < _config.N)
        {
            return _replicaSources[principal];
        }
        return (_channels?.To(principal)?.Address ?? BundleFor(principal)?.To) is { } address
            ? _addresses.Encode(address) : default;
    }

    public void Answer(SourceAddress to, ReadOnlySpan<byte> message)
    {
        if (_addresses.Decode(to) is { } address && _faults?.DropsTo(to) != true
            && _channels?.Answer(address, message) != true)
        {
            _plain.Send(address, message);
        }
    }

    public void BindClient(ClientId client, SourceAddress address)
    {
        int index = _config.ClientIndex(client);
        if (index >= 0 && _addresses.Decode(address) is { } decoded)
        {
            (_toClient[index] ??= new BundleBuffer()).To = decoded;
            _channels?.Bind(_self, client.Value, decoded, address);
        }
    }

    /// <summary>Statistics of the link to each replica; zeros without channels, as on one machine.</summary>
    internal IReadOnlyList<LinkReport> Links =>
        [.. Enumerable.Range(0, _config.N).Select(i => LinkTo(new ReplicaId(i)))];

    public long RoundTripMicros(ReplicaId replica) => LinkTo(replica).RoundTripMicros;

    /// <summary>One of <see cref="Links"/>.</summary>
    internal LinkReport LinkTo(ReplicaId replica) => _channels?.To(replica.Value)?.Report ?? default;

    bool ILinkMonitor.MonitorsLinks => _channels is not null || (_streams is not null && _self < 0);

    LinkState ILinkMonitor.StateOf(ReplicaId replica)
    {
        long now = WaitSet.ClockMicros;
        LinkState channel = _channels?.To(replica.Value)?.StateAt(now) ?? default;
        if (_streams?.To(replica.Value)?.StateAt(now) is not { } stream)
        {
            return channel;
        }
        // Nothing that a replica's timers wait for queues in its streams.
        return new LinkState(channel.BacklogBytes + stream.BacklogBytes, channel.HasRequests || stream.HasRequests,
            channel.IsQueueing || (stream.IsQueueing && _self < 0), channel.IsReceiving || stream.IsReceiving,
            channel.IsReceiving || !stream.IsReceiving ? channel.TransferMicros : stream.TransferMicros);
    }

    long ILinkMonitor.MicrosSinceDelivery(ReplicaId replica, int slot)
    {
        long now = WaitSet.ClockMicros;
        return Math.Min(_channels?.To(replica.Value)?.MicrosSinceDelivery(slot, now) ?? long.MaxValue,
            _streams?.To(replica.Value)?.MicrosSinceDelivery(slot, now) ?? long.MaxValue);
    }

    private IEnumerable<IPEndPoint> OtherEndPoints =>
        Enumerable.Range(0, _config.N).Where(i => i != _self).SelectMany(_endPoints.AllOf);

    /// <summary>A replica whose name does not resolve, or whose link is cut, gets no address and no buffer.</summary>
    private void UpdateAddress(int replica)
    {
        SocketAddress? address = _endPoints[replica]?.Serialize();
        _replicaSources[replica] = address is null ? default : _addresses.Encode(address);
        if (replica == _self || _faults?.IsCutTo(replica) == true)
        {
            address = null;
        }
        _replicas[replica] = address;
        _toReplica[replica] = address is null ? null : new BundleBuffer { To = address };
        _channels?.Reach(replica, address, _replicaSources[replica]);
    }

    private void OnNewAddress(int replica)
    {
        UpdateAddress(replica);
        if (_fromReplicas is not null && !OperatingSystem.IsWindows())
        {
            // If this fails, the replica's datagrams arrive with everybody else's.
            _ = ReplicaLane.TryRoute(_fromReplicas, OtherEndPoints);
        }
    }

    public void Move(ReplicaId replica, string host, int port)
    {
        _channels?.Close(replica.Value);
        _streams?.Forget(replica.Value);
        _endPoints.Move(replica.Value, host, port);
        OnNewAddress(replica.Value);
    }

    public void UseSecret(int self, int peer, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        if (_channels is not null)
        {
            if (peer < _config.N)
            {
                _channels.Bind(self, peer, _replicas[peer], _replicaSources[peer]);
            }
            _channels.UseSecret(self, peer, chosenHere, counter, secret);
        }
        _streams?.UseSecret(self, peer, chosenHere, counter, secret);
    }

    public void ForgetSecrets(int peer) => _streams?.Forget(peer);

    /// <summary>
    /// As <see cref="Join(EventLoop)"/>, and large messages go over TCP where that passes. A replica listens on the TCP
    /// port with the number of its UDP port.
    /// </summary>
    /// <param name="handler">Gets the messages of streams, and datagrams before them, on the loop's thread.</param>
    public void Join(EventLoop loop, IMessageHandler handler)
    {
        if (_streams is not null)
        {
            loop.AddClient(this);
            IPEndPoint[] own = _socket.OtherFamily is { } other
                ? [LocalEndPoint, other.LocalEndPoint] : [LocalEndPoint];
            _streams.Start(loop, handler, _self, _self < 0 ? [] : own);
        }
    }

    /// <summary>
    /// Registers the channels' timers with the loop. On one machine there are none, and the sender flushes.
    /// </summary>
    public void Join(EventLoop loop)
    {
        if (_channels is not null)
        {
            loop.AddClient(this);
        }
    }

    void ILoopClient.Tick(Instant now) => _loopClockMicros = now.MonotonicMicros - WaitSet.ClockMicros;

    long ILoopClient.NextDeadlineMicros =>
        Math.Min(_channels?.NextDeadlineMicros ?? long.MaxValue, _streams?.NextDeadlineMicros ?? long.MaxValue)
            is var next and < long.MaxValue ? next + _loopClockMicros : long.MaxValue;

    bool ILoopClient.ExpectsInput => false;

    /// <summary>
    /// Cuts links to other replicas, for tests: links that were cut and are not named now are restored. Not for a
    /// transport with a multicast group, whose datagrams go to all.
    /// </summary>
    /// <param name="from">One bit for each replica whose datagrams are dropped when they arrive.</param>
    /// <param name="to">One bit for each replica that nothing is sent to.</param>
    public void CutLinks(ulong from, ulong to)
    {
        BfsAssert.That(_multicast is null);
        _faults = from == 0 && to == 0 ? null : new LinkFaults(_replicaSources, from, to);
        for (int i = 0; i < _replicas.Length; i++)
        {
            UpdateAddress(i);
        }
        _streams?.Review();
    }

    public void Dispose()
    {
        _streams?.Dispose();
        _multicast?.Dispose();
        _channels?.Dispose();
        _fromReplicas?.Dispose();
        _socket.Dispose();
    }
}
